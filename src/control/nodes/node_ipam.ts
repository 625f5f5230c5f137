import { type ControllerOptions, runController } from "../../client/controller.ts";
import { keyOf } from "../../client/object.ts";
import { WorkQueue } from "../../client/workqueue.ts";
import { nodeKind } from "../../kinds/core/node.ts";
import { isConflict } from "../../kinds/meta/status_error.ts";
import { formatIpv4, ipv4ToNumber } from "../../lib/ipv4.ts";
import { type ControlContext, eventRecorder } from "../context.ts";

const nodePrefixLength = 24;

/**
 * Returns the first /24 of `clusterCidr` (such as "10.42.0.0/16") that is not in `taken`, or undefined if all are
 * taken.
 */
export function findFreePodCidr(clusterCidr: string, taken: ReadonlySet<string>): string | undefined {
  const [address = "", length = ""] = clusterCidr.split("/");
  const prefix = Number(length);
  const base = ipv4ToNumber(address);
  const size = 2 ** (32 - nodePrefixLength);
  for (let n = 0; n < 2 ** (nodePrefixLength - prefix); n++) {
    const start = base + n * size;
    const text = formatIpv4(start);
    const cidr = `${text}/${nodePrefixLength}`;
    if (!taken.has(cidr)) return cidr;
  }
  return undefined;
}

/** Sets spec.podCIDR on the Nodes that were created without one. */
export function runNodeIpamController(
  context: ControlContext & { allocatePodCidr(nodeName: string): Promise<string> },
  signal: AbortSignal,
): Promise<void> {
  const { client, informers, clock, allocatePodCidr } = context;
  const nodes = informers.of(nodeKind);
  const events = eventRecorder(context, "cidrAllocator");
  const queue = new WorkQueue(clock);
  nodes.on({ add: (node) => queue.add(keyOf(node)), update: (node) => queue.add(keyOf(node)) });

  const reconcile: ControllerOptions["reconcile"] = async (name) => {
    const node = nodes.get(undefined, name);
    if (node === undefined || node.spec.podCIDR || node.metadata.deletionTimestamp !== undefined) return;
    const podCIDR = await allocatePodCidr(name).catch((error: unknown) => {
      if (isConflict(error))
        events.report(node, "Normal", "CIDRNotAvailable", `Node ${name} status is now: CIDRNotAvailable`);
      throw error;
    });
    await client.patch(nodeKind, { name }, "application/merge-patch+json", {
      metadata: { uid: node.metadata.uid },
      spec: { podCIDR, podCIDRs: [podCIDR] },
    });
  };

  return runController({ ...context, name: "node-ipam-controller", queue, synced: [nodes.synced], reconcile }, signal);
}
