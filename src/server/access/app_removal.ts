/** Ends the invitations to apps that are being removed permanently. See cluster/access/DESIGN.md. */
import { z } from "zod";
import { authorize } from "../../api/authorization.ts";
import { jsonResponse, methodNotAllowed } from "../../api/http/respond.ts";
import { readJson } from "../../api/http/wherry/json_body.ts";
import { waitUntilUnlocked } from "../../apps/apply/workloads/lock.ts";
import { objectName } from "../../apps/compose/project/names.ts";
import { removalLock } from "../../apps/deploy/lifecycle/end_access.ts";
import { listRecords } from "../../apps/model/record/store.ts";
import type { Client } from "../../client/client.ts";
import type { RestClient } from "../../client/rest/api_connection.ts";
import { retryOnConflict } from "../../client/retry_on_conflict.ts";
import type { Grant } from "../../cluster/access/account.ts";
import { namespaceKind } from "../../kinds/core/namespace.ts";
import { describeEndedRun } from "../../wherry_api/access/routes.ts";
import { linkLocalDecision } from "../../wherry_api/networking/link_local.ts";
import type { Caller } from "../api/caller_routes.ts";
import type { AccessContext } from "./api_location.ts";
import { bindingNameOf, deleteBinding, findGoneGrants, markAsEnding } from "./bindings.ts";
import { endRuns } from "./end_runs.ts";

type Context = Pick<AccessContext, "api" | "clock" | "random">;

const Removal = z.object({ namespace: z.string().min(1), apps: z.array(z.string()).min(1).max(500) });

/** The caller's own invitation is only marked, because the removal still needs its rights. */
export async function serveEndAccess(context: Context, request: Request, caller: Caller): Promise<Response> {
  if (request.method !== "POST") throw methodNotAllowed();
  const { api } = context;
  const { identity } = caller;
  const { namespace, apps } = await readJson(request, Removal);
  authorize(api.core.authorizer, { identity, verb: "delete", group: "", resource: "secrets", namespace });
  const areLast = (await listRecords(caller.api, namespace)).every(({ id }) => apps.includes(id.name));
  const isGone = await findGoneGrants(api.admin);
  const ends = (grant: Grant) =>
    grant.namespace === namespace && (areLast || apps.includes(grant.app ?? "")) && !isGone(grant);
  const ending = (await api.accounts.list()).flatMap(({ id, grants }) =>
    grants.filter(ends).map((grant) => ({ id, grant })),
  );
  for (const { id, grant } of ending)
    await (id === identity.uid ? markAsEnding(api.admin, grant) : endGrant(context, id, grant));
  for (const app of apps) await closeLinkLocal(api.admin, namespace, app);
  return jsonResponse(200, { ended: ending.length, notes: await endRunsIn(context, namespace, ends) });
}

/** The app's exception would otherwise apply to the next app of that name. */
function closeLinkLocal(client: Client, name: string, app: string): Promise<void> {
  return retryOnConflict(async () => {
    const stored = await client.get(namespaceKind, { name });
    const annotations = linkLocalDecision(stored, objectName(app), false);
    if (Object.entries(annotations).every(([key, list]) => (stored.metadata.annotations?.[key] ?? null) === list))
      return;
    const patch = { metadata: { resourceVersion: stored.metadata.resourceVersion, annotations } };
    await client.patch(namespaceKind, { name }, "application/merge-patch+json", patch);
  });
}

/** Ends the invitation of a marked binding, as soon as its user's removal has finished or was interrupted. */
export async function endAfterRemoval(
  context: Context,
  client: RestClient,
  { namespace = "", name }: { readonly namespace?: string | undefined; readonly name: string },
  signal: AbortSignal,
): Promise<void> {
  await waitUntilUnlocked({ api: client, clock: context.clock, signal, report: () => {} }, removalLock(namespace));
  for (const { id, grants } of await context.api.accounts.list())
    for (const grant of grants) if (bindingNameOf(grant) === name) await endGrant(context, id, grant);
  await endRunsIn(context, namespace);
}

/** Goes by the grants that are left, so that a repeated removal ends what an interrupted one has missed. */
async function endRunsIn({ api }: Context, namespace: string, isEnding?: (grant: Grant) => boolean): Promise<string[]> {
  const isGone = await findGoneGrants(api.admin);
  const notes: string[] = [];
  for (const account of await api.accounts.list()) {
    if (!account.grants.some((grant) => grant.role === "deploy" && grant.namespace === namespace)) continue;
    const kept = account.grants.filter((grant) => !isGone(grant) && !isEnding?.(grant));
    for (const run of await endRuns(api.admin, account, kept, namespace))
      notes.push(describeEndedRun(account.name, run));
  }
  return notes;
}

/** With a new ID, the grant is still listed as removed, but its user loses a group, which ends their open watches. */
async function endGrant({ api, random }: Context, accountId: string, grant: Grant): Promise<void> {
  const ended = { ...grant, id: random.bytes(8).toHex() };
  await api.accounts.update(accountId, (account) => ({
    ...account,
    grants: account.grants.map((one) => (one.id === grant.id ? ended : one)),
  }));
  await deleteBinding(api.admin, grant);
}
