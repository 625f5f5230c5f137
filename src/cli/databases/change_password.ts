/** Changes a password in the database and in the app. See apps/model/passwords/DESIGN.md. */

import { readHistory, updateHistory, withPasswordInForce } from "../../apps/model/passwords/history.ts";
import { readMarks } from "../../apps/model/record/marks.ts";
import { namespaceToName, wherryCommand } from "../../health/diagnosis/command_text.ts";
import { databaseRequest } from "../../wherry_api/deploy/database_api.ts";
import { ChangedAccounts, type PasswordGoal } from "../../wherry_api/deploy/database_logins.ts";
import type { Selection } from "../apps/selection.ts";
import type { Cli } from "../cli.ts";
import type { DeployRequest } from "../deploy/settings.ts";
import { changeVariables, listVariables, readSource } from "../deploy/variables.ts";
import { failureFactsOf } from "../errors.ts";
import { printable } from "../output/table.ts";
import { callSourceApi } from "../sources/source_api.ts";
import type { PasswordPlan } from "./check_password.ts";
import { rethrowPlainly } from "./select.ts";

type Options = Pick<DeployRequest, "allow" | "timeoutMs" | "waitsForVerdict">;

/**
 * An app that answers with errors may have its own copy of the password, which no deploy reaches. Only the old password
 * brings it back, and the rollback of a release keeps the new one.
 */
export async function changePasswordOrUndo(
  cli: Cli,
  app: Selection,
  plan: PasswordPlan,
  password: string,
  options: Options,
): Promise<void> {
  try {
    await changePassword(cli, app, plan, password, options);
  } catch (error) {
    if (!answersWithErrors(error)) throw error;
    const history = await readHistory((await cli.session()).api, app.id);
    const old = history
      .find(({ variable }) => variable === plan.variable)
      ?.passwords.findLast((one) => one !== password);
    if (old === undefined) throw error;
    await cli.warn("The app answers with errors since the password has changed, so it gets the old password back.");
    await changePassword(cli, app, { ...plan, current: password }, old, options);
    throw new Error(
      `the password was changed back, because ${app.id.name} answered with errors. It may keep a copy of the password in a volume or in its image, such as in wp-config.php. Let it read ${plan.variable} there, and try again`,
    );
  }
}

const answersWithErrors = (error: unknown) => failureFactsOf(error).code === "WorseAnswer";

async function changePassword(
  cli: Cli,
  app: Selection,
  { variable, accounts, keys, prefixes = [], current }: PasswordPlan,
  password: string,
  options: Options,
): Promise<void> {
  const { api } = await cli.session();
  const { id } = app;
  const services = [...new Set(accounts.map(({ service }) => service))];
  const setAccounts = async (service: string, goal: PasswordGoal) => {
    const request = databaseRequest("password", { namespace: id.namespace, app: id.name, service }, { goal });
    return ChangedAccounts.parse(await api.json(request).catch(rethrowPlainly)).users;
  };
  const putInForce = (value: string) => updateHistory(api, id, variable, (entry) => withPasswordInForce(entry, value));
  const again = wherryCommand(["db", "password", `${id.name}/${services[0]}`], namespaceToName(id));
  const unfinished = `the change of the password has not finished, so the app may be unable to log in. To finish it, run: ${again}`;

  /** Ends with one password everywhere, if that is possible without another deploy. */
  const settleAfterFailure = async (error: unknown) => {
    const running = await listVariables(cli, { ...app, service: undefined }, true);
    const isDeployed = running.some(({ value, services }) => services.length > 0 && value?.includes(password));
    const source = await readSource(cli, app);
    const variables = { [variable]: isDeployed ? password : current };
    if (source !== undefined)
      await callSourceApi(cli, "PATCH", [source.name], { variables, keepUser: true, sync: false });
    if (isDeployed && answersWithErrors(error)) return;
    if (isDeployed)
      return cli.warn(printable(`The database keeps the new password. To deploy it again, run: ${again}`));
    await putInForce(current);
    for (const service of services) await setAccounts(service, "variables");
    await cli.warn("The database and the app keep the old password.");
  };

  await updateHistory(api, id, variable, (entry) => ({
    // An interrupted deploy may have saved the pending password as the release's.
    ...(entry.pending === password ? entry : withPasswordInForce(entry, current)),
    accounts,
    keys: [...new Set([...entry.keys, ...keys])],
    prefixes: [...new Set([...(entry.prefixes ?? []), ...prefixes])],
    pending: password,
  }));
  const stopListening = cli.env.onInterrupt?.(() => [unfinished]);
  try {
    for (const service of services) {
      const users = await setAccounts(service, "pending");
      await cli.warn(printable(`Changed the password of ${users.join(", ")} in ${service}`));
    }
    // The app could not log in for as long as a rehearsal takes.
    const policy = (await readMarks(api, id)).rehearses ? { skipRehearsal: true } : undefined;
    await changeVariables(cli, app, { [variable]: password }, { ...options, policy });
    await putInForce(password);
  } catch (error) {
    await settleAfterFailure(error).catch(() => cli.warn(printable(`warning: ${unfinished}`)));
    throw error;
  } finally {
    stopListening?.();
  }
}
