/**
 * What servers up to 0.7.0 tell only in the text of an error. These texts are released and cannot change. Use them only
 * if the trailing metadata lacks the fact.
 */
export const earlierTexts: Readonly<Record<'noLeader' | 'undone' | 'doubt' | 'tooLarge' | 'noMethod', RegExp>> = {
  noLeader: /leader/,
  undone: /nothing was/,
  doubt: /may or may not/,
  tooLarge: /^a message above/,
  noMethod: /^there is no method /,
};
