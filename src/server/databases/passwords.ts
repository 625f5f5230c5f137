/** Brings a database's accounts in line with its app's history of passwords. See apps/model/passwords/DESIGN.md. */
import { readHistory, updateHistory, withPasswordInForce } from "../../apps/model/passwords/history.ts";
import type { RestClient } from "../../client/rest/api_connection.ts";
import type { OpenDatabase } from "../../data/databases/engine.ts";
import { tryLogins } from "../../data/databases/login.ts";
import { readLogins, setPassword } from "../../data/databases/passwords.ts";
import type { Random } from "../../env/random.ts";
import type { PasswordGoal } from "../../wherry_api/deploy/database_logins.ts";

interface Context {
  /** Has the caller's rights. */
  readonly api: RestClient;
  readonly random: Random;
  readonly signal: AbortSignal;
}

/** Returns the names of the accounts that it has changed. */
export async function applyPasswords(
  { api, random, signal }: Context,
  database: OpenDatabase,
  goal: PasswordGoal,
): Promise<string[]> {
  const { target, engineName: engine, address } = database;
  const exec = database.exec(signal);
  const app = { namespace: target.namespace, name: target.app };
  const logins = await readLogins(exec, engine);
  const changed: string[] = [];
  for (const { variable, accounts, passwords, pending } of await readHistory(api, app)) {
    const users = accounts.flatMap(({ service, user }) => (service === target.service ? user : []));
    const own = logins.findLast(({ user }) => users.includes(user))?.password;
    if (!own) continue;
    // Another account may have got a variable of its own since.
    const sharing = logins.flatMap(({ user, password }) => (users.includes(user) && password === own ? user : []));
    const outcomeOf = (password: string) =>
      tryLogins(
        exec,
        engine,
        address,
        sharing.map((user) => ({ user, password })),
      );
    const password = goal === "pending" ? pending : own;
    if (password === undefined) continue;
    if (goal === "variables") {
      if (own !== pending && own !== passwords.at(-1))
        await updateHistory(api, app, variable, (entry) => withPasswordInForce(entry, own));
      // In this order, a command that changes the accounts meanwhile is not undone.
      const outcome = await outcomeOf(own);
      if (outcome === "accepted") continue;
      const isChanging = pending !== undefined && own === passwords.at(-1);
      if (isChanging && outcome === "unknown") throw new Error("it does not answer at its pod's address");
      if (isChanging && (await outcomeOf(pending)) === "accepted") continue;
    }
    const earlier = [pending ?? [], passwords.toReversed()].flat().filter((one) => one !== password);
    changed.push(...(await setPassword(exec, engine, random, logins, { users: sharing, password, earlier })));
  }
  return changed;
}
