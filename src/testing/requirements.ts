/** The reason to skip a test that needs devices, programs or signals of Linux, or false. */
export const onlyOnLinux: string | false = process.platform !== 'linux' && 'it needs Linux';

const named = process.env['CONFORMANCE_DIR'];

/** Test data of other projects, which is not part of this repository: see `docs/development/testing.md`. */
export const conformanceDirectory: string = named ?? 'conformance';

/** The reason to skip a conformance suite, or false. If the directory is named, all suites with public data need it. */
export const noConformanceData: string | false =
  named === undefined && 'there is no conformance data; set CONFORMANCE_DIR';
