/**
 * Policies are additive, so one that Wherry generates for a Compose service would cancel the user's restrictions. If
 * both select a pod, the generated policy therefore allows only the service's networks within its namespace. Pure.
 */

import { composeProjectLabel, runLabel } from "../additions/wherry_api/deploy/compose_label.ts";
import type { NetworkPolicy, NetworkPolicyPeer } from "../kinds/networking/network_policy.ts";
import type { DeepReadonly } from "../kinds/schema.ts";

type Policy = DeepReadonly<NetworkPolicy>;
type Peer = DeepReadonly<NetworkPolicyPeer>;

/**
 * Recognizes the policies from compose/networks.ts and `compose run`, including those that earlier releases created.
 */
export function isGenerated({ metadata, spec }: Policy): boolean {
  const labels = spec?.podSelector?.matchLabels ?? {};
  if (labels[runLabel] !== undefined) return metadata?.name === labels[runLabel];
  return labels[composeProjectLabel] !== undefined && metadata?.name === `${labels["app.kubernetes.io/name"]}-networks`;
}

/** Whether the user's policies limit the generated ones. `selecting` lists the policies for one pod and direction. */
export const isLimited = (selecting: readonly Policy[]): boolean =>
  selecting.some(isGenerated) && !selecting.every(isGenerated);

/** The policies as they are enforced. `selecting` lists the policies for one pod and direction. */
export function enforcedPolicies(selecting: readonly Policy[]): readonly Policy[] {
  return isLimited(selecting) ? selecting.map((policy) => (isGenerated(policy) ? limited(policy) : policy)) : selecting;
}

function limited(policy: Policy): Policy {
  const { ingress = [], egress = [], ...spec } = policy.spec ?? {};
  return {
    ...policy,
    spec: {
      ...spec,
      // A rule without peers would allow everything.
      ingress: ingress
        .map((rule) => ({ ...rule, from: networkPeers(rule.from) }))
        .filter(({ from }) => from.length > 0),
      egress: egress.map((rule) => ({ ...rule, to: networkPeers(rule.to) })).filter(({ to }) => to.length > 0),
    },
  };
}

/** The members of Compose networks, in the policy's own namespace. */
function networkPeers(peers: readonly Peer[] = []): Peer[] {
  const isNetwork = (key: string) => /^(shared-)?network\.compose\.wherry\.io\//.test(key);
  return peers.flatMap(({ podSelector }) =>
    podSelector && Object.keys(podSelector.matchLabels ?? {}).some(isNetwork) ? [{ podSelector }] : [],
  );
}
