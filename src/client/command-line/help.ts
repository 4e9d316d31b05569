/** The text at the end of `--help`. Keep its lines within 80 columns. */
export const epilogue = `
Two flags work without a command: --get-servers lists the servers, and --key K
writes standard input to the key K. Long flags also work with a single dash, as
in -addr. Put -- before a key or value that begins with a dash. Durations
without a unit are in milliseconds.

If you omit --addr and no server is listening at the default address, the client
looks for a local embedded node with the same DCACHE_SECRET, DCACHE_BACKUP,
DCACHE_DATA_DIR or working directory. For writes, a matching secret alone is not
enough to select a node.

Environment variables (flags take precedence):
  DCACHE_CLIENT_ADDR
      same as --addr; the client ignores DCACHE_ADDR, which is a server setting
  DCACHE_TOKEN
      same as --token
  DCACHE_SECRET, DCACHE_SECRET_FILE
      used as the token if none is given; sent only to this machine or over TLS
  DCACHE_BACKUP, DCACHE_BACKUP_KEY
      default location and encryption keys for the backup commands
  DCACHE_SOURCE_PASSWORD, DCACHE_TARGET_PASSWORD
      password for import or export, if the URL does not include a password
  AWS_ACCESS_KEY_ID, AWS_SECRET_ACCESS_KEY, AWS_REGION, AWS_ENDPOINT_URL
      credentials, region and endpoint for s3:// backups

Exit codes:
  0  success
  1  the request was rejected or failed; see standard error for the reason.
     For status: writes are blocked because too many voters have full disks
  2  invalid command line, TLS file or token file
  3  the key, member or backup does not exist
  4  the write's condition was not met
  5  no server could be reached, or none responded in time; nothing was changed.
     For status: there is no leader, the leader cannot accept writes, or too
     few voters respond for a quorum
  6  the write may or may not have been applied
  7  import or export skipped some data, or source and target differ; see
     standard output for the list
  130, 143  interrupted by SIGINT or SIGTERM

Examples:
  dcache-client set greeting hello --ttl 10m
  dcache-client get greeting
  dcache-client increment visits && dcache-client touch visits 1h
  dcache-client scan user: && dcache-client delete-prefix user:
  dcache-client --key K < path/to/file
  dcache-client status --json
  dcache-client --db 1 redis HGETALL user:1
  dcache-client import dump.rdb --dry-run
  dcache-client import redis://old-host:6379 --follow
  dcache-client snapshot-save backup.dcache
  dcache-client snapshot-restore backup.dcache --replace`;
