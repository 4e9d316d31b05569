/** The first byte of each type of reply. */
export const Kind = {
  bulk: 0x24,
  array: 0x2a,
  simple: 0x2b,
  error: 0x2d,
  integer: 0x3a,
  // Only RESP3 has these.
  null: 0x5f,
  boolean: 0x23,
  double: 0x2c,
  bigNumber: 0x28,
  verbatim: 0x3d,
  map: 0x25,
  set: 0x7e,
  push: 0x3e,
} as const;
