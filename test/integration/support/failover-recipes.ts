/** The failover recipes of the manual, adapted to the addresses of a test or benchmark. */
import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';

/** Returns the first code block of a language below a heading of the manual. */
export function codeOf(page: string, heading: string, language: string): string {
  const text = readFileSync(new URL(`../../../docs/${page}`, import.meta.url), 'utf8');
  return text.split(`# ${heading}\n`)[1]!.split(`\`\`\`${language}\n`)[1]!.split('```')[0]!;
}

/** Adds the manual's lines for nodes with TLS to a recipe. */
function withTls(program: 'haproxy' | 'nginx', recipe: string): string {
  const lines = codeOf('http.md', 'Proxies and TLS', program);
  if (program === 'haproxy') return recipe.replace('defaults\n', `defaults\n${lines}`);
  return recipe.replace('server {\n', `server {\n${lines}`).replaceAll('http://dcache', 'https://dcache');
}

/** Writes a proxy's configuration to `directory`, and returns its arguments. `nodes` are three `host:port` addresses. */
export function proxyArguments(
  program: 'haproxy' | 'nginx',
  directory: string,
  port: number,
  nodes: readonly string[],
  usesTls = false,
): string[] {
  const plain = codeOf('http.md', 'Fail over with a proxy', program);
  const recipe = (usesTls ? withTls(program, plain) : plain)
    .replace(':8080', `:${port}`)
    .replace(/node(\d):9200/g, (_, number) => nodes[number - 1]!);
  const file = join(directory, `${program}-recipe.conf`);
  if (program === 'haproxy') {
    writeFileSync(file, `global\n  maxconn 2000\n${recipe}`);
    return ['-db', '-q', '-f', file];
  }
  const paths = ['client_body', 'proxy', 'fastcgi', 'uwsgi', 'scgi'].map((name) => `${name}_temp_path ${name};`);
  writeFileSync(
    file,
    `daemon off; master_process off; pid nginx.pid; error_log stderr crit; events {} http { access_log off; ${paths.join(' ')} ${recipe} }`,
  );
  return ['-p', directory, '-e', 'stderr', '-c', file];
}

/** The channel options of a gRPC client. */
export function grpcOptions(): Record<string, string | number> {
  return {
    'grpc.service_config': codeOf('grpc.md', 'Failover', 'json'),
    'grpc.keepalive_time_ms': 1_000,
    'grpc.keepalive_timeout_ms': 700,
    'grpc.http2.ping_timeout_ms': 700,
  };
}
