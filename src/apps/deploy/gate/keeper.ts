/** The leader's loop that checks candidates and opens their gates. See DESIGN.md. */
import type { Client } from "../../../client/client.ts";
import { type ReconcileResult, runController } from "../../../client/controller.ts";
import { Informer } from "../../../client/informer.ts";
import { keyOf, splitKey } from "../../../client/object.ts";
import type { RestClient } from "../../../client/rest/api_connection.ts";
import { WorkQueue } from "../../../client/workqueue.ts";
import { type Clock, rfc3339 } from "../../../env/clock.ts";
import type { Log } from "../../../env/log.ts";
import type { Random } from "../../../env/random.ts";
import { type Pod, podKind } from "../../../kinds/core/pod.ts";
import { mutableCopy, type Observed } from "../../../kinds/kind.ts";
import { timeMs } from "../../../kinds/meta/timestamp.ts";
import { equalJson } from "../../../lib/json/fields.ts";
import { composeProjectLabel } from "../../../wherry_api/deploy/compose_label.ts";
import { type GateRefusal, gateCondition, gateRefusalOf, isCandidate } from "../../../wherry_api/deploy/gate.ts";

export interface KeeperOptions {
  readonly client: Client;
  readonly api: RestClient;
  readonly clock: Clock;
  readonly random: Random;
  readonly log: Log;
}

/** A check can wait for an app that hangs, which must not delay the other apps. */
const workers = 16;
const [minIntervalMs, maxIntervalMs] = [250, 30_000];

export async function keepGates(options: KeeperOptions, signal: AbortSignal): Promise<void> {
  const { client, api, clock } = options;
  const pods = new Informer(podKind, { ...options, select: { labelSelector: composeProjectLabel } });
  const queue = new WorkQueue(clock);
  const enqueue = (pod: Observed<Pod>) => {
    if (isCandidate(pod)) queue.add(keyOf(pod));
  };
  pods.on({ add: enqueue, update: enqueue });

  const setGate = async (pod: Observed<Pod>, refusal: GateRefusal | undefined) => {
    const copy = mutableCopy(pod);
    copy.status.conditions = [
      ...(copy.status.conditions ?? []).filter(({ type }) => type !== gateCondition),
      { type: gateCondition, status: refusal ? "False" : "True", lastTransitionTime: rfc3339(clock.now()), ...refusal },
    ];
    await client.updateStatus(podKind, copy);
  };

  const reconcile = async (key: string): Promise<ReconcileResult> => {
    const { namespace, name } = splitKey(key);
    const pod = pods.get(namespace, name);
    if (pod === undefined || !isCandidate(pod) || pod.metadata.deletionTimestamp !== undefined) return {};
    if (!pod.status.conditions?.some(({ type, status }) => type === "ContainersReady" && status === "True")) return {};
    const { checkCandidate } = await import("./verdict.ts");
    const ageMs = clock.now() - (timeMs(pod.metadata.creationTimestamp) ?? 0);
    const refusal = await checkCandidate(api, pod);
    if (refusal === undefined || !equalJson(refusal, gateRefusalOf(pod))) await setGate(pod, refusal);
    return { requeueAfterMs: refusal && Math.min(Math.max(minIntervalMs, ageMs / 20), maxIntervalMs) };
  };

  await Promise.all([
    pods.run(signal),
    runController({ ...options, name: "gate", queue, synced: [pods.synced], workers, reconcile }, signal),
  ]);
}
