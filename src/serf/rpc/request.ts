import { MsgpackReader, TruncatedError, WireError } from '../wire/msgpack.ts';

/** Requests of the agent's RPC: a header {Command, Seq}, followed by a body for most commands. */
export interface RpcRequest {
  readonly command: string;
  readonly seq: number;
  readonly body: RpcBody;
}

/** The fields of all commands. Missing ones have their zero value, as in Go. */
interface RpcBody {
  version: number;
  authKey: string;
  name: string;
  status: string;
  node: string;
  /** For `stream`: the event types to send, separated by commas. */
  type: string;
  key: string;
  logLevel: string;
  prune: boolean;
  coalesce: boolean;
  replay: boolean;
  requestAck: boolean;
  /** For `stop`: the sequence number of the request that opened the stream. */
  stop: number;
  /** For `respond`: the id from the query event. */
  id: number;
  relayFactor: number;
  timeoutNs: number;
  payload: Uint8Array;
  /** For `join`: the addresses of existing members. */
  existing: string[];
  deleteTags: string[];
  filterNodes: string[];
  tags: Map<string, string>;
  filterTags: Map<string, string>;
}

const commandsWithoutBody: ReadonlySet<string> = new Set(['members', 'list-keys', 'stats', 'leave']);
/** Maximum number of elements of a list or map in a request. */
const maxElements = 4096;
/** Maximum total size of the received bytes that have not been parsed yet. */
const maxBufferedBytes = 1 << 20;

/** Reads requests from a stream of bytes. */
export class RequestReader {
  #buffer: Uint8Array = new Uint8Array(0);

  /** Adds a chunk, and returns the requests that it completes. Throws a `WireError` for invalid bytes. */
  push(chunk: Uint8Array): RpcRequest[] {
    this.#buffer = this.#buffer.length === 0 ? chunk : Buffer.concat([this.#buffer, chunk]);
    if (this.#buffer.length > maxBufferedBytes)
      throw new WireError(`buffered requests total ${this.#buffer.length} bytes; the limit is ${maxBufferedBytes}`);
    const requests: RpcRequest[] = [];
    let offset = 0;
    while (offset < this.#buffer.length) {
      const reader = new MsgpackReader(this.#buffer, offset);
      try {
        requests.push(readRequest(reader));
      } catch (error) {
        // An incomplete request is parsed again from its start when the next chunk arrives.
        if (error instanceof TruncatedError) break;
        throw error;
      }
      offset = reader.offset;
    }
    this.#buffer = this.#buffer.subarray(offset);
    return requests;
  }
}

function readRequest(reader: MsgpackReader): RpcRequest {
  let command = '';
  let seq = 0;
  reader.struct((key) => {
    if (key === 'Command') command = reader.text();
    else if (key === 'Seq') seq = reader.int();
    else return false;
    return true;
  });
  const body = emptyBody();
  if (!commandsWithoutBody.has(command)) reader.struct((key) => readField(reader, key, body));
  return { command, seq, body };
}

/** Reads the value of `key` into `body`. Returns false for an unknown key, whose value is then skipped. */
function readField(reader: MsgpackReader, key: string, body: RpcBody): boolean {
  switch (key) {
    case 'Version':
      body.version = reader.int();
      return true;
    case 'AuthKey':
      body.authKey = reader.text();
      return true;
    case 'Name':
      body.name = reader.text();
      return true;
    case 'Status':
      body.status = reader.text();
      return true;
    case 'Node':
      body.node = reader.text();
      return true;
    case 'Type':
      body.type = reader.text();
      return true;
    case 'Key':
      body.key = reader.text();
      return true;
    case 'LogLevel':
      body.logLevel = reader.text();
      return true;
    case 'Prune':
      body.prune = reader.bool();
      return true;
    case 'Coalesce':
      body.coalesce = reader.bool();
      return true;
    case 'Replay':
      body.replay = reader.bool();
      return true;
    case 'RequestAck':
      body.requestAck = reader.bool();
      return true;
    case 'Stop':
      body.stop = reader.int();
      return true;
    case 'ID':
      body.id = reader.int();
      return true;
    case 'RelayFactor':
      body.relayFactor = reader.uint(255);
      return true;
    case 'Timeout':
      body.timeoutNs = reader.int();
      return true;
    case 'Payload':
      body.payload = new Uint8Array(reader.raw());
      return true;
    case 'Existing':
      body.existing = readTexts(reader);
      return true;
    case 'DeleteTags':
      body.deleteTags = readTexts(reader);
      return true;
    case 'FilterNodes':
      body.filterNodes = readTexts(reader);
      return true;
    case 'Tags':
      body.tags = readTextMap(reader);
      return true;
    case 'FilterTags':
      body.filterTags = readTextMap(reader);
      return true;
    default:
      return false;
  }
}

function emptyBody(): RpcBody {
  return {
    version: 0,
    authKey: '',
    name: '',
    status: '',
    node: '',
    type: '',
    key: '',
    logLevel: '',
    prune: false,
    coalesce: false,
    replay: false,
    requestAck: false,
    stop: 0,
    id: 0,
    relayFactor: 0,
    timeoutNs: 0,
    payload: new Uint8Array(0),
    existing: [],
    deleteTags: [],
    filterNodes: [],
    tags: new Map(),
    filterTags: new Map(),
  };
}

function readTexts(reader: MsgpackReader): string[] {
  const length = checkLength(reader.array());
  return Array.from({ length }, () => reader.text());
}

function readTextMap(reader: MsgpackReader): Map<string, string> {
  const map = new Map<string, string>();
  for (let left = checkLength(reader.map()); left > 0; left--) map.set(reader.text(), reader.text());
  return map;
}

function checkLength(length: number): number {
  if (length > maxElements) throw new WireError(`request has ${length} elements; the limit is ${maxElements}`);
  return length;
}
