/** How a user sets up the TLS of one side. */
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
  turnOff: 'leave out the flags for TLS',
};

/** The stage at which a connection failed before its first reply. */
export type Stage = 'connecting' | 'plain' | 'handshake' | 'secured';

/** Returns advice for a connection that has failed with this error code, which may be empty. */
export function tlsAdvice(stage: Stage, code: string, { prefix, turnOn, turnOff }: TlsFlags): string | undefined {
  if (stage === 'connecting') return undefined;
  if (stage === 'plain') return `if this port needs TLS, ${turnOn}`;
  if (code.includes('ALTNAME')) return `give a name of its certificate with ${prefix}-server-name`;
  if (/CERT_(HAS_EXPIRED|NOT_YET_VALID)/.test(code)) return 'renew its certificate, or set the clock of this machine';
  if (/SELF_SIGNED|UNABLE_TO_|UNTRUSTED|CERT_SIGNATURE/.test(code))
    return `give the authority of its certificate with ${prefix}-ca-file`;
  if (stage === 'secured' || code.includes('ALERT'))
    return `if it needs a client certificate, give one that it trusts with ${prefix}-cert-file and ${prefix}-key-file`;
  return `if this port has no TLS, ${turnOff}`;
}
