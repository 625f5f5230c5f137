import { resourcePath } from "../../../client/rest/api_connection.ts";
import { readList } from "../../../client/rest/object.ts";
import { networkPolicyKind } from "../../../kinds/networking/network_policy.ts";
import { roleBindingKind } from "../../../kinds/rbac/role_binding.ts";
import { fieldOf, listAt } from "../../../lib/record.ts";
import { accessLabel, limitsPolicyName } from "../../../wherry_api/access/names.ts";
import { endAccessPath } from "../../../wherry_api/access/routes.ts";
import { startedByAnnotation } from "../../../wherry_api/access/runs.ts";
import { noteOf } from "../../../wherry_api/deploy/note.ts";
import { type LockId, withLock } from "../../apply/workloads/lock.ts";
import type { CheckedPlan } from "../../check/dry_run.ts";
import type { DeployContext } from "../../model/api/context.ts";
import { isActive, isTopLevelWorkload, targetKey } from "../../model/objects/workloads.ts";
import { ownApps } from "../../model/record/own_apps.ts";
import { ignoreForbiddenOrNotFound, listRecords } from "../../model/record/store.ts";

const endedNote = noteOf`InvitationsEnded: the invitations to the app have ended`;

/** An invited user who removes an app keeps their rights while they hold this lock. */
export const removalLock = (namespace: string): LockId => ({ namespace, name: "wherry-removal" });

/**
 * Has the server end the invitations to `apps`, which would apply to the next apps of those names. That comes before
 * `remove`, so that they end even if the command is interrupted.
 */
export async function withoutInvitations<T>(
  context: DeployContext,
  body: { readonly namespace: string; readonly apps: readonly string[] },
  remove: () => Promise<T>,
): Promise<T> {
  const { api, report } = context;
  const { namespace, apps } = body;
  if (apps.length === 0) return remove();
  const isInvited = (await ownApps(api)).some((app) => app.namespace === namespace);
  return withLock(context, isInvited ? removalLock(namespace) : undefined, async () => {
    const result = await api.json({ method: "POST", path: endAccessPath, body }).catch(ignoreForbiddenOrNotFound);
    if (fieldOf(result, "ended")) await report(endedNote);
    for (const text of listAt(result, "notes")) await report({ type: "note", code: "AccessEnded", text: String(text) });
    return remove();
  });
}

/** Invited users' runs are not among them, because they end with the invitations. */
function workloadsLeftBy({ observed, plan }: CheckedPlan): string[] {
  const deleted = plan.steps.flatMap((step) => (step.type === "delete" ? targetKey(step.target) : []));
  return observed.objects
    .filter((one) => isTopLevelWorkload(one) && isActive(one) && !deleted.includes(targetKey(one)))
    .filter(({ object }) => object.metadata?.annotations?.[startedByAnnotation] === undefined)
    .map(({ kind, name }) => `${kind.kind.toLowerCase()}/${name}`);
}

/**
 * Ends the limits of a namespace whose last app is removed permanently, and the invitations that a server before 0.6.0
 * has left. Only an administrator can, because the limits also confine whatever an invited user leaves behind.
 */
export async function endAccess(
  { api, report }: DeployContext,
  namespace: string,
  removal: CheckedPlan,
): Promise<void> {
  const end = async () => {
    const bindings = await readList(api, roleBindingKind, namespace, { labelSelector: accessLabel });
    if ((await listRecords(api, namespace)).length > 0) return;
    for (const { metadata } of bindings)
      await api.json({ method: "DELETE", path: resourcePath(roleBindingKind, namespace, metadata.name) });
    if (bindings.length > 0) await report(endedNote);
    const path = resourcePath(networkPolicyKind, namespace, limitsPolicyName);
    const left = workloadsLeftBy(removal).join(" ");
    await api.json({ method: left === "" ? "DELETE" : "GET", path });
    if (left === "") return;
    const command = `wherry delete -n ${namespace} ${left} networkpolicy/${limitsPolicyName}`;
    const text = `the app's limits stay, because something else still runs under them. To end both, run: ${command}`;
    await report({ type: "note", code: "LimitsStay", text });
  };
  await end().catch(ignoreForbiddenOrNotFound);
}
