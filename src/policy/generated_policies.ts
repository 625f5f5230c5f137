/**
 * Narrows the NetworkPolicies that Wherry generates for Compose services.
 *
 * NetworkPolicies are additive, so a generated policy could allow traffic that the user's own policy is meant to block.
 * A generated policy is therefore narrowed for any pod that a user's policy also selects. The narrowed policy allows
 * only pods that are in the same namespace and share a Compose network with the service.
 */

import type { NetworkPolicy, NetworkPolicyPeer } from "../kinds/networking/network_policy.ts";
import type { DeepReadonly } from "../kinds/schema.ts";
import { composeProjectLabel, runLabel } from "../wherry_api/deploy/compose_label.ts";

type Policy = DeepReadonly<NetworkPolicy>;
type Peer = DeepReadonly<NetworkPolicyPeer>;

/**
 * Whether Wherry generated the policy, for a Compose service or for `wherry compose run`. Also recognizes policies from
 * versions before 0.2.1.
 */
export function isGenerated({ metadata, spec }: Policy): boolean {
  const labels = spec?.podSelector?.matchLabels ?? {};
  if (labels[runLabel] !== undefined) return metadata?.name === labels[runLabel];
  return labels[composeProjectLabel] !== undefined && metadata?.name === `${labels["app.kubernetes.io/name"]}-networks`;
}

export const hasGeneratedAndUserPolicies = (podPolicies: readonly Policy[]): boolean =>
  podPolicies.some(isGenerated) && !podPolicies.every(isGenerated);

/** Returns the policies to enforce for one pod and direction, with the generated policies narrowed if necessary. */
export function enforcedPolicies(podPolicies: readonly Policy[]): readonly Policy[] {
  return hasGeneratedAndUserPolicies(podPolicies)
    ? podPolicies.map((policy) => (isGenerated(policy) ? narrowToComposeNetworks(policy) : policy))
    : podPolicies;
}

function narrowToComposeNetworks(policy: Policy): Policy {
  const { ingress = [], egress = [], ...spec } = policy.spec ?? {};
  return {
    ...policy,
    spec: {
      ...spec,
      // Drop rules that have no peers left, because such a rule would allow everything.
      ingress: ingress
        .map((rule) => ({ ...rule, from: composeNetworkPeers(rule.from) }))
        .filter(({ from }) => from.length > 0),
      egress: egress.map((rule) => ({ ...rule, to: composeNetworkPeers(rule.to) })).filter(({ to }) => to.length > 0),
    },
  };
}

/** Keeps only the peers that select members of a Compose network, and restricts them to the policy's namespace. */
function composeNetworkPeers(peers: readonly Peer[] = []): Peer[] {
  const isNetwork = (key: string) => /^(shared-)?network\.compose\.wherry\.io\//.test(key);
  return peers.flatMap(({ podSelector }) =>
    podSelector && Object.keys(podSelector.matchLabels ?? {}).some(isNetwork) ? [{ podSelector }] : [],
  );
}
