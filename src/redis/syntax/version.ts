/** The version of Redis that this server implements. Clients use it to choose their commands. */
export const redisVersion = '7.4.0';
/** `redisVersion` with one byte per component, as exposed to scripts. */
export const redisVersionNumber: number = redisVersion.split('.').reduce((sum, part) => sum * 256 + Number(part), 0);
