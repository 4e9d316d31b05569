import assert from 'node:assert/strict';
import { test } from 'node:test';
import { announcedAddress, defaultRoutes, type InterfaceAddress, otherAddresses } from './announced-address.ts';

const at = (address: string, routeMetric?: number): InterfaceAddress => ({
  address,
  routeMetric,
  family: address.includes(':') ? 'IPv6' : 'IPv4',
});

test('a link-local address is the last resort, even with the default route', () => {
  assert.equal(announcedAddress('IPv4', [at('169.254.7.2', 0), at('10.0.0.2')]), '10.0.0.2');
  assert.equal(announcedAddress('IPv4', [at('169.254.7.2', 0), at('fe80::1', 0), at('fd00::2', 0)]), 'fd00::2');
  assert.equal(announcedAddress('IPv4', [at('fe80::1'), at('169.254.7.2')]), '169.254.7.2');
  assert.equal(announcedAddress(undefined, [at('fe80::1')]), undefined);
});

test('the best default route wins over a bridge, and IPv4 over IPv6', () => {
  const bridge = at('172.17.0.1');
  assert.equal(
    announcedAddress(undefined, [bridge, at('fd00::2', 1), at('10.0.1.2', 600), at('10.0.0.2', 100)]),
    '10.0.0.2',
  );
  assert.equal(announcedAddress(undefined, [bridge, at('fd00::2', 1)]), 'fd00::2');
  assert.equal(announcedAddress('IPv4', [bridge, at('fd00::2', 1)]), '172.17.0.1');
});

test('only default routes are read from the tables of Linux', () => {
  const any = '0'.repeat(32);
  const table = [
    'Iface\tDestination\tGateway \tFlags\tRefCnt\tUse\tMetric\tMask\t\tMTU\tWindow\tIRTT',
    'eth1\t00000000\t0100000A\t0003\t0\t0\t100\t00000000\t0\t0\t0',
    'tun0\t00000000\t0100000A\t0003\t0\t0\t0\t00000080\t0\t0\t0',
    `${any} 00 ${any} 00 ${any} 00000400 00000001 00000000 00000003     eth2`,
    `fd${any.slice(2)} 40 ${any} 00 ${any} 00000100 00000001 00000000 00000001     eth3`,
  ];
  assert.deepEqual(Object.fromEntries(defaultRoutes(table.join('\n'))), { eth1: 100, eth2: 1_024 });
});

test('only a stable address of another network may replace the announced one', () => {
  const on = (name: string, ...addresses: string[]) => addresses.map((address) => ({ ...at(address), name }));
  const all = [
    ...on('eth0', '172.18.0.2', '172.18.0.100', 'fd12::2', '2001:db8::2', 'fe80::2'),
    ...on('docker0', '172.17.0.1'),
    ...on('br-0a1b', '172.19.0.1'),
    ...on('eth1', '10.0.1.2', '169.254.7.2'),
  ];
  assert.deepEqual(otherAddresses('172.18.0.2', all), ['fd12::2', '10.0.1.2']);
});
