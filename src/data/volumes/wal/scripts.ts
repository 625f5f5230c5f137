/**
 * The scripts that run in a database's container. They start no background job, because PostgreSQL is process 1, and
 * takes an orphan that fails for a crash.
 */

/** PostgreSQL runs this in its data directory, with a file's path and name. It never reports a failure. */
const archiveScript = `
[[ $2 =~ ^[0-9A-F]{24}$ && ! -e wherry_wal/dropped ]] || exit 0
buffer() {
  read -r allowance < wherry_wal/allowance && stat=$(stat -c '%s %Y' "$1") || return
  used=$(du -sk wherry_wal 2>/dev/null | cut -f1)
  waiting=(pg_wal/archive_status/*.ready)
  ((used + (\${#waiting[@]} - 1) * \${stat% *} / 1024 <= allowance)) || return
  if type zstd >/dev/null 2>&1; then zstd -q1; else gzip -1n; fi < "$1" > wherry_wal/.segment &&
    sync wherry_wal/.segment && mv wherry_wal/.segment "wherry_wal/$2-\${stat#* }" && sync wherry_wal
}
buffer "$@" || { rm -f wherry_wal/.segment; touch wherry_wal/dropped; }
exit 0
`;

/** Becomes the owner of the data directory, after reading the secrets that only root may be able to read. */
const prelude = `
fail() { echo "$1" >&2; exit 1; }
{ [ -n "$PGDATA" ] && cd -P "$PGDATA"; } || fail "the container has no directory PGDATA"
if [ "$0" != owner ]; then
  [ -z "$POSTGRES_USER_FILE" ] || POSTGRES_USER=$(<"$POSTGRES_USER_FILE")
  [ -z "$POSTGRES_PASSWORD_FILE" ] || POSTGRES_PASSWORD=$(<"$POSTGRES_PASSWORD_FILE")
  export PGUSER=\${POSTGRES_USER:-postgres} PGPASSWORD=$POSTGRES_PASSWORD PGDATA=$PWD LC_ALL=C
  if [ "$EUID" = 0 ]; then
    owner=$(stat -c %u:%g .)
    become=(setpriv --reuid "\${owner%:*}" --regid "\${owner#*:}" --clear-groups)
    for program in su-exec gosu; do ! type "$program" >/dev/null 2>&1 || become=("$program" "$owner"); done
    exec "\${become[@]}" bash -c "$BASH_EXECUTION_STRING" owner "$@"
  fi
fi
shopt -s nullglob
sql() {
  { [ -s postmaster.pid ] && mapfile -t server < postmaster.pid; } || fail "PostgreSQL is not running in $PWD"
  PGCONNECT_TIMEOUT=20 PGOPTIONS='-c statement_timeout=30s' \\
    psql -XAtqw -h "\${server[4]:-127.0.0.1}" -p "\${server[3]}" -d template1 -c "$1" </dev/null
}
`;

/** Closes the segment, and names it by its last byte, because versions differ on the name of a boundary. */
const closeSegment = `(select pg_walfile_name((to_hex(n >> 32) || '/' || to_hex(n & 4294967295))::pg_lsn)
  from (select (pg_switch_wal() - '0/0')::bigint - 1 as n) s)`;

/** Commits an empty transaction, so that the segment is not empty, and closing it has an effect. */
const commit = `sql 'select txid_current()' >/dev/null || exit 1`;

