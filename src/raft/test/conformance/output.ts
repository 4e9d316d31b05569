import { type Level, type LogLine, levels } from './log-line.ts';

/** The output of a command: its own text, and the log lines of the cores. */
export class Output {
  level: Level = 'DEBUG';
  #text = '';

  /** Whether only errors are printed. */
  get isQuiet(): boolean {
    return this.level === 'NONE';
  }

  write(text: string): void {
    if (!this.isQuiet) this.#text += text;
  }

  log(line: LogLine): void {
    if (levels.indexOf(line.level) >= levels.indexOf(this.level)) this.write(`${line.level} ${line.text}\n`);
  }

  /** Indents all lines that `run` writes by two spaces. */
  indented(run: () => void): void {
    const before = this.#text;
    this.#text = '';
    try {
      run();
    } finally {
      const lines = this.#text.split('\n');
      if (lines.at(-1) === '') lines.pop();
      this.#text = before + lines.map((line) => `  ${line}\n`).join('');
    }
  }

  /** Returns and removes all text. */
  take(): string {
    const text = this.#text;
    this.#text = '';
    return text;
  }
}
