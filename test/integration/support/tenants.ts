/** A cluster whose tokens confine two applications: `a` has databases 3 and 4, and `b` has 5 and 6. */
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import type { TestContext } from 'node:test';
import { eventually, temporaryDirectory } from '#testing';
import { http, Node } from './harness.ts';
import { RespWire } from './resp-wire.ts';
import type { Call } from './tenant-calls.ts';

export const tokenOf = (name: string): string => `${name}-token-0123456789`;

export interface TenantCluster {
  /** The first node leads. */
  readonly nodes: readonly Node[];
  /** Rewrites the token file with this `db=` for `a`. */
  writeTokens(databasesOfA: string): void;
  /** Opens a connection with a token, and runs these commands on it. */
  login(node: Node, name: string, ...calls: readonly Call[]): Promise<RespWire>;
}

export const inLatin1 = (call: Call): Buffer[] => call.map((word) => Buffer.from(String(word), 'latin1'));

/** Sends the calls without waiting in between, and returns their replies. */
export async function sendAll(wire: RespWire, calls: readonly Call[]): Promise<string[]> {
  return wire.pipeline(calls.map(inLatin1));
}

export async function startTenants(t: TestContext, count = 1, flags: readonly string[] = []): Promise<TenantCluster> {
  const file = join(temporaryDirectory('dcache-tenants-'), 'tokens');
  const writeTokens = (databasesOfA: string): void => {
    const lines = {
      admin: '',
      a: `name=a role=write db=${databasesOfA}`,
      rotated: `name=a role=write db=${databasesOfA}`,
      b: 'name=SECRET role=write db=5,6',
      viewer: 'name=viewer role=read db=5,6',
      unconfined: 'name=unconfined role=write',
    };
    writeFileSync(
      file,
      Object.entries(lines)
        .map(([name, words]) => `${words} ${tokenOf(name)}\n`)
        .join(''),
    );
  };
  writeTokens('3,4');
  const nodes: Node[] = [];
  const wires: RespWire[] = [];
  t.after(async () => {
    for (const wire of wires) wire.close();
    await Promise.all(nodes.map((node) => node.kill()));
  });
  const headers = { authorization: `Bearer ${tokenOf('admin')}` };
  for (let at = 1; at <= count; at++) {
    const node = await Node.create(`node${at}`, ['--resp', '--auth-token-file', file, ...flags]);
    // A learner is never elected, so the first node stays the leader.
    nodes.push(nodes[0] ? node.start('--join', nodes[0].serfAddress, '--voter=false') : node.start('--bootstrap'));
    await eventually(
      'it is ready',
      async () => (await http(node.rpcPort, 'GET', '/-/ready', { headers })).status === 200,
    );
  }
  const login: TenantCluster['login'] = async (node, name, ...calls) => {
    const wire = new RespWire(node.rpcPort);
    wires.push(wire);
    await sendAll(wire, [['AUTH', tokenOf(name)], ...calls]);
    return wire;
  };
  return { nodes, writeTokens, login };
}
