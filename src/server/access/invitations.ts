/** Invites a person or a job. See cluster/access/DESIGN.md for the order of the writes. */
import type { DeploymentRecord } from "../../apps/model/record/record.ts";
import { listRecords } from "../../apps/model/record/store.ts";
import { markFormatInUse } from "../../client/stored_formats.ts";
import { type Account, type Grant, keyOfName, sha256Of, summaryOf } from "../../cluster/access/account.ts";
import { type ApiLocation, linkOfCode, newCode, tokenOfCode } from "../../cluster/access/codes.ts";
import { badRequest, ignoreNotFound, StatusError } from "../../kinds/meta/status_error.ts";
import { networkPolicyKind } from "../../kinds/networking/network_policy.ts";
import { isPrivateIpv4 } from "../../lib/ipv4.ts";
import { isConnectionAccess, type Limits, limitsOf, limitsPolicy } from "../../wherry_api/access/limits.ts";
import { limitsPolicyName, ownerUserName } from "../../wherry_api/access/names.ts";
import {
  allowCommandReason,
  changesRoleReason,
  closesReason,
  describeEndedCommands,
  describeEndedRun,
  type Invitation,
  type InviteRequest,
  needsForceReason,
} from "../../wherry_api/access/routes.ts";
import type { Caller } from "../api/caller_routes.ts";
import { type AccessContext, locateApi } from "./api_location.ts";
import { findInvitedApp, listObjects, neighboursOf, ownFilesAccessOf, presentAccessOf } from "./app_survey.ts";
import { createBinding, deleteBinding, findGoneGrants, listBindings } from "./bindings.ts";
import { findClosings } from "./closings.ts";
import { endCommands, mayRunCommands } from "./end_commands.ts";
import { endRuns } from "./end_runs.ts";
import { describeRoleChanges } from "./role_changes.ts";

const linkLifetimeSeconds = 3 * 86_400;
const deviceLinkLifetimeMs = 15 * 60_000;

