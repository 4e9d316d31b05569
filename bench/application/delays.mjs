// Injects network and disk delays with delay.c. It changes routes, so it needs a network namespace of its own.
import { execFileSync } from 'node:child_process';
import { rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { eventually } from '#testing';

/** A local address, to which packets are delayed. */
export const delayedHost = '10.9.0.1';

const ip = (line) => execFileSync('ip', line.split(' '), { encoding: 'utf8', stdio: 'pipe' });

/**
 * Call it before the stores start. Syncs take no time and packets are not delayed until you call the result. That call
 * returns a function that makes later syncs fast again.
 */
export async function prepareDelays(bench, hopMs, syncMs) {
  if (ip('-o link show up') !== '') throw new Error('the delays need a new network namespace; omit --isolated');
  const [program, library, switchFile] = ['delay', 'delay.so', 'delayed'].map((name) => join(bench.folder, name));
  const source = fileURLToPath(new URL('./delay.c', import.meta.url));
  const flags = ['-O2', `-DHOP_MS=${hopMs}`, `-DSYNC_MS=${syncMs}`, `-DSWITCH_FILE="${switchFile}"`, source];
  execFileSync('cc', [...flags, '-o', program]);
  execFileSync('cc', [...flags, '-shared', '-fPIC', '-o', library]);
  bench.start(program, []);
  await eventually('the device exists', () => ip('link show zones'));
  writeFileSync('/proc/sys/net/ipv4/conf/zones/accept_local', '1');
  for (const name of ['all', 'zones']) writeFileSync(`/proc/sys/net/ipv4/conf/${name}/rp_filter`, '0');
  ip('link set lo up');
  ip('link set zones up mtu 65000');
  ip(`address add ${delayedHost}/32 dev lo`);
  // For outgoing packets, table 9 comes before the local addresses.
  ip('rule add pref 20 table local');
  ip('rule del pref 0');
  ip('rule add pref 10 iif lo table 9');
  process.env.LD_PRELOAD = library;
  return () => {
    ip(`route add ${delayedHost}/32 dev zones src ${delayedHost} table 9`);
    writeFileSync(switchFile, '');
    return () => rmSync(switchFile);
  };
}
