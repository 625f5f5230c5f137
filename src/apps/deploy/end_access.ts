import { resourcePath } from "../../client/rest/api_connection.ts";
import { readList } from "../../client/rest/object.ts";
import { networkPolicyKind } from "../../kinds/networking/network_policy.ts";
import { roleBindingKind } from "../../kinds/rbac/role_binding.ts";
import { fieldOf, listAt } from "../../lib/record.ts";
import { accessLabel, limitsPolicyName } from "../../wherry_api/access/names.ts";
import { endAccessPath } from "../../wherry_api/access/routes.ts";
import type { DeployContext } from "./context.ts";
import { type LockId, withLock } from "./execute/lock.ts";
import { ownApps } from "./record/own_apps.ts";
import { ignoreForbiddenOrNotFound, listRecords } from "./record/store.ts";

const endedNote = { type: "note", text: "the invitations to the app have ended" } as const;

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
    for (const text of listAt(result, "notes")) await report({ type: "note", text: String(text) });
    return remove();
  });
}

/**
 * Ends the limits of a namespace whose last app is removed permanently, and the invitations that a server of an earlier
 * release has left. Only an administrator can, because the limits also confine whatever an invited user leaves behind.
 */
export async function endAccess({ api, report }: DeployContext, namespace: string): Promise<void> {
  const end = async () => {
    const bindings = await readList(api, roleBindingKind, namespace, { labelSelector: accessLabel });
    if ((await listRecords(api, namespace)).length > 0) return;
    for (const { metadata } of bindings)
      await api.json({ method: "DELETE", path: resourcePath(roleBindingKind, namespace, metadata.name) });
    if (bindings.length > 0) await report(endedNote);
    await api.json({ method: "DELETE", path: resourcePath(networkPolicyKind, namespace, limitsPolicyName) });
  };
  await end().catch(ignoreForbiddenOrNotFound);
}
