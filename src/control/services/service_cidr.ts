/** Sets the Ready condition of additional ServiceCIDRs, and blocks their deletion while their addresses are in use. */
import { type ControllerOptions, runController } from "../../client/controller.ts";
import { WorkQueue } from "../../client/workqueue.ts";
import { rfc3339 } from "../../env/clock.ts";
import { mutableCopy, type Observed } from "../../kinds/kind.ts";
import { ipAddressKind } from "../../kinds/networking/ip_address.ts";
import { type ServiceCIDR, serviceCidrKind } from "../../kinds/networking/service_cidr.ts";
import { cidrsOverlap } from "../../lib/ipv4.ts";
import type { ControlContext } from "../context.ts";

const finalizer = "networking.k8s.io/service-cidr-finalizer";
/** The default ServiceCIDR, which mirrors --service-cidr. The API server maintains it, so this controller skips it. */
const defaultName = "kubernetes";
/**
 * How often to check whether a terminating range is still in use. The controller polls, because a watch would keep all
 * IPAddresses in memory permanently.
 */
const recheckMs = 5000;
const serviceAddressSelector = "ipaddress.kubernetes.io/managed-by=ipallocator.k8s.io";

export function runServiceCidrController(
  context: ControlContext & { readonly clusterCidr?: string | undefined },
  signal: AbortSignal,
): Promise<void> {
  const { client, informers, clock, clusterCidr } = context;
  const ranges = informers.of(serviceCidrKind);
  const queue = new WorkQueue(clock);
  const enqueue = ({ metadata }: Observed<ServiceCIDR>) => metadata.name !== defaultName && queue.add(metadata.name);
  ranges.on({ add: enqueue, update: enqueue });

  const setReady = async (range: Observed<ServiceCIDR>, status: string, reason: string, message: string) => {
    const conditions = range.status?.conditions ?? [];
    if (conditions.some((entry) => entry.type === "Ready" && entry.status === status && entry.message === message))
      return;
    const copy = mutableCopy(range);
    const ready = { type: "Ready", status, reason, message, lastTransitionTime: rfc3339(clock.now()) };
    copy.status = { conditions: [...conditions.filter(({ type }) => type !== "Ready"), ready] };
    await client.updateStatus(serviceCidrKind, copy);
  };
  const setFinalizers = (range: Observed<ServiceCIDR>, finalizers: string[]) => {
    const copy = mutableCopy(range);
    copy.metadata.finalizers = finalizers;
    return client.update(serviceCidrKind, copy);
  };
  /**
   * Whether this terminating range contains an allocated address that no active range covers. No new address can be
   * allocated from the range during the check, because the allocator rejects a terminating range.
   */
  const isInUse = async (range: Observed<ServiceCIDR>) => {
    const activeRanges = ranges.list().filter(({ metadata }) => metadata.deletionTimestamp === undefined);
    const { items } = await client.listAll(ipAddressKind, { labelSelector: serviceAddressSelector });
    return items.some(
      ({ metadata: { name } }) => contains(range, name) && !activeRanges.some((entry) => contains(entry, name)),
    );
  };

  const reconcile: ControllerOptions["reconcile"] = async (name) => {
    const range = ranges.get(undefined, name);
    if (range === undefined) return undefined;
    const { finalizers = [], deletionTimestamp } = range.metadata;
    if (deletionTimestamp === undefined) {
      const current = finalizers.includes(finalizer) ? range : await setFinalizers(range, [...finalizers, finalizer]);
      if (clusterCidr !== undefined && range.spec.cidrs?.some((cidr) => cidrsOverlap(cidr, clusterCidr))) {
        const message = `The range overlaps the pod network ${clusterCidr}, so no addresses are allocated from it`;
        await setReady(current, "False", "OverlapsPodNetwork", message);
      } else await setReady(current, "True", "", "Kubernetes Service CIDR is ready");
      return undefined;
    }
    if (!finalizers.includes(finalizer)) return undefined;
    if (await isInUse(range)) {
      const message =
        "There are still IPAddresses referencing the ServiceCIDR, please remove them or create a new ServiceCIDR";
      await setReady(range, "False", "Terminating", message);
      return { requeueAfterMs: recheckMs };
    }
    await setFinalizers(
      range,
      finalizers.filter((entry) => entry !== finalizer),
    );
    return undefined;
  };

  return runController({ ...context, name: "service-cidr", queue, synced: [ranges.synced], reconcile }, signal);
}

function contains({ spec }: Observed<ServiceCIDR>, address: string): boolean {
  return (spec.cidrs ?? []).some((cidr) => cidrsOverlap(cidr, `${address}/32`));
}
