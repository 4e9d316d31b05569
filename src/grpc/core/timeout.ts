/** A timeout has at most eight digits. */
const maxTimeoutValue = 99_999_999;

const unitMs: Readonly<Record<string, number>> = {
  H: 3_600_000,
  M: 60_000,
  S: 1_000,
  m: 1,
  u: 0.001,
  n: 0.000_001,
};

/**
 * Parses a `grpc-timeout` into milliseconds. Returns undefined unless it consists of up to eight digits and a unit
 * (gRPC over HTTP/2, "Timeout"). The specification requires a positive number, but clients send 0 if the deadline has
 * already passed.
 */
export function parseTimeout(value: string): number | undefined {
  const parts = /^(\d{1,8})([HMSmun])$/.exec(value);
  return parts ? Number(parts[1]) * unitMs[parts[2]!]! : undefined;
}

/** Formats a `grpc-timeout`. It is rounded up, so that the server does not give up before the client. */
export function formatTimeout(ms: number): string {
  if (ms <= maxTimeoutValue) return `${Math.max(1, Math.ceil(ms))}m`;
  return `${Math.min(maxTimeoutValue, Math.ceil(ms / 1_000))}S`;
}
