/** Tells an invited user in their own words what they may not do. The server decides, with or without this. */

import { ownApps } from "../../apps/model/record/own_apps.ts";
import { isForbidden, StatusError } from "../../kinds/meta/status_error.ts";
import type { Cli, Session } from "../cli.ts";
import { jobSecretOf } from "../client/session.ts";
import { withFailure } from "../errors.ts";
import { printable } from "../output/table.ts";

/** Empty for the owner, an `admin` and the users of kubeconfigs and service accounts. */
export const invitedApps = (session: Promise<Session>) =>
  session.then(
    ({ api, isInvited }) => (isInvited ? ownApps(api) : []),
    () => [],
  );

type AppRef = { readonly name: string; readonly namespace?: string | undefined };

const refusal = (message: string) => withFailure(new Error(printable(message)), { code: "Forbidden" });

const invitationEnded = (app: string) =>
  refusal(`you no longer have an invitation to ${app}. Ask an admin for a new one`);

/** Returns the user's roles for the app. Throws if their invitation has ended with its removal. */
export async function checkOwnRoles(cli: Cli, app: AppRef): Promise<string[]> {
  const invitations = (await invitedApps(cli.session())).filter((one) =>
    app.namespace === undefined ? one.app === app.name : one.namespace === app.namespace,
  );
  const roles = invitations.flatMap(({ role, isGone }) => (isGone ? [] : role));
  if (invitations.length > 0 && roles.length === 0) throw invitationEnded(app.name);
  return roles;
}

/** Stops a command before it has printed steps that it may not take. */
export async function requireRoleDeploy(cli: Cli, app: AppRef) {
  const roles = await checkOwnRoles(cli, app);
  if (roles.length > 0 && !roles.includes("deploy"))
    throw refusal(`you may only view ${app.name}. Ask an admin for the role deploy`);
}

/** Replaces a denial by RBAC, whose resources and namespaces mean nothing to such a user. */
export async function withOwnRole(error: unknown, session: Promise<Session> | undefined, command: string) {
  if (!(error instanceof StatusError && isForbidden(error) && / cannot \w+ (resource|path) /.test(error.message)))
    return error;
  const all = session ? await invitedApps(session) : [];
  const apps = all.filter(({ isGone }) => !isGone);
  if (all.length === 0) return error;
  if (apps.length === 0) return invitationEnded(all.map(({ app }) => app).join(" or "));
  const appsWith = (wanted: string) => apps.flatMap(({ role, app }) => (role === wanted ? app : []));
  const rights = [...new Set(apps.map(({ role }) => role))].map((role) => `${role} ${listOf(appsWith(role), "and")}`);
  const own = appsWith("deploy");
  const isOtherApp = !apps.some(({ namespace }) => error.message.includes(`namespace "${namespace}"`));
  const naming =
    own.length === 1
      ? `To deploy this directory as ${own[0]}, add --name ${own[0]}`
      : `If this directory is one of those apps, add --name APP, where APP is ${listOf(own, "or")}`;
  const nextStep = command === "deploy" && own.length > 0 && isOtherApp ? naming : "Ask an admin to do this";
  return refusal(`you may only ${rights.join(", and ")}. ${nextStep}`);
}

const listOf = (names: readonly string[], conjunction: string) =>
  names.length === 1 ? names.join("") : `${names.slice(0, -1).join(", ")} ${conjunction} ${names.at(-1)}`;

/** Only a job's values replace the app's. A coding agent is none, even with a job's secret. */
export const isCiJob = ({ env, flags }: Cli): boolean => !env.isCodingAgent && jobSecretOf(env, flags) !== undefined;
