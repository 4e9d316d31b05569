export { BackupError, type BackupErrorCode } from './errors.js';