/** Prints four lines about the data directory, and then answers each of the commands of `shipper.ts` with one. */
const feederScript = `${prelude}
put() { printf '%s\\n' "$2" > wherry_wal/.new && sync wherry_wal/.new && mv wherry_wal/.new "wherry_wal/$1" && sync wherry_wal || exit 1; }
size() { du -sk "$1" 2>/dev/null | cut -f1; }
system=$(sql "select system_identifier from pg_control_system() where current_setting('archive_command') ~ 'wherry_wal'") || exit 1
[ -n "$system" ] || fail "PostgreSQL runs without the archive_command of --continuous-backup"
(($(cut -d. -f1 PG_VERSION) >= 12)) || fail "continuous backups need PostgreSQL 12 or later"
check_layout() {
  tablespaces=(pg_tblspc/*)
  [[ ! -L pg_wal && \${#tablespaces[@]} = 0 ]] || fail "the log or a tablespace is outside the data directory"
}
await_archiver() {
  while waiting=(pg_wal/archive_status/*.ready) && ((\${#waiting[@]} > 0 && SECONDS < end)); do sleep 0.1; done
}
close_segment() { closed=$(sql "select ${closeSegment} from txid_current()"); }
blank() {
  (($(size pg_wal) <= allowance)) && close_segment && await_archiver && sql checkpoint || return
  files=(pg_wal/????????????????????????)
  while [[ $SECONDS -lt $end && $closed < \${files[-1]##*/} ]]; do close_segment || break; done
  await_archiver
}
check_layout
printf '%s\\n' "$(stat -c %i .)-$system" "$PWD" "$PGUSER" "$(cat wherry_wal/head 2>/dev/null)"
while read -r command a b; do
  answer=
  case $command in
    used) answer=$(size wherry_wal) ;;
    segment) files=(pg_wal/????????????????????????) && answer=$(stat -c %s "\${files[0]}") ;;
    allow)
      allowance=$a segments=(wherry_wal/[0-9]*) used=$(size wherry_wal)
      [ ! -e wherry_wal/allowance ] || [ "$(<wherry_wal/allowance)" = "$a" ] || put allowance "$a"
      for ((i = \${#segments[@]} - 1; i >= 0 && used > a; i--)); do
        used=$((used - $(size "\${segments[i]}"))) && touch wherry_wal/dropped && rm "\${segments[i]}" || exit 1
      done ;;
    reset) rm -rf wherry_wal && mkdir -m 700 wherry_wal && sync . && put head "$a" || exit 1 ;;
    blank) (end=$((SECONDS + a)) && blank) >/dev/null 2>&1 ;;
    install) put allowance "$allowance" && put archive "$1" ;;
    changed)
      answer=no
      for file in pg_wal/????????????????????????; do [ wherry_wal/.looked -nt "$file" ] || answer=yes; done
      [ $answer = no ] || : > wherry_wal/.looked ;;
    read)
      [ -n "$seen" ] || ${commit}
      row=$(sql "select s, case when s <> '$seen' then ${closeSegment} end from (select txid_current_snapshot()::text as s) t") || exit 1
      seen=\${row%|*} answer=\${row#*|} ;;
    next)
      for ((i = 0; ; i++)); do
        [ ! -e wherry_wal/dropped ] || answer=dropped
        segments=(wherry_wal/[0-9]*)
        [[ \${#segments[@]} = 0 && -z $answer && $i -lt $a ]] || break
        read -rt 1; (($? > 128)) || exit 0
      done
      check_layout
      oldest=\${segments[0]}
      if [ -n "$oldest" ]; then
        echo "\${oldest##*/} $(stat -c %s "$oldest")" && cat "$oldest" || exit 1
        continue
      fi ;;
    stored) { [ -z "$b" ] || put head "$b"; } && rm "wherry_wal/$a" || exit 1 ;;
  esac
  echo "$answer"
done
`;

const flushScript = `${prelude}
[ -e wherry_wal/archive ] && IFS=: read -r series _ < wherry_wal/head || exit 0
${commit}
closed=$(sql "select ${closeSegment}") || exit 1
while IFS=: read -r current _ stored _ 2>/dev/null < wherry_wal/head && [ "$current" = "$series" ]; do
  [[ $stored < $closed ]] || { echo "$series"; exit 0; }
  ((SECONDS < \${1:-120})) || fail "the log was not stored within \${1:-120} s: see wherry status"
  sleep 0.2
done
fail "the log has a gap, because its buffer was full, or its data or destination has changed: see wherry status"
`;

export const feederCommand: readonly string[] = ["bash", "-c", feederScript, "feeder", archiveScript];

/**
 * Stores the log up to now, and prints the series. Without a buffer it does nothing. A further argument is the time
 * limit in seconds (default: 120).
 */
export const flushCommand: readonly string[] = ["bash", "-c", flushScript, "flush"];

export const removeBufferCommand: readonly string[] = ["bash", "-c", `${prelude}rm -rf wherry_wal`, "remove"];
