/** The entry point for an embedded node's worker thread. It loads the whole server. */

export { announcedAddress } from '#serf';
export { bindAvoiding } from '../api/bind-avoiding.ts';
export { ClientTls } from '../api/client-tls.ts';
export { isFromThisMachine } from '../api/plain-clients.ts';
export { SupersededError } from '../members/seniority.ts';
export { Server } from '../node/server.ts';
export { nodeIdForAddress, type WrittenOptions } from '../settings/program-options.ts';
export { settingNamed } from '../settings/settings.ts';
export { readStoredName } from '../settings/stored-name.ts';
export { parseSetting } from '../settings/values.ts';
