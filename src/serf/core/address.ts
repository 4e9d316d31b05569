/** Formats an address of 4 or 16 bytes. An IPv4-mapped address is formatted as IPv4. Returns '' for other lengths. */
export function formatAddress(addr: Uint8Array): string {
  if (addr.length === 4) return addr.join('.');
  if (addr.length !== 16) return '';
  if (isMappedIpv4(addr)) return addr.subarray(12).join('.');
  const groups: number[] = [];
  for (let i = 0; i < 16; i += 2) groups.push((addr[i]! << 8) | addr[i + 1]!);
  // "::" replaces the longest run of at least two zero groups, and the first one if several are equal (RFC 5952 §4.2).
  let longestRunAt = -1;
  let longestRun = 1;
  for (let i = 0; i < 8; i++) {
    let run = 0;
    while (i + run < 8 && groups[i + run] === 0) run++;
    if (run > longestRun) {
      longestRunAt = i;
      longestRun = run;
    }
    if (run > 0) i += run - 1;
  }
  const hex = groups.map((group) => group.toString(16));
  if (longestRunAt < 0) return hex.join(':');
  return `${hex.slice(0, longestRunAt).join(':')}::${hex.slice(longestRunAt + longestRun).join(':')}`;
}

/** Parses an address to 4 bytes (IPv4) or 16 bytes (IPv6). Undefined if it is invalid. */
export function parseAddress(text: string): Uint8Array | undefined {
  if (!text.includes(':')) return parseIpv4(text);
  const halves = text.split('::');
  if (halves.length > 2) return undefined;
  const isCompressed = halves.length === 2;
  const head = parseGroups(halves[0]!);
  const tail = isCompressed ? parseGroups(halves[1]!) : [];
  if (head === undefined || tail === undefined) return undefined;
  const omittedGroupCount = 8 - head.length - tail.length;
  if (isCompressed ? omittedGroupCount < 1 : omittedGroupCount !== 0) return undefined;
  const groups = [...head, ...new Array<number>(omittedGroupCount).fill(0), ...tail];
  return Uint8Array.from(groups.flatMap((group) => [group >> 8, group & 0xff]));
}

/** Formats `host:port`, with brackets around an IPv6 address. */
export function formatEndpoint(addr: Uint8Array, port: number): string {
  const host = formatAddress(addr);
  return host.includes(':') ? `[${host}]:${port}` : `${host}:${port}`;
}

function isMappedIpv4(addr: Uint8Array): boolean {
  for (let i = 0; i < 10; i++) if (addr[i] !== 0) return false;
  return addr[10] === 0xff && addr[11] === 0xff;
}

function parseIpv4(text: string): Uint8Array | undefined {
  const parts = text.split('.');
  if (parts.length !== 4) return undefined;
  // Map a malformed part to 256, so that it fails the range check.
  const bytes = parts.map((part) => (/^\d{1,3}$/.test(part) ? Number(part) : 256));
  return bytes.every((byte) => byte < 256) ? Uint8Array.from(bytes) : undefined;
}

/** Parses colon-separated 16-bit groups. A trailing IPv4 address counts as two groups. Undefined if invalid. */
function parseGroups(text: string): number[] | undefined {
  if (text === '') return [];
  const groups: number[] = [];
  const parts = text.split(':');
  for (const [i, part] of parts.entries()) {
    if (i === parts.length - 1 && part.includes('.')) {
      const ipv4 = parseIpv4(part);
      if (ipv4 === undefined) return undefined;
      groups.push((ipv4[0]! << 8) | ipv4[1]!, (ipv4[2]! << 8) | ipv4[3]!);
    } else if (/^[0-9a-fA-F]{1,4}$/.test(part)) groups.push(Number.parseInt(part, 16));
    else return undefined;
  }
  return groups;
}
