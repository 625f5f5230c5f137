/**
 * Replaces the pods without data that an app with failover has on a lost node. They would otherwise wait for their
 * five-minute toleration. A shorter one is not used, because a change to a pod template restarts the service.
 */
import type { Client } from "../../../client/client.ts";
import { runController } from "../../../client/controller.ts";
import { Informer } from "../../../client/informer.ts";
import { WorkQueue } from "../../../client/workqueue.ts";
import type { Env } from "../../../env/env.ts";
import { deploymentKind } from "../../../kinds/apps/deployment.ts";
import { type Node, nodeKind } from "../../../kinds/core/node.ts";
import { persistentVolumeKind } from "../../../kinds/core/persistent_volume.ts";
import { persistentVolumeClaimKind } from "../../../kinds/core/persistent_volume_claim.ts";
import { podKind } from "../../../kinds/core/pod.ts";
import type { Observed } from "../../../kinds/kind.ts";
import { ignoreNotFoundOrConflict } from "../../../kinds/meta/status_error.ts";
import { fencingMs } from "../../../kinds/storage/replicated.ts";
import { appKeyOf, appsWithFailover } from "../../../wherry_api/deploy/failover.ts";
import { isOutOfService, isRuntimeDown } from "../../../wherry_api/node/runtime_down.ts";
import { isMovableComposePod } from "../groups/volume_pods.ts";

const readyStatusOf = ({ status }: Observed<Node>) => status.conditions?.find(({ type }) => type === "Ready")?.status;
const isLost = (node: Observed<Node>) => readyStatusOf(node) === "Unknown" || isRuntimeDown(node);

export async function moveStatelessPods(
  options: Pick<Env, "clock" | "random" | "log"> & { readonly client: Client },
  signal: AbortSignal,
): Promise<void> {
  const { client, clock, log } = options;
  const nodes = new Informer(nodeKind, options);
  const queue = new WorkQueue(clock);
  /** As for a volume, the time counts from when this leader saw the loss. */
  const lostAtMs = new Map<string, number>();
  const onNode = (node: Observed<Node>) => {
    const { name } = node.metadata;
    if (!isLost(node)) lostAtMs.delete(name);
    else if (!lostAtMs.has(name)) {
      lostAtMs.set(name, clock.monotonicMs());
      queue.add(name);
    }
  };
  nodes.on({ add: onNode, update: onNode, delete: ({ metadata }) => void lostAtMs.delete(metadata.name) });

  const reconcile = async (name: string) => {
    const node = nodes.byKey(name);
    const sinceMs = lostAtMs.get(name);
    if (node === undefined || sinceMs === undefined) return undefined;
    const leftMs = sinceMs + fencingMs - clock.monotonicMs();
    if (leftMs > 0) return { requeueAfterMs: Math.ceil(leftMs) };
    const again = { requeueAfterMs: fencingMs };
    if (!nodes.list().some((other) => readyStatusOf(other) === "True" && !other.spec.unschedulable)) return again;
    const { items } = await client.listAll(podKind, { fieldSelector: `spec.nodeName=${name}` });
    const pods = items.filter((pod) => isMovableComposePod(pod) && (!isRuntimeDown(node) || isOutOfService(pod)));
    if (pods.length === 0) return again;
    const apps = appsWithFailover({
      deployments: (await client.listAll(deploymentKind)).items,
      claims: (await client.listAll(persistentVolumeClaimKind)).items,
      volumes: (await client.listAll(persistentVolumeKind)).items,
    });
    for (const { metadata } of pods.filter((pod) => apps.has(appKeyOf(pod) ?? ""))) {
      log.info("replacing a pod of a lost node", { pod: `${metadata.namespace}/${metadata.name}`, node: name });
      const now = { gracePeriodSeconds: 0, preconditions: { uid: metadata.uid } };
      await client.delete(podKind, metadata, now).catch(ignoreNotFoundOrConflict);
    }
    return again;
  };
  const controller = { name: "stateless-failover", clock, log, queue, synced: [nodes.synced], reconcile };
  await Promise.all([nodes.run(signal), runController(controller, signal)]);
}
