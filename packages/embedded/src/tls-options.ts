import { isIP } from 'node:net';
import { ArgumentError, settingName, show } from '@dcache/base';
import type { EmbeddedOptions } from './options.js';

export interface TlsOptions {
  /** Empty if the client ports do not accept TLS. */
  readonly tlsNames: readonly string[];
  readonly tlsOnly: boolean;
}

const maxNames = 50;
const hostName = /^(?=.{1,253}$)(\*\.)?[\w-]+(\.[\w-]+)*$/;

/** Throws an `ArgumentError` that names the option. */
export function tlsOptionsOf(options: Pick<EmbeddedOptions, keyof TlsOptions>, hasSecret: boolean): TlsOptions {
  const { tlsOnly = false } = options;
  const namesOption = settingName('tls-names');
  const given: readonly unknown[] = [options.tlsNames ?? []].flat();
  const tlsNames = given.flatMap((one) => (typeof one === 'string' ? one.split(/[\s,]+/).filter(Boolean) : [one]));
  if (!tlsNames.every(isName))
    throw new ArgumentError(
      `${namesOption} has ${show(tlsNames.find((one) => !isName(one)))}; it takes the host names or IP addresses ` +
        "to which clients connect, without a port, such as 'web'",
    );
  if (tlsNames.length > maxNames)
    throw new ArgumentError(`${namesOption} has ${tlsNames.length} names; it takes ${maxNames}, also with wildcards`);
  if (typeof tlsOnly !== 'boolean')
    throw new ArgumentError(`${settingName('tls-only')} is ${show(tlsOnly)}; it takes true or false`);
  if (tlsNames.length > 0 && !hasSecret)
    throw new ArgumentError(`${namesOption} needs a ${settingName('secret')}, from which the certificate is derived`);
  if (tlsOnly && tlsNames.length === 0)
    throw new ArgumentError(`${settingName('tls-only')} needs ${namesOption}: the names to which clients connect`);
  return { tlsNames, tlsOnly };
}

function isName(name: unknown): name is string {
  return typeof name === 'string' && (hostName.test(name) || (isIP(name) === 6 && !name.includes('%')));
}