export async function invite(
  context: AccessContext,
  caller: Caller,
  invitation: InviteRequest,
  request: Request,
): Promise<Invitation> {
  const { api, clock, random, log } = context;
  const { role, ci: isJob = false, ttlSeconds = isJob ? undefined : linkLifetimeSeconds } = invitation;
  const existing = await api.accounts.byName(invitation.name);
  const name = existing?.name ?? invitation.name;
  checkInvitation(invitation, existing);
  const records = role === "admin" ? [] : await listRecords(caller.api);
  const apps = new Set<DeploymentRecord>();
  for (const app of invitation.apps ?? [])
    apps.add(await findInvitedApp(caller.api, records, app, invitation.namespace));
  const scopes = role === "admin" ? [{}] : [...apps].map(({ id }) => ({ app: id.name, namespace: id.namespace }));
  const grants = scopes.map((scope): Grant => {
    const fresh = { id: random.bytes(8).toHex(), role, ...scope };
    return existing?.grants.find((one) => one.role === role && isSameScope(one, fresh)) ?? fresh;
  });

  const surveys = [];
  for (const [namespace, invited] of Map.groupBy(apps, ({ id }) => id.namespace)) {
    const all = records.filter(({ id }) => id.namespace === namespace);
    surveys.push(await surveyNamespace(context, { ...invitation, name }, { namespace, invited, all }));
  }
  const givenAway = [
    ...surveys.flatMap((survey) => survey.givenAway),
    ...(existing || role === "admin" ? [] : await rightsOfNamesake(context, name)),
  ];
  const isGone = await findGoneGrants(api.admin);
  const closings = surveys.flatMap((survey) => survey.closings);
  const presentGrants = existing?.grants.filter((grant) => !isGone(grant));
  const roleChanges = presentGrants === undefined ? [] : describeRoleChanges(name, presentGrants, grants);
  const causes = [
    ...roleChanges.map((message) => ({ reason: changesRoleReason, message })),
    ...(grants.some(isGone) ? givenAway : []).map((message) => ({ message })),
    ...closings.map(({ evidence }) => ({ reason: closesReason, message: evidence })),
  ];
  if (causes.length > 0 && !invitation.force) {
    const commands = [...new Set(closings.flatMap(({ command }) => command ?? []))];
    throw new StatusError(
      409,
      needsForceReason,
      `${name} was not invited. ${causes.map((one) => one.message).join(". ")}`,
      {
        causes: [...causes, ...commands.map((message) => ({ reason: allowCommandReason, message }))],
      },
    );
  }
  const location = await locateApi(context, request, invitation.address);

  for (const { limits, resourceVersion } of role === "deploy" ? surveys : [])
    await saveLimits(context, limits, resourceVersion);
  for (const grant of grants) await createBinding(api.admin, name, grant);
  const id = existing?.id ?? keyOfName(name) + random.bytes(16).toHex();
  const code = newCode(random, id, location);
  const nowMs = clock.now();
  const createdAt = new Date(nowMs).toISOString();
  const expiresAt = new Date(nowMs + (ttlSeconds ?? 0) * 1000).toISOString();
  const expiry = ttlSeconds === undefined ? {} : { expiresAt };
  // A role for one app replaces `admin`, and `admin` replaces all.
  const isReplaced = (old: Grant) =>
    role === "admin" || old.role === "admin" || grants.some((grant) => isSameScope(grant, old));
  for (const old of existing?.grants ?? [])
    if (isReplaced(old) && !grants.includes(old)) await deleteBinding(api.admin, old);
  const keptGrants = [...(existing?.grants ?? []).filter((old) => !isReplaced(old)), ...grants];
  const isDemoted = existing?.grants.some((old) => mayRunCommands(old) && !keptGrants.includes(old));
  const endedWork = existing && isDemoted && role !== "admin" ? await endWork(context, existing, keptGrants) : [];
  const account = await api.accounts.save(name, (current) => {
    if (current?.id !== existing?.id)
      throw new StatusError(409, "Changed", `${name} was invited or revoked at the same time. Try again`, {});
    const base: Account = current ?? {
      version: 1,
      id,
      name,
      isJob,
      invitedBy: caller.identity.name,
      createdAt,
      grants: [],
      links: [],
      tokens: [],
      passkeys: [],
    };
    const credential = isJob
      ? {
          tokens: [...base.tokens, { sha256: sha256Of(tokenOfCode(code)), kind: "job" as const, createdAt, ...expiry }],
        }
      : { links: [...base.links.filter(({ used }) => used), { sha256: sha256Of(code), createdAt, expiresAt }] };
    return { ...base, ...credential, grants: [...base.grants.filter((old) => !isReplaced(old)), ...grants] };
  });
  log.info("access was given", { user: name, role, apps: invitation.apps?.join(), by: caller.identity.name });
  const notes = [
    ...givenAway,
    ...surveys.flatMap((survey) => survey.notes),
    ...new Set(closings.map(({ outcome }) => outcome)),
    ...(existing && isJob
      ? [`the earlier secrets of ${name} still work. To list them, run: wherry access list ${name}`]
      : []),
    ...endedWork,
    ...addressNotes(location),
  ];
  const credential = isJob ? { secret: tokenOfCode(code) } : { link: linkOfCode(location.consoleHost, code) };
  return { account: summaryOf(account, nowMs), ...credential, ...expiry, notes };
}

/** Ends the runs and the commands that `keptGrants` do not allow, and returns notes about them. */
async function endWork(context: AccessContext, account: Account, keptGrants: readonly Grant[]): Promise<string[]> {
  const runs = await endRuns(context.api.admin, account, keptGrants);
  const keptNamespaces = keptGrants.filter(mayRunCommands).flatMap(({ namespace }) => namespace ?? []);
  const commands = await endCommands(context, { accountId: account.id, keptNamespaces });
  return [...runs.map((run) => describeEndedRun(account.name, run)), ...describeEndedCommands(account.name, commands)];
}

/** A link for another device of a person who is signed in. */
export async function linkForDevice(context: AccessContext, { id }: Account, request: Request): Promise<Invitation> {
  const { api, clock, random } = context;
  const location = await locateApi(context, request);
  const code = newCode(random, id, location);
  const createdAt = new Date(clock.now()).toISOString();
  const expiresAt = new Date(clock.now() + deviceLinkLifetimeMs).toISOString();
  const account = await api.accounts.update(id, (current) => ({
    ...current,
    links: [...current.links, { sha256: sha256Of(code), createdAt, expiresAt }],
  }));
  return {
    account: summaryOf(account, clock.now()),
    link: linkOfCode(location.consoleHost, code),
    expiresAt,
    notes: [],
  };
}

const isSameScope = (a: Grant, b: Grant) => a.app === b.app && a.namespace === b.namespace;

