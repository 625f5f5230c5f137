/** The RBAC binding of each grant: a RoleBinding in the app's namespace, or a ClusterRoleBinding for an admin. */
import type { Client } from "../../client/client.ts";
import { type Grant, groupOfGrant } from "../../cluster/access/account.ts";
import { ignoreNotFound, isAlreadyExists } from "../../kinds/meta/status_error.ts";
import { clusterRoleBindingKind } from "../../kinds/rbac/cluster_role_binding.ts";
import { roleBindingKind } from "../../kinds/rbac/role_binding.ts";
import { rbacGroup } from "../../kinds/rbac/subject.ts";
import { accessLabel, roleNames } from "../../wherry_api/access/names.ts";

export const bindingNameOf = ({ id }: Grant) => `wherry-account-${id}`;
const kindOf = ({ namespace }: Grant) => (namespace === undefined ? clusterRoleBindingKind : roleBindingKind);

export async function createBinding(client: Client, name: string, grant: Grant): Promise<void> {
  const { namespace } = grant;
  await client
    .create(kindOf(grant), {
      metadata: { name: bindingNameOf(grant), ...(namespace && { namespace }), labels: { [accessLabel]: grant.role } },
      roleRef: { apiGroup: rbacGroup, kind: "ClusterRole", name: roleNames[grant.role] },
      subjects: [{ apiGroup: rbacGroup, kind: "Group", name: groupOfGrant({ name }, grant) }],
    })
    .catch((error: unknown) => isAlreadyExists(error) || Promise.reject(error));
}

export async function deleteBinding(client: Client, grant: Grant): Promise<void> {
  await client.delete(kindOf(grant), { namespace: grant.namespace, name: bindingNameOf(grant) }).catch(ignoreNotFound);
}

export const endingSelector = `${accessLabel}=ending`;

export async function markAsEnding(client: Client, grant: Grant): Promise<void> {
  const patch = { metadata: { labels: { [accessLabel]: "ending" } } };
  await client.patch(
    kindOf(grant),
    { namespace: grant.namespace, name: bindingNameOf(grant) },
    "application/merge-patch+json",
    patch,
  );
}

export async function listBindings(client: Client, labelSelector?: string) {
  const lists = [roleBindingKind, clusterRoleBindingKind].map((kind) => client.listAll(kind, { labelSelector }));
  return (await Promise.all(lists)).flatMap(({ items }) => items);
}

/** Returns a test for grants that have lost their binding, usually together with their namespace. */
export async function findGoneGrants(client: Client): Promise<(grant: Grant) => boolean> {
  const names = new Set((await listBindings(client, accessLabel)).map(({ metadata }) => metadata.name));
  return (grant) => !names.has(bindingNameOf(grant));
}
