import type { Observed } from "../../kinds/kind.ts";
import type { Ingress } from "../../kinds/networking/ingress.ts";
import { effectiveTlsOf, isChallengePath } from "../managed_tls.ts";
import type { HostOwners } from "./host_owners.ts";
import { hasLiteralFirstSegment, pseudoHostForPath } from "./hostless_paths.ts";

export interface AllowedIngress {
  /** The Ingress without the rules for rejected hosts. Undefined if no rule is left. */
  readonly allowed: Observed<Ingress> | undefined;
  /**
   * The hosts whose rules were rejected. A rule without a host is checked path by path. For such a rule, the list
   * contains a pseudo-hostname for each conflicting path, such as "app.no-host.(path)" for /app.
   */
  readonly rejectedRuleHosts: readonly string[];
  /** The rejected hosts that appear only under `tls`. */
  readonly rejectedTlsHosts: readonly string[];
}

/**
 * Removes the rules for hosts that other namespaces own. This happens before the Ingress is translated into proxy
 * routes, so that none of the Ingress's settings can affect those hosts.
 */
export function allowedIngress(ingress: Observed<Ingress>, owners: HostOwners): AllowedIngress {
  const { namespace = "" } = ingress.metadata;
  const { rules = [] } = ingress.spec;
  const disallowedHosts = (hosts: readonly string[]) =>
    new Set(hosts.map((host) => host.toLowerCase()).filter((host) => !owners.allows(namespace, host)));
  const rejectedInRules = disallowedHosts(rules.map(({ host = "" }) => host));
  const rejectedInTls = disallowedHosts(
    effectiveTlsOf(ingress).flatMap(({ hosts = [], secretName }) => (secretName ? hosts : [])),
  );
  const hasRegexes = Object.keys(ingress.metadata.annotations ?? {}).some((key) =>
    /\/(use-regex|rewrite-target)$/.test(key),
  );
  const allowPathOrRecordConflict = ({ path = "" }: { readonly path?: string | undefined }) => {
    // A regex that does not start with a literal segment could match any path. Such a regex is rejected if another
    // namespace owns any path without a host.
    const mayMatchOtherPaths = hasRegexes && path !== "/" && !hasLiteralFirstSegment(path);
    const mayUsePath = isChallengePath(path) || owners.allows(namespace, pseudoHostForPath(path));
    const conflictingPseudoHost = mayUsePath
      ? mayMatchOtherPaths
        ? owners.findOtherNamespacePath(namespace)
        : undefined
      : pseudoHostForPath(path);
    if (conflictingPseudoHost !== undefined) rejectedInRules.add(conflictingPseudoHost);
    return conflictingPseudoHost === undefined;
  };
  const remainingRules = rules.flatMap((rule) => {
    if (rule.host || rule.http === undefined) return rejectedInRules.has(rule.host?.toLowerCase() ?? "") ? [] : [rule];
    const paths = rule.http.paths.filter(allowPathOrRecordConflict);
    return paths.length === 0 ? [] : [{ ...rule, http: { paths } }];
  });
  const filteredIngress =
    remainingRules.length === 0 ? undefined : { ...ingress, spec: { ...ingress.spec, rules: remainingRules } };
  return {
    allowed: rejectedInRules.size === 0 ? ingress : filteredIngress,
    rejectedRuleHosts: [...rejectedInRules],
    // Do not report wildcards, because a wildcard certificate is still served for the namespace's own hosts.
    rejectedTlsHosts: [...rejectedInTls.difference(rejectedInRules)].filter((host) => !host.startsWith("*.")),
  };
}
