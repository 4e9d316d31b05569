/** An error with which a Redis Cluster sends a client to another server. `MOVED` is permanent, and `ASK` is for one request. */
export interface Redirection {
  readonly kind: 'MOVED' | 'ASK';
  readonly slot: number;
  /** Empty if the target has the same host as the server that replied. */
  readonly host: string;
  readonly port: number;
}

/** Parses `MOVED slot host:port` or `ASK slot host:port`. Returns undefined for any other error. */
export function parseRedirection(message: string): Redirection | undefined {
  const [, kind, slot, host = '', port] = /^(MOVED|ASK) (\d+) (\S*):(\d+)$/.exec(message) ?? [];
  return kind === 'MOVED' || kind === 'ASK' ? { kind, slot: Number(slot), host, port: Number(port) } : undefined;
}
