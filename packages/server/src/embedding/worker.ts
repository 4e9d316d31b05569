/** The entry point for an embedded node's worker thread. It loads the whole server. */

export { announcedAddress } from '@dcache/serf';
export { bindAvoiding } from '../api/bind-avoiding.js';
export { ClientTls } from '../api/client-tls.js';
export { isFromThisMachine } from '../api/plain-clients.js';
export { SupersededError } from '../members/seniority.js';
export { Server } from '../node/server.js';
export { nodeIdForAddress, type WrittenOptions } from '../settings/program-options.js';
export { settingNamed } from '../settings/settings.js';
export { readStoredName } from '../settings/stored-name.js';
export { parseSetting } from '../settings/values.js';
