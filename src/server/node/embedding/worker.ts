/** The entry point for an embedded node's worker thread. It loads the whole server. */

export { announcedAddress } from '#serf';
export { bindAvoiding } from '../../api/bind-avoiding.ts';
export { ClientTls } from '../../api/client-tls.ts';
export { isFromThisMachine } from '../../api/plain-clients.ts';
export { SupersededError } from '../../cluster/bootstrap/seniority.ts';
export { nodeIdForAddress, type WrittenOptions } from '../../config/settings/program-options.ts';
export { settingNamed } from '../../config/settings/settings.ts';
export { readStoredName } from '../../config/settings/stored-name.ts';
export { parseSetting } from '../../config/settings/values.ts';
export { Server } from '../server.ts';