function checkInvitation({ name, role, apps = [], ci = false }: InviteRequest, existing: Account | undefined): void {
  if (name.toLowerCase() === ownerUserName) throw badRequest(`${name} is the owner's user. Choose another name`);
  if (existing?.isOwner)
    throw badRequest(`${existing.name} is a computer that "wherry connect" has logged in. Choose another name`);
  if (role === "admin" && apps.length > 0)
    throw badRequest("the role admin covers every app and the servers. For one app, choose view or deploy");
  if (role !== "admin" && apps.length === 0) throw badRequest(`the role ${role} needs an app`);
  if (existing !== undefined && existing.isJob !== ci)
    throw badRequest(`${existing.name} is a ${existing.isJob ? "job" : "person"} already. Choose another name`);
}

interface AppsInNamespace {
  readonly namespace: string;
  readonly invited: readonly DeploymentRecord[];
  readonly all: readonly DeploymentRecord[];
}

async function surveyNamespace(
  context: AccessContext,
  { name, role }: InviteRequest,
  { namespace, invited, all }: AppsInNamespace,
) {
  const app = invited.map(({ id }) => id.name).join(" and ");
  const { admin } = context.api;
  const live = await listObjects(admin, namespace);
  const objects = live.map(({ object }) => object);
  const policy = await admin.get(networkPolicyKind, { namespace, name: limitsPolicyName }).catch(ignoreNotFound);
  const apps = [...new Set([...invited, ...all].map(({ id }) => id.name))];
  const { isPending, ...stored } = { ...limitsOf(namespace, policy), apps, clusterCidr: context.config.clusterCidr };
  const startsLimits = role === "deploy" && (policy === undefined || isPending === true);
  const { reach, ports } = await presentAccessOf(admin, stored, objects);
  const ownFiles = ownFilesAccessOf(invited, stored);
  const beyond = [
    ...new Set([...reach, ...stored.allowed.filter((one) => !/^(the server's port|node ports) /.test(one))]),
  ].filter((one) => !ownFiles.includes(one));
  const neighbours = neighboursOf(invited, all, objects);
  // Whatever is deployed without a namespace lands there later.
  const shared = namespace === "default" ? [...neighbours, "whatever else is put there"] : neighbours;
  const ability = role === "deploy" ? "change them, and read their variables and data" : "read their logs";
  const onlyReads = beyond.every((one) => one.startsWith("read access") || isConnectionAccess(one));
  const risk = onlyReads ? "" : ", which can be enough to take over the server or other apps";
  const isSharing = shared.length > 0;
  const limits = { ...stored, ownFiles, allowed: [...stored.allowed, ...reach, ...ports] };
  const hasToo = role === "deploy" && beyond.length > 0 && `${app} has ${beyond.join(", ")}. ${name} gets that too`;
  // An admin has allowed each connection for everyone who may deploy the app.
  const isAgreed = beyond.every(isConnectionAccess);
  return {
    limits,
    closings: startsLimits ? await findClosings(context, limits, live) : [],
    resourceVersion: policy?.metadata.resourceVersion,
    givenAway: [
      isSharing && `${app} shares the namespace ${namespace} with ${shared.join(", ")}, so ${name} can ${ability}`,
      !isAgreed && hasToo && hasToo + risk,
    ].filter((sentence) => sentence !== false),
    notes: [
      startsLimits &&
        `from now on, ${app} reaches other apps only over HTTP and HTTPS at their domains, makes no IPv6 connections, and gets no new access to the server`,
      isAgreed && hasToo,
    ].filter((sentence) => sentence !== false),
  };
}

async function saveLimits({ api: { admin } }: AccessContext, limits: Limits, resourceVersion: string | undefined) {
  await markFormatInUse(admin, "app-limits");
  const policy = limitsPolicy(limits);
  if (resourceVersion === undefined) await admin.create(networkPolicyKind, policy);
  else await admin.update(networkPolicyKind, { ...policy, metadata: { ...policy.metadata, resourceVersion } });
}

/** The account's user has its plain name, so it gets what a binding gives to that name. */
async function rightsOfNamesake({ api }: AccessContext, name: string): Promise<string[]> {
  const roles = (await listBindings(api.admin))
    .filter(({ subjects }) => subjects?.some((subject) => subject.kind === "User" && subject.name === name))
    .map(({ roleRef, metadata }) => `${roleRef.name} in ${metadata.namespace ?? "the whole cluster"}`);
  return roles.length === 0
    ? []
    : [`${name} also gets the roles of an existing user of that name: ${roles.join(", ")}`];
}

function addressNotes({ addresses }: ApiLocation): string[] {
  const isPrivate = (address: string) => isPrivateIpv4(address.replace(/:\d+$/, ""));
  if (!addresses.every(isPrivate)) return [];
  return [`${addresses[0]} is a private address. For use from another network, invite again with --address HOST`];
}
