/** The leader's loop that checks candidates and opens their gates. See DESIGN.md. */
import type { Client } from "../../../client/client.ts";
import { type ReconcileResult, runController } from "../../../client/controller.ts";
import { Informer } from "../../../client/informer.ts";
import { keyOf, splitKey } from "../../../client/object.ts";
import { type RestClient, resourcePath } from "../../../client/rest/api_connection.ts";
import { WorkQueue } from "../../../client/workqueue.ts";
import { type Clock, rfc3339 } from "../../../env/clock.ts";
import type { Log } from "../../../env/log.ts";
import type { Random } from "../../../env/random.ts";
import { type Pod, podKind } from "../../../kinds/core/pod.ts";
import type { Observed } from "../../../kinds/kind.ts";
import { timeMs } from "../../../kinds/meta/timestamp.ts";
import { equalJson } from "../../../lib/json/fields.ts";
import { composeProjectLabel } from "../../../wherry_api/deploy/compose_label.ts";
import {
  type GateRefusal,
  gateCondition,
  gateRefusalOf,
  hasReadyContainers,
  isCandidate,
  replacesAnnotation,
  replacing,
} from "../../../wherry_api/deploy/gate.ts";
import type { TryoutTraffic } from "./tryout.ts";
import type { Expectation } from "./verdict.ts";

export interface KeeperOptions {
  readonly client: Client;
  readonly api: RestClient;
  readonly clock: Clock;
  readonly random: Random;
  readonly log: Log;
  readonly traffic: TryoutTraffic;
}

/** A check can wait for an app that hangs, which must not delay the other apps. */
const workers = 16;
const minIntervalMs = 250;
const maxIntervalMs = 30_000;
/** A tryout makes visitors wait, so it is repeated after a third of the pod's age, but not sooner than this. */
const minTryoutIntervalMs = 3000;

export async function keepGates(options: KeeperOptions, signal: AbortSignal): Promise<void> {
  const { api, clock } = options;
  const pods = new Informer(podKind, { ...options, select: { labelSelector: composeProjectLabel } });
  const queue = new WorkQueue(clock);
  const enqueue = (pod: Observed<Pod>) => {
    if (isCandidate(pod)) queue.add(keyOf(pod));
  };
  /** By UID, each pod's last tryout, or that it has passed, which the informer may not show yet. */
  const results = new Map<string, { readonly refusal: GateRefusal; readonly atMs: number } | "passed">();
  pods.on({ add: enqueue, update: enqueue, delete: ({ metadata }) => results.delete(metadata.uid) });

  /** Patches only its own condition, because the kubelet writes the others meanwhile. */
  const setGate = async ({ metadata }: Observed<Pod>, refusal: GateRefusal | undefined, old?: Observed<Pod>) => {
    const { reason = null, message = null } = refusal ?? (old && replacing(old.metadata.name)) ?? {};
    const status = refusal ? "False" : "True";
    const conditions = [{ type: gateCondition, status, lastTransitionTime: rfc3339(clock.now()), reason, message }];
    const annotations = old && { [replacesAnnotation]: old.metadata.name };
    await api.json({
      method: "PATCH",
      path: `${resourcePath(podKind, metadata.namespace, metadata.name)}/status`,
      contentType: "application/strategic-merge-patch+json",
      body: { metadata: { uid: metadata.uid, annotations }, status: { conditions } },
    });
    if (refusal === undefined) results.set(metadata.uid, "passed");
  };

  const reconcile = async (key: string): Promise<ReconcileResult> => {
    const { namespace, name } = splitKey(key);
    const pod = pods.get(namespace, name);
    if (pod === undefined || !isCandidate(pod) || pod.metadata.deletionTimestamp !== undefined) return {};
    const last = results.get(pod.metadata.uid);
    if (last === "passed" || !hasReadyContainers(pod)) return {};
    const { checkCandidate } = await import("./verdict.ts");
    const ageMs = clock.now() - (timeMs(pod.metadata.creationTimestamp) ?? 0);
    let stored = gateRefusalOf(pod);
    const tryOutIfDue = async (expectation: Expectation) => {
      if (last && clock.now() - last.atMs < Math.max(minTryoutIntervalMs, ageMs / 3)) return last.refusal;
      const { tryOut } = await import("./tryout.ts");
      const wasRefused = last !== undefined || stored?.reason === "Failing";
      stored = await tryOut({ ...options, signal, wasRefused, setGate: setGate.bind(null, pod) }, pod, expectation);
      if (stored) results.set(pod.metadata.uid, { refusal: stored, atMs: clock.now() });
      return stored;
    };
    const refusal = await checkCandidate(api, pod, tryOutIfDue);
    const isStored = refusal ? equalJson(refusal, stored) : results.get(pod.metadata.uid) === "passed";
    if (!isStored) await setGate(pod, refusal);
    return { requeueAfterMs: refusal && Math.min(Math.max(minIntervalMs, ageMs / 20), maxIntervalMs) };
  };

  await Promise.all([
    pods.run(signal),
    runController({ ...options, name: "gate", queue, synced: [pods.synced], workers, reconcile }, signal),
  ]);
}
