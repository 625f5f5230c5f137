/** Finds an app's running databases, and runs their programs with the credentials in the container's variables. */
import type { Pod } from "../../kinds/core/pod.ts";
import type { Observed } from "../../kinds/kind.ts";
import { oneOffLabel } from "./compose_label.ts";
import { type Engine, engineOf } from "./databases.ts";

export const engineTitles = { postgres: "PostgreSQL", mariadb: "MariaDB", redis: "Redis" } as const;

export interface RunningDatabase {
  /** Also the name of its container. */
  readonly service: string;
  readonly engine: Engine;
  readonly pod: Observed<Pod>;
}

/** Returns one entry for each service, from the pods of one app. */
export function runningDatabases(pods: readonly Observed<Pod>[]): RunningDatabase[] {
  const isOfService = ({ metadata }: Observed<Pod>) =>
    metadata.deletionTimestamp === undefined &&
    metadata.labels?.[oneOffLabel] === undefined &&
    !metadata.ownerReferences?.some(({ kind }) => kind === "Job");
  const found = pods.filter(isOfService).flatMap((pod) => {
    const statuses = [...(pod.status.initContainerStatuses ?? []), ...(pod.status.containerStatuses ?? [])];
    return [...(pod.spec.initContainers ?? []), ...pod.spec.containers].flatMap(({ name: service, image = "" }) => {
      const engine = engineOf(image);
      const isRunning = statuses.some(({ name, state }) => name === service && state?.running !== undefined);
      return engine !== undefined && isRunning ? [{ service, engine, pod }] : [];
    });
  });
  return [...new Map(found.map((one) => [one.service, one])).values()];
}

/** `value` prints the first of the named variables that is set, itself or by its _FILE form. */
const prelude = `value() {
  for name; do
    eval "text=\\$$name file=\\$\${name}_FILE"
    if [ -n "$text" ]; then printf %s "$text"; return; elif [ -n "$file" ]; then cat "$file"; return; fi
  done
}
database=$1; shift`;

const logins: Readonly<Record<Engine, string>> = {
  // The lock file has the port and the socket's directory, wherever they were configured.
  postgres: `user=$(value POSTGRES_USER); user=\${user:-postgres}; own=$(value POSTGRES_DB)
PGPASSWORD=$(value POSTGRES_PASSWORD)
export PGUSER="$user" PGPASSWORD PGDATABASE="\${database:-\${own:-$user}}"
lock=$PGDATA/postmaster.pid
[ ! -r "$lock" ] || { PGPORT=$(sed -n 4p "$lock"); PGHOST=$(sed -n 5p "$lock"); export PGPORT PGHOST; }`,
  // A random root password is not stored, so the app's user stands in. The hosts can be from an app's shared env_file.
  mariadb: `unset MYSQL_HOST MARIADB_HOST
client=$(command -v mariadb || echo mysql); database=\${database:-$(value MARIADB_DATABASE MYSQL_DATABASE)}
user=root; export MYSQL_PWD="$(value MARIADB_ROOT_PASSWORD MYSQL_ROOT_PASSWORD)"
own=$(value MARIADB_USER MYSQL_USER)
if [ -n "$own" ] && ! "$client" -uroot -e 'DO 0' >/dev/null 2>&1; then
  user=$own; MYSQL_PWD=$(value MARIADB_PASSWORD MYSQL_PASSWORD)
fi`,
  redis: `password=$(value REDISCLI_AUTH REDIS_PASSWORD); [ -z "$password" ] || export REDISCLI_AUTH="$password"`,
};

/** The command that runs the shell script with `args`. `database` is undefined for the service's own. */
export const databaseCommand = (engine: Engine, database: string | undefined, script: string, ...args: string[]) => [
  ...["sh", "-c", `${prelude}\n${logins[engine]}\n${script}`],
  ...["sh", database ?? "", ...args],
];

export const shellScripts: Readonly<Record<Engine, string>> = {
  postgres: 'exec psql "$@"',
  mariadb: `exec "$client" -u"$user" --default-character-set=utf8mb4 \${database:+"--database=$database"} "$@"`,
  // The first argument is the password in the server's command, which can be $(VARIABLE), or is empty.
  redis: `case $1 in "") ;; '$('*')') name=\${1#??}; export REDISCLI_AUTH="$(printenv "\${name%?}")" ;; *) export REDISCLI_AUTH="$1" ;; esac
shift; exec redis-cli \${database:+-n "$database"} "$@"`,
};
