import { isIP } from 'node:net';
import { ArgumentError, settingName, show } from '#base';
import type { EmbeddedOptions } from './options.ts';

export interface TlsOptions {
  /** Empty if the client ports do not accept TLS. */
  readonly tlsNames: readonly string[];
  readonly tlsOnly: boolean;
}

const maxNames = 50;
/** A DNS name of up to 253 characters, with an optional leading wildcard. Also matches IPv4 addresses. */
const hostName = /^(?=.{1,253}$)(\*\.)?[\w-]+(\.[\w-]+)*$/;

/** Validates and normalizes the TLS options. Throws an `ArgumentError` that names the option. */
export function parseTlsOptions(options: Pick<EmbeddedOptions, keyof TlsOptions>, hasSecret: boolean): TlsOptions {
  const { tlsOnly = false } = options;
  const namesOption = settingName('tls-names');
  const rawNames: readonly unknown[] = [options.tlsNames ?? []].flat();
  const tlsNames = rawNames.flatMap((entry) =>
    typeof entry === 'string' ? entry.split(/[\s,]+/).filter(Boolean) : [entry],
  );
  if (!tlsNames.every(isName))
    throw new ArgumentError(
      `${namesOption} contains the invalid name ${show(tlsNames.find((name) => !isName(name)))}; specify the host names or IP addresses ` +
        "that clients connect to, without a port, such as 'web'",
    );
  if (tlsNames.length > maxNames)
    throw new ArgumentError(
      `${namesOption} has ${tlsNames.length} names; the limit is ${maxNames}, so consider using wildcards`,
    );
  if (typeof tlsOnly !== 'boolean')
    throw new ArgumentError(`${settingName('tls-only')} must be true or false, got ${show(tlsOnly)}`);
  if (tlsNames.length > 0 && !hasSecret)
    throw new ArgumentError(
      `${namesOption} requires a ${settingName('secret')}, from which the certificate is derived`,
    );
  if (tlsOnly && tlsNames.length === 0)
    throw new ArgumentError(
      `${settingName('tls-only')} requires ${namesOption}: the host names that clients connect to`,
    );
  return { tlsNames, tlsOnly };
}

/** Whether a certificate can contain this name: a host name, or an IP address without an IPv6 zone. */
function isName(name: unknown): name is string {
  return typeof name === 'string' && (hostName.test(name) || (isIP(name) === 6 && !name.includes('%')));
}
