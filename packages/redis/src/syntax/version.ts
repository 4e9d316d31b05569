/** The version of Redis that this server implements. Clients use it to choose their commands. */
export const redisVersion = '7.4.0';
/** The same with a byte for each part, as scripts see it. */
export const redisVersionNumber: number = redisVersion.split('.').reduce((sum, part) => sum * 256 + Number(part), 0);
