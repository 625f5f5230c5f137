/**
 * Converts a namespace's NetworkPolicies to egress rules for its builds. A build is treated as a pod without labels.
 * Pure.
 */

import { matchesSelector } from "../../../kinds/meta/label_selector.ts";
import type { NetworkPolicy } from "../../../kinds/networking/network_policy.ts";
import type { DeepReadonly } from "../../../kinds/schema.ts";
import { blockedDnsProtocols } from "../../../policy/dns_access.ts";
import { type PolicyInputs, restrictsDirection, rulesOf } from "../../../policy/policy_plan.ts";
import { type NftSetProvider, nftRulesFor, type PolicyRule } from "../../../policy/rule_text.ts";
import { isLimitsPolicy } from "../../../wherry_api/access/names.ts";
import { isQuarantinePolicy } from "../../../wherry_api/storage/quarantine.ts";
import type { EgressPolicy } from "../operations.ts";

/**
 * Stubs for `nftRulesFor`. They are never called, because `withoutPodTargets` removes everything that needs an nftables
 * set.
 */
const stubRuleSets: NftSetProvider = { setNameForPeer: () => "", setNameForPort: () => "" };

/** Returns undefined if no policy restricts the egress of a pod without labels. */
export function egressPolicyOf(
  policies: readonly DeepReadonly<NetworkPolicy>[],
  clusterDns: string,
  namespaces: PolicyInputs["namespaces"],
): EgressPolicy | undefined {
  // A build reaches nothing that an app's limits forbid, and they must not widen the other policies.
  // A quarantine is for the app's credentials, and would only make its builds fail.
  const matchingPolicies = policies
    .filter((policy) => !isLimitsPolicy(policy) && !isQuarantinePolicy(policy))
    .filter(({ spec }) => restrictsDirection(spec, "egress") && matchesSelector(spec?.podSelector ?? {}, {}));
  if (matchingPolicies.length === 0) return undefined;
  const rules = matchingPolicies.flatMap(({ spec }) => rulesOf(spec, "egress")).flatMap(withoutPodTargets);
  const blocked = blockedDnsProtocols(matchingPolicies, clusterDns, namespaces);
  return {
    rules: [...new Set(rules.flatMap((rule) => nftRulesFor("egress", rule, "", stubRuleSets)))],
    dnsProtocols: (["tcp", "udp"] as const).filter((protocol) => !blocked.includes(protocol)),
  };
}

/**
 * Removes the rule's selectors and named ports. They match only pods, and a build cannot reach pods. If that removes
 * every peer or every port, the whole rule is dropped, because an empty list would match everything.
 */
function withoutPodTargets(rule: PolicyRule): PolicyRule[] {
  const peers = rule.peers.filter(({ ipBlock }) => ipBlock !== undefined);
  const ports = rule.ports.filter(({ port }) => typeof port !== "string");
  const isEmptied = (rule.peers.length > 0 && peers.length === 0) || (rule.ports.length > 0 && ports.length === 0);
  return isEmptied ? [] : [{ peers, ports }];
}
