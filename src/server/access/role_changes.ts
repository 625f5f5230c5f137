/** Finds what makes an invitation of an existing name more than a new link: a lower role, or the role admin. */
import type { Grant } from "../../cluster/access/account.ts";

/** Returns a sentence for each such change. `present` are the grants that are in force. */
export function describeRoleChanges(name: string, present: readonly Grant[], invited: readonly Grant[]): string[] {
  const hasAdmin = (grants: readonly Grant[]) => grants.some(({ role }) => role === "admin");
  if (hasAdmin(invited))
    return hasAdmin(present) ? [] : [`${name} has access already, and would become an admin with all of their devices`];
  if (hasAdmin(present)) return [`${name} is an admin, and would lose that role`];
  const becomesViewer = ({ app, namespace }: Grant) =>
    invited.some((one) => one.role === "view" && one.app === app && one.namespace === namespace);
  return present
    .filter((grant) => grant.role === "deploy" && becomesViewer(grant))
    .map(({ app }) => `${name} may deploy ${app}, and could then only view it`);
}
