/**
 * Stops and re-creates the pods of a volume or host path that is on hold. A hold is a stored marker that keeps pods
 * from using the data during an operation such as a move or a restore.
 */

import { Buffer } from "node:buffer";
import type { Client, ObjectName } from "../../../client/client.ts";
import { sleep } from "../../../env/clock.ts";
import { nodeKind } from "../../../kinds/core/node.ts";
import { type Pod, podKind } from "../../../kinds/core/pod.ts";
import { secretKind } from "../../../kinds/core/secret.ts";
import type { Observed } from "../../../kinds/kind.ts";
import {
  ignoreNotFound,
  ignoreNotFoundOrConflict,
  isAlreadyExists,
  isNamespaceTerminating,
  isNotFound,
  StatusError,
} from "../../../kinds/meta/status_error.ts";
import type { VolumeHold } from "../../../kinds/storage/volume_hold.ts";
import { composeProjectLabel } from "../../../wherry_api/deploy/compose_label.ts";
import type { VolumeCluster } from "../cluster.ts";
import { manifestForRecreating, needsRecreating } from "./volume_pods.ts";

type Api = Pick<VolumeCluster, "client" | "clock">;
type HeldPod = NonNullable<VolumeHold["pods"]>[number];

/** A held volume or path, and its pods. */
export interface HeldStorage {
  /** A description for messages, such as `volume "pv-1"`. */
  readonly subject: string;
  readonly pods: readonly Observed<Pod>[];
  /** Called once the pods are gone. Returns a reason if a container on the node still uses the data. */
  whyInUse(): Promise<string | undefined>;
}

const pollMs = 200;
/** How long pods may take to stop, beyond their grace period. */
const stopMarginMs = 60_000;

const manifestSecretOf = (podUid: string) => ({ namespace: "kube-system", name: `wherry-held-pod-${podUid}` });

/**
 * Saves the manifest of each pod without a controller in a Secret, because every agent can read a volume's hold. Call
 * this before `withSavedPods`. The Secret is not in the pod's namespace, whose users could change it.
 */
export async function savePodManifests(client: Client, pods: readonly Observed<Pod>[]): Promise<void> {
  for (const pod of pods.filter(needsRecreating)) {
    const data = { manifest: Buffer.from(JSON.stringify(manifestForRecreating(pod))).toString("base64") };
    const secret = () => ({ metadata: manifestSecretOf(pod.metadata.uid), data });
    await client.create(secretKind, secret()).catch((error: unknown) => {
      if (!isAlreadyExists(error)) throw error;
      return client.update(secretKind, secret());
    });
  }
}

/** Returns a copy of `hold` that names each pod without a controller, or `hold` itself if it names them all. */
export function withSavedPods<Hold extends VolumeHold>(hold: Hold, pods: readonly Observed<Pod>[]): Hold {
  const newEntries = pods
    .filter((pod) => needsRecreating(pod) && !hold.pods?.some(({ uid }) => uid === pod.metadata.uid))
    .map(({ metadata: { uid, namespace, name } }) => ({ uid, manifest: { metadata: { namespace, name } } }));
  return newEntries.length === 0 ? hold : { ...hold, pods: [...newEntries, ...(hold.pods ?? [])] };
}

/** The owner of a Compose app knows its services, which the containers are named after, and not its pods. */
function stoppingLines(pods: readonly Observed<Pod>[]): string[] {
  const isOfApp = ({ metadata }: Observed<Pod>) => metadata.labels?.[composeProjectLabel] !== undefined;
  const services = new Set(pods.filter(isOfApp).flatMap(({ spec }) => spec.containers.map(({ name }) => name)));
  const others = pods.filter((pod) => !isOfApp(pod));
  return [
    ...(services.size === 0 ? [] : [`stopping ${[...services].join(", ")}`]),
    ...others.map(({ metadata }) => `stopping pod ${metadata.namespace}/${metadata.name}`),
  ];
}

