import type { Node } from "../../kinds/core/node.ts";
import type { Observed } from "../../kinds/kind.ts";

/** The Node `nINDEX`, with the pod CIDR of that index. */
export function nodeAt(
  index: number,
  address: string,
  annotations: Record<string, string> = {},
  { isReady = true } = {},
): Observed<Node> {
  const name = `n${index}`;
  return {
    apiVersion: "v1",
    kind: "Node",
    metadata: { name, uid: name, resourceVersion: "1", creationTimestamp: "2026-01-01T00:00:00Z", annotations },
    spec: { podCIDR: `10.42.${index}.0/24` },
    status: {
      addresses: [{ type: "InternalIP", address }],
      conditions: [{ type: "Ready", status: isReady ? "True" : "False" }],
    },
  };
}
