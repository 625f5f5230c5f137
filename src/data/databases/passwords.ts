/** Sets the passwords of a database's accounts. See apps/model/passwords/DESIGN.md. */
import { z } from "zod";
import { describeError } from "../../env/log.ts";
import type { Random } from "../../env/random.ts";
import { databaseCommand } from "../../wherry_api/deploy/database_clients.ts";
import type { Login } from "../../wherry_api/deploy/database_logins.ts";
import { type Exec, textOf } from "./container.ts";
import type { SqlEngine } from "./engine.ts";
import { literal } from "./mariadb_objects.ts";
import { isHashOf, md5Verifier, nativeHash, scramVerifier } from "./password_hashes.ts";
import { postgresIdentifier } from "./postgres.ts";

const printPostgresLogins = `printf '%s\\n' "$user" "$PGPASSWORD"`;
const printMariadbLogins = `printf '%s\\n' root "$(value MARIADB_ROOT_PASSWORD MYSQL_ROOT_PASSWORD)" \\
  "$own" "$(value MARIADB_PASSWORD MYSQL_PASSWORD)"`;

/** Returns the accounts in the container's variables, the administrator first. Its password may be empty. */
export async function readLogins(exec: Exec, engine: SqlEngine): Promise<Login[]> {
  const script = engine === "postgres" ? printPostgresLogins : printMariadbLogins;
  const lines = (await textOf(exec(databaseCommand(engine, undefined, script)))).split("\n");
  return [0, 2].flatMap((at) => (lines[at] ? { user: lines[at], password: lines[at + 1] ?? "" } : []));
}

// The first two lines of the input are the login, and the rest is SQL.
const readLogin = "IFS= read -r user && IFS= read -r password || exit";
const postgresScript = `${readLogin}
PGUSER=$user PGPASSWORD=$password PGCLIENTENCODING=UTF8 \\
  PGOPTIONS='-c search_path=pg_catalog -c default_transaction_read_only=off' \\
  exec psql -XqAtw -1 -v ON_ERROR_STOP=1 -d template1 -f -`;
const mariadbScript = `${readLogin}
MYSQL_PWD=$password exec "$client" -u"$user" -NB --raw --default-character-set=utf8mb4`;

const listPostgresAccounts = `SELECT json_build_object('user', rolname, 'host', '', 'hash', coalesce(rolpassword, ''))
  FROM pg_authid WHERE rolcanlogin;`;
const listMariadbAccounts = `SELECT JSON_OBJECT('user', CONVERT(user USING utf8mb4), 'host', CONVERT(host USING utf8mb4),
  'hash', IF(plugin = 'mysql_native_password', CONVERT(authentication_string USING utf8mb4), '')) FROM mysql.user;`;

const Account = z.object({ user: z.string(), host: z.string(), hash: z.string() });
type Account = z.infer<typeof Account>;

export interface PasswordChange {
  /** The accounts that get the password, on any host. */
  readonly users: readonly string[];
  readonly password: string;
  /** The variable's other passwords, newest first. Any account that has one gets the password too. */
  readonly earlier: readonly string[];
}

/** `logins` are those of `readLogins`. Returns the names of the changed accounts. It can be repeated. */
export async function setPassword(
  exec: Exec,
  engine: SqlEngine,
  random: Random,
  logins: readonly Login[],
  change: PasswordChange,
): Promise<string[]> {
  const { users, password, earlier } = change;
  const command = databaseCommand(engine, undefined, engine === "postgres" ? postgresScript : mariadbScript);
  const run = (login: Login, sql: string) =>
    textOf(exec(command, [Buffer.from(`${login.user}\n${login.password}\n${sql}\n`)])).catch((error: unknown) => {
      // MySQL's client quotes a statement that has failed.
      throw new Error(describeError(error).replaceAll(literal(password), "'***'"));
    });
  const login = await findLogin(logins, change, (one) => run(one, "SELECT 1;"));
  if (login.user !== logins[0]?.user) {
    if (users.some((user) => user !== login.user)) throw new Error("root accepts none of its passwords");
    await run(login, await statementFor(engine, random, undefined, password));
    return [login.user];
  }
  const listed = await run(login, engine === "postgres" ? listPostgresAccounts : listMariadbAccounts);
  const accounts = (listed.match(/^\{.*/gm) ?? []).map((line) => Account.parse(JSON.parse(line)));
  const missing = users.find((user) => !accounts.some((one) => one.user === user));
  if (missing !== undefined) throw new Error(`the database has no account ${missing}`);
  // An account with a variable of its own keeps its password, also if both variables had the same value.
  const named = new Set([...users, ...logins.map(({ user }) => user)]);
  const others: Account[] = [];
  for (const account of accounts)
    if (!named.has(account.user) && (await hasAny(account, earlier))) others.push(account);
  // MariaDB has no transaction for this. The named accounts come last, because their login shows that all is done.
  const changed = [...others, ...accounts.filter(({ user }) => users.includes(user))];
  const statements = await Promise.all(changed.map((account) => statementFor(engine, random, account, password)));
  await run(login, statements.join("\n"));
  return [...new Set(changed.map(({ user }) => user))];
}

/** Prefers the administrator. Older data has an earlier password. */
async function findLogin(
  logins: readonly Login[],
  { password, earlier }: PasswordChange,
  attempt: (login: Login) => Promise<unknown>,
): Promise<Login> {
  let failure: unknown;
  for (const { user, password: own } of logins)
    for (const candidate of new Set([own, password, ...earlier]))
      try {
        await attempt({ user, password: candidate });
        return { user, password: candidate };
      } catch (error) {
        failure = error;
      }
  throw new Error(`no known password logs in: ${describeError(failure)}`);
}

async function hasAny({ user, hash }: Account, passwords: readonly string[]): Promise<boolean> {
  for (const password of passwords) if (await isHashOf(hash, password, user)) return true;
  return false;
}

/** Without an account, MariaDB and MySQL change the session's own. */
async function statementFor(engine: SqlEngine, random: Random, account: Account | undefined, password: string) {
  const { user = "", host = "", hash = "" } = account ?? {};
  if (engine === "postgres") {
    // An account with an MD5 hash may have a client that knows nothing else.
    const verifier = hash.startsWith("md5")
      ? md5Verifier(password, user)
      : await scramVerifier(password, random.bytes(16));
    return `ALTER ROLE ${postgresIdentifier(user)} PASSWORD '${verifier}';`;
  }
  const name = account && `${literal(user)}@${literal(host)}`;
  if (engine === "mysql") return `ALTER USER ${name ?? "USER()"} IDENTIFIED BY ${literal(password)};`;
  return `SET PASSWORD ${name ? `FOR ${name} ` : ""}= '${nativeHash(password)}';`;
}