/** Deletes the pods, and waits until nothing uses the storage. Throws 504 if that takes too long. */
export async function deletePodsOf(
  { client, clock }: Api,
  heldStorage: readonly HeldStorage[],
  options: { readonly signal?: AbortSignal | undefined; readonly report?: ((line: string) => void) | undefined },
): Promise<void> {
  const { signal } = options;
  const allPods = heldStorage.flatMap(({ pods }) => pods);
  const { items: nodes } = await client.list(nodeKind);
  for (const line of stoppingLines(allPods)) options.report?.(line);
  for (const { metadata, spec } of allPods) {
    // Force-delete a pod whose node is no longer in the cluster, because no kubelet would confirm the deletion.
    const isOrphan = !nodes.some((node) => node.metadata.name === spec.nodeName);
    const deleteOptions = { preconditions: { uid: metadata.uid }, ...(isOrphan ? { gracePeriodSeconds: 0 } : {}) };
    await client.delete(podKind, metadata, deleteOptions).catch(ignoreNotFoundOrConflict);
  }

  const graceSeconds = Math.max(0, ...allPods.map(({ spec }) => Number(spec.terminationGracePeriodSeconds ?? 30)));
  const limitMs = graceSeconds * 1000 + stopMarginMs;
  const deadlineMs = clock.monotonicMs() + limitMs;
  for (const { subject, pods, whyInUse } of heldStorage) {
    const whyStillInUse = async () => {
      for (const { metadata, spec } of pods)
        if ((await findPod(client, metadata))?.metadata.uid === metadata.uid)
          return `pod "${metadata.namespace}/${metadata.name}" on node "${spec.nodeName}" has not stopped`;
      return whyInUse();
    };
    for (let problem = await whyStillInUse(); problem !== undefined; problem = await whyStillInUse()) {
      if (clock.monotonicMs() > deadlineMs) {
        const message = `${subject} is still in use after ${limitMs / 1000} s: ${problem}`;
        throw new StatusError(504, "Timeout", `${message}. Check that node with "wherry doctor"`);
      }
      await sleep(clock, pollMs, signal);
      signal?.throwIfAborted();
    }
  }
}

/** Re-creates the pods that are saved in a hold. Safe to repeat. */
export async function recreateSavedPods(api: Api, subject: string, hold: VolumeHold | undefined): Promise<void> {
  for (const pod of hold?.pods ?? []) {
    const manifest = await savedManifestOf(api.client, pod);
    // The Secret is deleted only after its pod exists again.
    if (manifest === undefined) continue;
    await recreatePod(api, subject, { uid: pod.uid, manifest });
    await api.client.delete(secretKind, manifestSecretOf(pod.uid)).catch(ignoreNotFound);
  }
}

async function savedManifestOf(client: Client, { uid, manifest }: HeldPod): Promise<HeldPod["manifest"] | undefined> {
  // The hold of a version before 0.6.0 has the whole manifest.
  if (manifest.spec !== undefined) return manifest;
  const secret = await client.get(secretKind, manifestSecretOf(uid)).catch(ignoreNotFound);
  return secret && JSON.parse(Buffer.from(secret.data?.manifest ?? "", "base64").toString());
}

async function recreatePod({ client, clock }: Api, subject: string, { uid, manifest }: HeldPod): Promise<void> {
  // Safe cast: the API server validates the manifest.
  const pod = manifest as Pod;
  const name = { namespace: pod.metadata?.namespace, name: pod.metadata?.name ?? "" };
  const limitMs = Number(pod.spec?.terminationGracePeriodSeconds ?? 30) * 1000 + stopMarginMs;
  const deadlineMs = clock.monotonicMs() + limitMs;
  for (;;) {
    const found = await findPod(client, name);
    if (found === undefined) break;
    // The pod was never deleted, or it has been created again already.
    if (found.metadata.uid !== uid || found.metadata.deletionTimestamp === undefined) return;
    if (clock.monotonicMs() > deadlineMs) {
      const problem = `pod "${name.namespace}/${name.name}" must be created again, but is still terminating`;
      throw new StatusError(504, "Timeout", `${subject} stays held: ${problem}. Try again when it is gone`);
    }
    await sleep(clock, pollMs);
  }
  await client.create(podKind, structuredClone(pod), { restored: true }).catch((error: unknown) => {
    if (!isAlreadyExists(error) && !isNamespaceTerminating(error) && !isNotFound(error)) throw error;
  });
}

function findPod(client: Client, name: ObjectName): Promise<Observed<Pod> | undefined> {
  return client.get(podKind, name).catch(ignoreNotFound);
}
