const svgNamespace = 'http://www.w3.org/2000/svg';

/** Space for the labels, in pixels. */
const margin = { left: 44, right: 4, top: 10, bottom: 22 };

function svgElement(name, attributes, parent) {
  const element = document.createElementNS(svgNamespace, name);
  for (const [key, value] of Object.entries(attributes)) element.setAttribute(key, value);
  parent.append(element);
  return element;
}

/** Rounds up to 1, 2, 5, 10, 20 and so on, so that the axis rarely changes and has simple numbers. */
function roundUp(value) {
  const power = 10 ** Math.floor(Math.log10(value));
  return [1, 2, 5, 10].find((step) => step * power >= value) * power;
}

/** A line chart of the last minutes, with the newest values on the right. A value of null is a gap. */
export class Chart {
  #host;
  #options;
  #points = [];
  #nowMs = 0;
  #spansMs = [60_000];
  #pointerX;

  /** `series`: [{ name, className }]. `format` converts a value to text. `max` is a fixed upper end of the axis. */
  constructor(host, options) {
    this.#host = host;
    this.#options = options;
    new ResizeObserver(() => this.#draw()).observe(host);
    host.addEventListener('pointermove', (event) => {
      this.#pointerX = event.clientX - host.getBoundingClientRect().left;
      this.#draw();
    });
    host.addEventListener('pointerleave', () => {
      this.#pointerX = undefined;
      this.#draw();
    });
  }

  /**
   * `points`: [{ atMs, values }], oldest first. The chart uses the first of `spansMs` that includes all points, or the
   * last one.
   */
  show(points, nowMs, spansMs) {
    this.#points = points.filter(({ atMs }) => nowMs - atMs <= spansMs.at(-1));
    this.#nowMs = nowMs;
    this.#spansMs = spansMs;
    this.#draw();
  }

  #draw() {
    const { clientWidth: width, clientHeight: height } = this.#host;
    if (width === 0) return;
    const { series, format, max } = this.#options;
    const ageMs = this.#points.length === 0 ? 0 : this.#nowMs - this.#points[0].atMs;
    const spanMs = this.#spansMs.find((span) => span >= ageMs) ?? this.#spansMs.at(-1);
    const values = this.#points.flatMap((point) => point.values).filter((value) => value !== null);
    const top = max ?? roundUp(Math.max(10, ...values));
    const right = width - margin.right;
    const bottom = height - margin.bottom;
    const x = (atMs) => right - ((this.#nowMs - atMs) / spanMs) * (right - margin.left);
    const y = (value) => bottom - (Math.min(value, top) / top) * (bottom - margin.top);

    const svg = document.createElementNS(svgNamespace, 'svg');
    svg.setAttribute('viewBox', `0 0 ${width} ${height}`);
    for (const share of [0, 0.5, 1]) {
      const at = Math.round(y(top * share)) + 0.5;
      svgElement('line', { class: 'grid', x1: margin.left, x2: right, y1: at, y2: at }, svg);
      svgElement('text', { x: margin.left - 8, y: at + 4, 'text-anchor': 'end' }, svg).textContent = format(
        top * share,
      );
    }
    const minutes = spanMs / 60_000;
    svgElement('text', { x: margin.left, y: height - 4 }, svg).textContent = `${minutes} min ago`;
    svgElement('text', { x: right, y: height - 4, 'text-anchor': 'end' }, svg).textContent = 'now';
    series.forEach(({ className }, i) => {
      for (const run of segmentsOf(this.#points, i)) {
        const line = run.map(({ atMs, values }) => `${x(atMs).toFixed(1)} ${y(values[i]).toFixed(1)}`).join('L');
        const area = `M${x(run[0].atMs).toFixed(1)} ${bottom}L${line}L${x(run.at(-1).atMs).toFixed(1)} ${bottom}Z`;
        svgElement('path', { class: `area ${className}`, d: area }, svg);
        // The final segment has no length. It draws a dot for a single sample.
        svgElement('path', { class: `line ${className}${run.length === 1 ? ' single' : ''}`, d: `M${line}h0` }, svg);
      }
    });
    const parts = [svg];
    const nearest = this.#nearest(x);
    if (nearest) {
      const at = x(nearest.atMs);
      svgElement('line', { class: 'cross', x1: at, x2: at, y1: margin.top, y2: bottom }, svg);
      parts.push(this.#tooltip(nearest, at, width));
    }
    this.#host.replaceChildren(...parts);
  }

  #nearest(x) {
    if (this.#pointerX === undefined) return undefined;
    const distance = ({ atMs }) => Math.abs(x(atMs) - this.#pointerX);
    return this.#points.reduce((best, point) => (!best || distance(point) < distance(best) ? point : best), undefined);
  }

  #tooltip(point, at, width) {
    const { series, format } = this.#options;
    const tip = document.createElement('div');
    tip.className = 'tip';
    const tooltipLines = series.map(
      ({ name }, i) => `${name} ${point.values[i] === null ? '–' : format(point.values[i])}`,
    );
    tip.textContent = [...tooltipLines, ago((this.#nowMs - point.atMs) / 1_000)].join(' · ');
    if (at > width / 2) tip.style.right = `${width - at + 8}px`;
    else tip.style.left = `${at + 8}px`;
    return tip;
  }
}

const ago = (seconds) => (seconds < 120 ? `${Math.round(seconds)} s ago` : `${Math.round(seconds / 60)} min ago`);

/** Splits series `i` into runs of consecutive points that have a value. */
function segmentsOf(points, i) {
  const segments = [];
  let run;
  for (const point of points) {
    if (point.values[i] === null) {
      run = undefined;
    } else if (run) {
      run.push(point);
    } else {
      run = [point];
      segments.push(run);
    }
  }
  return segments;
}
