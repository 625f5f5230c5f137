/** Finds an app's running databases, and runs their programs with the credentials in the container's variables. */

import type { Pod } from "../../kinds/core/pod.ts";
import type { Observed } from "../../kinds/kind.ts";
import type { Engine } from "./database_table.ts";
import { describeLive } from "./service_description.ts";

export interface RunningDatabase {
  /** Also the name of its container. */
  readonly service: string;
  readonly engine: Engine;
  /** False for a container that only uses the engine's image, or starts the server from a script. */
  readonly isServer: boolean;
  readonly pod: Observed<Pod>;
}

/** Returns one entry for each service, from the pods of one app. */
export function runningDatabases(pods: readonly Observed<Pod>[]): RunningDatabase[] {
  const found = pods.flatMap((pod) => {
    const statuses = [...(pod.status.initContainerStatuses ?? []), ...(pod.status.containerStatuses ?? [])];
    return [...(pod.spec.initContainers ?? []), ...pod.spec.containers].flatMap((container) => {
      const service = container.name;
      const { engine, isServer = false, isOneShot } = describeLive(pod, container);
      const isRunning = statuses.some(({ name, state }) => name === service && state?.running !== undefined);
      const isService = !isOneShot && pod.metadata.deletionTimestamp === undefined;
      return engine !== undefined && isRunning && isService ? [{ service, engine, isServer, pod }] : [];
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

// A random root password is not stored, so the app's user stands in. The hosts can be from an app's shared env_file.
const mysqlLogin = `unset MYSQL_HOST MARIADB_HOST
client=$(command -v mariadb || echo mysql); database=\${database:-$(value MARIADB_DATABASE MYSQL_DATABASE)}
user=root; export MYSQL_PWD="$(value MARIADB_ROOT_PASSWORD MYSQL_ROOT_PASSWORD)"
own=$(value MARIADB_USER MYSQL_USER)
if [ -n "$own" ] && ! "$client" -uroot -e 'DO 0' >/dev/null 2>&1; then
  user=$own; MYSQL_PWD=$(value MARIADB_PASSWORD MYSQL_PASSWORD)
fi`;

const logins: Readonly<Record<Engine, string>> = {
  // The lock file has the port and the socket's directory, wherever they were configured.
  postgres: `user=$(value POSTGRES_USER); user=\${user:-postgres}; own=$(value POSTGRES_DB)
PGPASSWORD=$(value POSTGRES_PASSWORD)
export PGUSER="$user" PGPASSWORD PGDATABASE="\${database:-\${own:-$user}}"
lock=$PGDATA/postmaster.pid
[ ! -r "$lock" ] || { PGPORT=$(sed -n 4p "$lock"); PGHOST=$(sed -n 5p "$lock"); export PGPORT PGHOST; }`,
  mariadb: mysqlLogin,
  mysql: mysqlLogin,
  redis: `password=$(value REDISCLI_AUTH VALKEYCLI_AUTH REDIS_PASSWORD VALKEY_PASSWORD); [ -z "$password" ] || export REDISCLI_AUTH="$password"`,
};

/** The command that runs the shell script with `args`. `database` is undefined for the service's own. */
export const databaseCommand = (engine: Engine, database: string | undefined, script: string, ...args: string[]) => [
  ...["sh", "-c", `${prelude}\n${logins[engine]}\n${script}`],
  ...["sh", database ?? "", ...args],
];

const mysqlShell = `exec "$client" -u"$user" --default-character-set=utf8mb4 \${database:+"--database=$database"} "$@"`;

export const shellScripts: Readonly<Record<Engine, string>> = {
  postgres: 'exec psql "$@"',
  mariadb: mysqlShell,
  mysql: mysqlShell,
  // The first argument is the password in the server's command, which can be $(VARIABLE), or is empty.
  redis: `case $1 in "") ;; '$('*')') name=\${1#??}; export REDISCLI_AUTH="$(printenv "\${name%?}")" ;; *) export REDISCLI_AUTH="$1" ;; esac
shift; exec "$(command -v redis-cli || echo valkey-cli)" \${database:+-n "$database"} "$@"`,
};

/** The command that opens the database's own client. */
export function clientCommand(
  { pod, service, engine }: Omit<RunningDatabase, "isServer">,
  database?: string,
  ...args: string[]
): string[] {
  const password = engine === "redis" ? [requiredPassword(pod, service)] : [];
  return databaseCommand(engine, database, shellScripts[engine], ...password, ...args);
}

function requiredPassword(pod: Observed<Pod>, service: string): string {
  const { command = [], args = [] } = pod.spec.containers.find(({ name }) => name === service) ?? {};
  const words = [...command, ...args];
  return words.find((_, at) => words[at - 1] === "--requirepass")?.replaceAll("$$", "$") ?? "";
}
