import { entriesSize } from '../core/entry-size.ts';
import { type Entry, type Message, MessageType } from '../core/message.ts';

/**
 * Combines messages for one node. In one turn, the core creates an append for each proposal, and an acknowledgement for
 * each append. Consecutive appends become one with all their entries, up to `maxBytes`. Of several acknowledgements,
 * only the last is kept. The receiver then needs a single write and a single response.
 *
 * Combines only adjacent messages, so that their order does not change. Returns `messages` itself if there is nothing
 * to combine.
 */
export function coalesce(messages: readonly Message[], maxBytes: number): readonly Message[] {
  if (messages.length < 2) return messages;
  const joined: Message[] = [];
  let at = 0;
  while (at < messages.length) {
    const message = messages[at]!;
    let end = at + 1;
    if (isAcknowledgement(message)) {
      while (end < messages.length && isLaterAcknowledgement(messages[end - 1]!, messages[end]!)) end++;
      joined.push(messages[end - 1]!);
    } else if (message.type === MessageType.append) {
      let bytes = entriesSize(message.entries);
      while (end < messages.length) {
        bytes += entriesSize(messages[end]!.entries);
        if (bytes > maxBytes || !follows(messages[end - 1]!, messages[end]!)) break;
        end++;
      }
      joined.push(end === at + 1 ? message : joinAppends(messages.slice(at, end)));
    } else {
      joined.push(message);
    }
    at = end;
  }
  return joined.length === messages.length ? messages : joined;
}

function isAcknowledgement({ type, reject }: Message): boolean {
  return type === MessageType.appendResponse && !reject;
}

function isLaterAcknowledgement(first: Message, second: Message): boolean {
  return (
    isAcknowledgement(second) &&
    second.to === first.to &&
    second.from === first.from &&
    second.term === first.term &&
    second.index >= first.index
  );
}

/** Whether the second append starts where the first ends. */
function follows(first: Message, second: Message): boolean {
  const { entries } = first;
  return (
    second.type === MessageType.append &&
    second.from === first.from &&
    second.term === first.term &&
    second.index === first.index + entries.length &&
    second.logTerm === (entries.length === 0 ? first.logTerm : entries[entries.length - 1]!.term) &&
    second.commit >= first.commit
  );
}

function joinAppends(appends: readonly Message[]): Message {
  const entries: Entry[] = [];
  for (const append of appends) for (const entry of append.entries) entries.push(entry);
  return { ...appends[0]!, entries, commit: appends[appends.length - 1]!.commit };
}
