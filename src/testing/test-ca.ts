import { execFileSync } from 'node:child_process';
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';

/** Apple's openssl writes the parameters of a curve unless it is told to write its name, and Node.js refuses those. */
const newKey = [
  '-newkey',
  'ec',
  '-pkeyopt',
  'ec_paramgen_curve:prime256v1',
  '-pkeyopt',
  'ec_param_enc:named_curve',
  '-nodes',
];

/** The files of a certificate and its key. */
export interface Certificate {
  readonly cert: string;
  readonly key: string;
}

/** A certificate authority for tests. Uses openssl in `folder`. */
export class TestCa {
  readonly cert: string;
  readonly #key: string;
  readonly #folder: string;
  readonly #name: string;
  #count = 0;

  constructor(folder: string, name: string, days = 2) {
    this.#folder = folder;
    this.#name = name;
    this.cert = join(folder, `${name}.pem`);
    this.#key = join(folder, `${name}.key`);
    openssl(
      ...['req', '-x509', ...newKey, '-days', String(days)],
      ...['-subj', `/CN=${name}`, '-keyout', this.#key, '-out', this.cert],
    );
  }

  /** Creates a certificate for `name` and the loopback addresses. With a negative number of `days`, it has expired. */
  issue(name: string, days = 2): Certificate {
    const base = join(this.#folder, `${this.#name}-${name}-${++this.#count}`);
    const [cert, key, request, extensions] = [`${base}.pem`, `${base}.key`, `${base}.csr`, `${base}.ext`];
    openssl(...['req', ...newKey, '-subj', `/CN=${name}`], ...['-keyout', key, '-out', request]);
    writeFileSync(extensions, 'subjectAltName=IP:127.0.0.1,DNS:localhost\n');
    if (days < 0) this.#signExpired(base);
    else
      openssl(
        ...['x509', '-req', '-in', request, '-CA', this.cert, '-CAkey', this.#key, '-CAcreateserial'],
        ...['-days', String(days), '-extfile', extensions, '-out', cert],
      );
    return { cert, key };
  }

  /** Returns the path of an expired certificate with this CA's name and key, as is left over after a renewal. */
  expiredCopy(issuer: TestCa = this): string {
    const base = join(this.#folder, `${this.#name}-expired`);
    openssl('req', '-new', '-key', this.#key, '-subj', `/CN=${this.#name}`, '-out', `${base}.csr`);
    writeFileSync(`${base}.ext`, 'basicConstraints=CA:TRUE\n');
    issuer.#signExpired(base);
    return `${base}.pem`;
  }

  /** Only `openssl ca` takes dates in all versions. */
  #signExpired(base: string): void {
    const path = base.replaceAll('\\', '/');
    writeFileSync(`${base}.index`, '');
    writeFileSync(`${base}.serial`, '01');
    writeFileSync(
      `${base}.cnf`,
      `[own]\ndatabase="${path}.index"\nserial="${path}.serial"\npolicy=any\n[any]\ncommonName=supplied\n`,
    );
    const authority = [
      '-config',
      `${base}.cnf`,
      '-name',
      'own',
      '-cert',
      this.cert,
      '-keyfile',
      this.#key,
      '-md',
      'sha256',
    ];
    const files = ['-in', `${base}.csr`, '-extfile', `${base}.ext`, '-out', `${base}.pem`, '-outdir', this.#folder];
    openssl(
      'ca',
      '-batch',
      '-notext',
      ...authority,
      ...files,
      '-startdate',
      '200101000000Z',
      '-enddate',
      '200102000000Z',
    );
  }
}

function openssl(...args: string[]): void {
  execFileSync('openssl', args, { stdio: ['ignore', 'ignore', 'pipe'] });
}
