/** Phrases for error messages that tell the user how to configure TLS for a source or target. */
export interface TlsFlags {
  /** The prefix of the flags, such as `--source`. */
  readonly prefix: string;
  readonly turnOn: string;
  readonly turnOff: string;
}

export const urlTlsFlags = (side: string): TlsFlags => ({
  prefix: `--${side}`,
  turnOn: 'use rediss://',
  turnOff: 'use redis://',
});
export const clusterTlsFlags: TlsFlags = {
  prefix: '--tls',
  turnOn: 'add --tls',
  turnOff: 'remove the TLS flags',
};

/**
 * The stage at which a connection failed before its first reply: while `connecting`, after connecting without TLS
 * (`plain`), during the TLS `handshake`, or after the handshake (`secured`).
 */
export type Stage = 'connecting' | 'plain' | 'handshake' | 'secured';

/** Returns TLS advice for a failed connection. `code` is the socket error's code, or empty if there is none. */
export function tlsAdvice(stage: Stage, code: string, { prefix, turnOn, turnOff }: TlsFlags): string | undefined {
  if (stage === 'connecting') return undefined;
  if (stage === 'plain') return `if this port requires TLS, ${turnOn}`;
  if (code.includes('ALTNAME')) return `specify a name from its certificate with ${prefix}-server-name`;
  if (/CERT_(HAS_EXPIRED|NOT_YET_VALID)/.test(code)) return "renew its certificate, or correct this machine's clock";
  if (/SELF_SIGNED|UNABLE_TO_|UNTRUSTED|CERT_SIGNATURE/.test(code))
    return `specify its CA certificate with ${prefix}-ca-file`;
  if (stage === 'secured' || code.includes('ALERT'))
    return `if it requires a client certificate, specify one that it trusts with ${prefix}-cert-file and ${prefix}-key-file`;
  return `if this port does not use TLS, ${turnOff}`;
}
