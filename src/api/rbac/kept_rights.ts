/** Records a user's rights for a trial, and grants them to it even after the user has lost them. */
import type { Clock } from "../../env/clock.ts";
import type { KeptUser } from "../../wherry_api/access/kept_rights.ts";
import type { Authorizer } from "../authorization.ts";
import type { Identity } from "../core.ts";
import { ruleAllows } from "./rules.ts";

/** Trials end far sooner, but an edited list of releases could chain rollbacks for ever. */
const lifetimeMs = 25 * 3_600_000;

export function withKeptRights(authorizer: Authorizer, clock: Clock, user: Identity, namespace: string): KeptUser {
  const rulesIn = (scope: string) => authorizer.rulesOf(user, scope).rules;
  const untilMs = clock.now() + lifetimeMs;
  return { ...user, keptRights: { namespace, inNamespace: rulesIn(namespace), inCluster: rulesIn(""), untilMs } };
}

export const keptRightsAuthorizer = (clock: Clock): Authorizer => ({
  decide(attributes) {
    const kept = attributes.identity.keptRights;
    if (kept === undefined || clock.now() >= kept.untilMs) return { allowed: false };
    const isInNamespace = !("path" in attributes) && attributes.namespace === kept.namespace;
    return {
      allowed: (isInNamespace ? kept.inNamespace : kept.inCluster).some((rule) => ruleAllows(rule, attributes)),
    };
  },
  // They cannot be passed on, neither in a role nor to another trial.
  rulesOf: () => ({ rules: [], problems: [] }),
});
