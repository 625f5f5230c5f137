/** Tries passwords as an app would use them. They pass through standard input, and are in no argument list. */
import { databaseCommand } from "../../wherry_api/deploy/database_clients.ts";
import { type Login, LoginOutcome } from "../../wherry_api/deploy/database_logins.ts";
import { type Exec, textOf } from "./container.ts";
import type { SqlEngine } from "./engine.ts";

const readLogin = "IFS= read -r user && IFS= read -r password || exit";

/** The official image trusts its socket and loopback, so they say nothing about a password. */
const postgresScript = `${readLogin}
if error=$(PGHOST=$1 PGUSER=$user PGPASSWORD=$password PGCONNECT_TIMEOUT=4 psql -Xqw -c '' 2>&1); then echo accepted
else case $error in *'password authentication failed'*) echo refused ;; *) echo unknown ;; esac; fi`;

/** Root may exist only for the socket. A login there counts if the socket refuses a wrong password. */
const mariadbScript = `${readLogin}
try() { word=$1; shift; MYSQL_PWD=$word "$client" -u"$user" --connect-timeout=4 "$@" -e 'DO 0' 2>&1; }
port=$(MYSQL_PWD=$password "$client" -u"$user" -NB -e 'SELECT @@port' 2>/dev/null)
if error=$(try "$password" --protocol=tcp -h"$1" \${port:+-P"$port"}); then echo accepted
elif [ "$user" = root ] && [ -n "$port" ] && ! try "not $password" >/dev/null; then echo accepted
else case $error in *'ERROR 1045'*) echo refused ;; *) echo unknown ;; esac; fi`;

/** `address` is the pod's own. Returns the first outcome that is not "accepted", if there is one. */
export async function tryLogins(
  exec: Exec,
  engine: SqlEngine,
  address: string | undefined,
  logins: readonly Login[],
): Promise<LoginOutcome> {
  if (!address) return "unknown";
  const command = databaseCommand(engine, undefined, engine === "postgres" ? postgresScript : mariadbScript, address);
  for (const { user, password } of logins) {
    const answer = await textOf(exec(command, [Buffer.from(`${user}\n${password}\n`)]));
    const outcome = LoginOutcome.safeParse(answer.trim()).data ?? "unknown";
    if (outcome !== "accepted") return outcome;
  }
  return "accepted";
}
