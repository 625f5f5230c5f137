/** Tells an invited user in their own words what they may not do. The server decides, with or without this. */

import { failureCodeOf } from "../../apps/model/api/failure_text.ts";
import { ownApps } from "../../apps/model/record/own_apps.ts";
import { isForbidden, StatusError } from "../../kinds/meta/status_error.ts";
import type { Cli, Session } from "../cli.ts";
import { jobSecretOf } from "../client/session.ts";
import { failureFactsOf, withFailure } from "../errors.ts";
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
  const isAboutNamespace = (namespace: string) => error.message.includes(`namespace "${namespace}"`);
  return inOwnWords(error, session ? await invitedApps(session) : [], command, isAboutNamespace);
}

/** Replaces the list of rights that a deploy lacks, if the user has no invitation to its namespace. */
export async function withOwnApps(error: unknown, cli: Cli, target: string): Promise<unknown> {
  if ((failureFactsOf(error).code ?? failureCodeOf(error)) !== "Forbidden") return error;
  const all = await invitedApps(cli.session());
  return all.some(({ namespace }) => namespace === target) ? error : inOwnWords(error, all, "deploy", () => false);
}

function inOwnWords(
  error: unknown,
  all: Awaited<ReturnType<typeof invitedApps>>,
  command: string,
  isAboutNamespace: (namespace: string) => boolean,
): unknown {
  const apps = all.filter(({ isGone }) => !isGone);
  if (all.length === 0) return error;
  if (apps.length === 0) return invitationEnded(all.map(({ app }) => app).join(" or "));
  const appsWith = (wanted: string) => apps.flatMap(({ role, app }) => (role === wanted ? app : []));
  const rights = [...new Set(apps.map(({ role }) => role))].map((role) => `${role} ${listOf(appsWith(role), "and")}`);
  const own = appsWith("deploy");
  const isOtherApp = !apps.some(({ namespace }) => isAboutNamespace(namespace));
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
