/** The script that replays a log in the current directory. It asks for segments on standard output. */

/** PostgreSQL takes the status 1 for the end of the log, and 255 for a failure, such as a full disk. */
const fetchScript = `
set -o pipefail
[[ $1 =~ ^[0-9A-F]{24}$ ]] || exit 1
echo "need $1" && read -r format bytes || exit 255
case $format in
  none) exit 1 ;;
  zstd) head -c "$bytes" | zstd -qdf --sparse -o "$2" ;;
  *) head -c "$bytes" | gzip -d > "$2" ;;
esac || exit 255
`;

/** The owner's settings stay out, because they may need more memory, other files or the network. */
const settings = [
  ...["config_file=/dev/null", "ident_file=/dev/null", "listen_addresses=", "port=5432", "lc_messages=C"],
  ...["log_line_prefix=", "log_checkpoints=off", "hot_standby=off", "fsync=off", "autovacuum=off"],
  // The data may have slots, subscriptions and prepared transactions.
  ...["wal_level=logical", "max_replication_slots=100", "max_logical_replication_workers=0"],
  "max_prepared_transactions=1000",
  // Restored segments leave the disk at each restartpoint. They are sparse, so they must not be reused.
  ...["min_wal_size=128MB", "max_wal_size=256MB", "checkpoint_completion_target=0", "wal_recycle=off"],
  ...["recovery_target_timeline=current", "recovery_target_action=promote"],
];

const replayScript = `
export FETCH=$1 user=$2 && shift 2
run=$(mktemp -d) || exit 1
trap 'rm -rf "$run"' EXIT
echo 'local all all trust' > "$run/hba"
rm -rf wherry_wal postmaster.pid && touch recovery.signal || exit 1
[ ! -e postgresql.auto.conf ] || mv postgresql.auto.conf postgresql.auto.conf.wherry || exit 1
tracked=$(LC_ALL=C pg_controldata . | sed -n 's/^track_commit_timestamp setting: *//p')
# shellcheck disable=SC2016 # the shell that PostgreSQL starts expands $FETCH
postgres -D "$PWD" -k "$run" -c hba_file="$run/hba" -c track_commit_timestamp="\${tracked:-off}" \\
  -c restore_command='bash -c "$FETCH" fetch %f %p' "$@" <&0 &
until grep -qs ^ready postmaster.pid; do
  kill -0 $! 2>/dev/null || exit 1
  sleep 0.1
done
psql -XAtqw -h "$run" -p 5432 -U "$user" -d template1 </dev/null -c "select 'invalid ' || datname from pg_database
  where datconnlimit = -2 or (pg_stat_file('base/' || oid || '/PG_VERSION', true)).size is null"
status=$?
kill -INT $! && wait $! && [ $status = 0 ] || exit 1
[ ! -e postgresql.auto.conf.wherry ] || mv postgresql.auto.conf.wherry postgresql.auto.conf || exit 1
LC_ALL=C pg_controldata . | grep -q 'state: *shut down$' && echo promoted
`;

/** `target` has PostgreSQL's settings for the recovery target, as NAME=VALUE. */
export const replayCommand = (user: string, target: readonly string[]): string[] => [
  ...["bash", "-c", replayScript, "replay", fetchScript, user],
  ...[...settings, ...target].flatMap((setting) => ["-c", setting]),
];
