import { RespEncoded, RespItems, type RespReply } from '#protocol';
import { commands, ReplyReader, type RespClient, runCommand, toReply, withStoredKeys } from '#server/simulation';

/** Runs one Redis command in the database of the client. Rejects with a `RespError` or a `DcacheError`. */
export async function ask(client: RespClient, name: string, ...args: readonly string[]): Promise<RespReply> {
  const command = commands.get(name)!;
  const words = withStoredKeys(command, [name, ...args].map(bytesOf), client.database);
  return decoded(await runCommand(command, words, client));
}

/** A reply as its client sees it. The leader encodes those to the clients of other nodes. */
function decoded(reply: RespReply): RespReply {
  if (Array.isArray(reply)) return reply.map(decoded);
  if (reply instanceof RespItems) return reply.expand();
  if (!(reply instanceof RespEncoded)) return reply;
  const reader = new ReplyReader();
  reader.push(Buffer.concat(reply.parts));
  return toReply(reader.next()!);
}

/** Runs commands between MULTI and EXEC. */
export async function askTogether(
  client: RespClient,
  all: readonly (readonly [name: string, ...args: string[]])[],
): Promise<readonly RespReply[]> {
  const queue = all.map((words) => {
    const args = words.map(bytesOf);
    return { command: commands.get(words[0])!, args, rawArgs: args, database: 0 };
  });
  client.transaction = { queue, bytes: 0, isBroken: false, database: 0 };
  return (await ask(client, 'exec')) as readonly RespReply[];
}

const bytesOf = (text: string): Uint8Array => Buffer.from(text);
