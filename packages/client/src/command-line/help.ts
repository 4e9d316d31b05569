/** The end of `--help`. Its lines fit into 80 columns. */
export const epilogue = `
Two flags work without a command: --get-servers prints the servers, and --key K
writes standard input to the key K. Long flags also work with one dash, such as
-addr. Put -- before a key or value that begins with a dash. A time without a
unit is in milliseconds.

Without --addr, and without a server at its default, the client uses the
embedded node of this machine that has the same DCACHE_SECRET, DCACHE_BACKUP,
DCACHE_DATA_DIR or working directory. For a write, the secret alone is not
enough.

Environment variables. Flags have priority:
  DCACHE_CLIENT_ADDR
      same as --addr; the client does not read DCACHE_ADDR, which is for servers
  DCACHE_TOKEN
      same as --token
  DCACHE_SECRET, DCACHE_SECRET_FILE
      the token, if there is no other; sent only to this machine, or with TLS
  DCACHE_BACKUP, DCACHE_BACKUP_KEY
      the default location and the keys for the backup commands
  DCACHE_SOURCE_PASSWORD, DCACHE_TARGET_PASSWORD
      the password for import or export, if its URL has none
  AWS_ACCESS_KEY_ID, AWS_SECRET_ACCESS_KEY, AWS_REGION, AWS_ENDPOINT_URL
      for a backup in s3://

Exit codes:
  0  success
  1  refused or failed; standard error contains the reason. From status: nothing
     can be written, because too many voters have full disks
  2  the command line is wrong, or one of its files for TLS or the token
  3  the key, member or backup does not exist
  4  the condition of a write was false
  5  no server could be reached, or none responded in time; nothing was done.
     From status: there is no leader, or no majority of the voters responds
  6  the write may or may not have been applied
  7  import, export: something was left out, or the two sides differ; standard
     output has the list
  130, 143  ended by SIGINT or SIGTERM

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
