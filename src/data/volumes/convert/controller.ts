/** Works off the stored conversions on the leader, so that none depends on the client that asked for it. */

import { dependenciesOf } from "../../../apps/model/objects/usage.ts";
import { runController } from "../../../client/controller.ts";
import { Informer } from "../../../client/informer.ts";
import { markFormatInUse } from "../../../client/stored_formats.ts";
import { WorkQueue } from "../../../client/workqueue.ts";
import { workloadOfPod } from "../../../cluster/inventory/workloads.ts";
import { sleep } from "../../../env/clock.ts";
import { describeError, type Log } from "../../../env/log.ts";
import type { Random } from "../../../env/random.ts";
import { deploymentKind } from "../../../kinds/apps/deployment.ts";
import { configMapKind } from "../../../kinds/core/config_map.ts";
import { nodeKind } from "../../../kinds/core/node.ts";
import { persistentVolumeKind } from "../../../kinds/core/persistent_volume.ts";
import { type Pod, podKind } from "../../../kinds/core/pod.ts";
import type { Observed } from "../../../kinds/kind.ts";
import { ignoreNotFound, isNotFound } from "../../../kinds/meta/status_error.ts";
import { timeMs } from "../../../kinds/meta/timestamp.ts";
import { isReplicated } from "../../../kinds/storage/replicated.ts";
import { holdAnnotation, holdOf } from "../../../kinds/storage/volume_hold.ts";
import { formatBytes } from "../../../lib/byte_size.ts";
import { composeServiceOf } from "../../../wherry_api/storage/image_volumes.ts";
import type { VolumeCluster } from "../cluster.ts";
import { holdGroupAndStopPods } from "../hold/group_hold.ts";
import { checkStoppable, releaseHold, stopGroupPods } from "../hold/hold.ts";
import { bytesOf } from "../pool/claim_checks.ts";
import {
  type Conversion,
  configMapOf,
  conversionLabel,
  conversionNamespace,
  conversionOf,
  convertOperation,
  listConversions,
  type Member,
  objectNameOf,
} from "./conversion.ts";
import { commitInPool, copyIntoPool, discardFromPool, trashSource } from "./operations.ts";
import { createClassIfBuiltIn, switchClaim, switchVolume } from "./switch.ts";

export interface ConversionOptions extends VolumeCluster {
  readonly random: Random;
  readonly log: Log;
  /** Makes the requests that need these pods wait for their replacements. */
  holdRequests(pods: readonly Observed<Pod>[]): Promise<unknown>;
}

/** How long the pods must have been ready before the old data goes, because a crash at startup takes a moment. */
const servingMs = 10_000;
const jobTimeoutMs = 5 * 60_000;
const restartTimeoutMs = 30_000;
/** How long a client has to read the outcome. */
const outcomeMs = 60_000;

export async function runConversions(options: ConversionOptions, signal: AbortSignal): Promise<void> {
  const { client, clock, log } = options;
  const select = { namespace: conversionNamespace, labelSelector: conversionLabel };
  const stored = new Informer(configMapKind, { ...options, select });
  const queue = new WorkQueue(clock, { retryMaxMs: 10_000 });
  stored.on({ add: ({ metadata }) => queue.add(metadata.name) });
  const reconcile = async (name: string) => {
    const conversion = conversionOf(await client.get(configMapKind, { namespace: conversionNamespace, name }));
    if (conversion === undefined) return undefined;
    // No event repeats a step after a claim or a volume has vanished under it.
    const retryIfGone = (error: unknown) => (isNotFound(error) ? 1000 : Promise.reject(error));
    return { requeueAfterMs: await new Converter(options, conversion, signal).step().catch(retryIfGone) };
  };
  const controller = { name: "volume-conversion", clock, log, queue, synced: [stored.synced], workers: 4, reconcile };
  await Promise.all([stored.run(signal), runController(controller, signal)]);
}

const nameOf = ({ source }: Member) => source.metadata.name;

const uses = (pod: Observed<Pod>, members: readonly Member[]) =>
  members.some(({ claim }) => workloadOfPod(pod).claims.includes(claim));

function readySinceMs({ metadata, status }: Observed<Pod>): number | undefined {
  const ready = status.conditions?.find(({ type, status }) => type === "Ready" && status === "True");
  return ready && metadata.deletionTimestamp === undefined ? (timeMs(ready.lastTransitionTime) ?? 0) : undefined;
}

/** Whether the pods of a converted volume show that its data works. A stopped service shows nothing. */
export function provesData(pods: readonly Observed<Pod>[], convertedAtMs: number, nowMs: number): boolean {
  const active = pods.filter(({ status }) => status.phase !== "Succeeded" && status.phase !== "Failed");
  if (active.length > 0) return active.every((pod) => nowMs - (readySinceMs(pod) ?? nowMs) >= servingMs);
  return pods.some(
    ({ metadata, status }) => status.phase === "Succeeded" && Date.parse(metadata.creationTimestamp) > convertedAtMs,
  );
}

class Converter {
  readonly #options: ConversionOptions;
  readonly #signal: AbortSignal;
  #conversion: Conversion;

  constructor(options: ConversionOptions, conversion: Conversion, signal: AbortSignal) {
    this.#options = options;
    this.#conversion = conversion;
    this.#signal = signal;
  }

  /** Returns the time until the next step, or undefined if the conversion is over. */
  async step(): Promise<number | undefined> {
    const { client, clock, log } = this.#options;
    const { id, namespace, phase, sinceMs } = this.#conversion;
    if (phase === "converting") {
      const outcome = await this.#convert().then(
        (message) => ({ phase: "converted", message }) as const,
        (error: unknown) => {
          this.#signal.throwIfAborted();
          log.warn("cannot convert volumes", { namespace, error: describeError(error) });
          return { phase: "failed", message: describeError(error) } as const;
        },
      );
      await this.#save({ ...outcome, sinceMs: clock.now() });
      return 0;
    }
    await this.#clearAway();
    const ageMs = clock.now() - sinceMs;
    if (this.#conversion.members.length > 0 || ageMs < outcomeMs) return ageMs < outcomeMs ? 2000 : 30_000;
    await client.delete(configMapKind, objectNameOf(id));
    return undefined;
  }

  async #save(change: Partial<Conversion>): Promise<void> {
    this.#conversion = { ...this.#conversion, ...change };
    await this.#options.client.update(configMapKind, configMapOf(this.#conversion));
  }

  #volumeOf(member: Member) {
    return this.#options.client.get(persistentVolumeKind, { name: nameOf(member) }).catch(ignoreNotFound);
  }

  async #podsOf(members: readonly Member[]): Promise<Observed<Pod>[]> {
    const { items } = await this.#options.client.listAll(podKind, { namespace: this.#conversion.namespace });
    return items.filter((pod) => uses(pod, members));
  }

  /** Lets the pods start on whatever each volume is now, and returns the members that are still local. */
  async #release(members: readonly Member[] = this.#conversion.members): Promise<Member[]> {
    const volumes = await Promise.all(members.map((member) => this.#volumeOf(member)));
    for (const volume of volumes)
      if (
        volume !== undefined &&
        holdOf(volume)?.operation === convertOperation &&
        holdOf(volume)?.data?.id === this.#conversion.id
      )
        await releaseHold(this.#options, volume.metadata.name, convertOperation);
    const local: Member[] = [];
    for (const [at, member] of members.entries()) {
      const volume = volumes[at];
      if (volume === undefined || !isReplicated(volume)) local.push(member);
      else await switchClaim(this.#options.client, member);
    }
    return local;
  }

  /** A new leader starts again from the first pass, so that the app runs during every long copy. */
  async #convert(): Promise<string> {
    const cluster = this.#options;
    const { client, clock, nodeRpc } = cluster;
    const signal = this.#signal;
    const members = await this.#release();
    if (members.length === 0) return "the volumes are replicated";
    await markFormatInUse(client, "replicated-volumes");
    for (const member of members) {
      const { claim, className, node, usedBytes } = member;
      await createClassIfBuiltIn(client, className);
      await this.#save({ message: `copying the volume ${claim} (${formatBytes(usedBytes)}) while the app runs` });
      await nodeRpc.call(node, copyIntoPool, { volumeName: nameOf(member), usedBytes }, { signal });
    }
    await this.#waitForJobs(members);
    await this.#save({ message: "stopping the services that use the volumes, to copy the last changes" });
    const running = (await this.#podsOf(members)).filter((pod) => readySinceMs(pod) !== undefined);
    const stoppedAtMs = clock.monotonicMs();
    await cluster.holdRequests(running);
    const first = await this.#withoutDependents(members, running);
    await this.#switchAll(members);
    // A service that starts before its database may exit, and then waits out a back-off.
    await this.#release(first);
    await this.#untilBack(first, running);
    await this.#release();
    if (!(await this.#untilBack(members, running)))
      return "the volumes are replicated, but their services are not ready yet. The old data is kept until they are";
    const pause =
      running.length === 0 ? "" : `, after a stop of ${Math.ceil((clock.monotonicMs() - stoppedAtMs) / 1000)} s`;
    return `the volumes are replicated${pause}. The old data goes to the trash once their services run`;
  }

  /** The members that no service uses which has another of the stopped services in its `depends_on`. */
  async #withoutDependents(members: readonly Member[], stopped: readonly Observed<Pod>[]): Promise<Member[]> {
    const { items } = await this.#options.client.list(deploymentKind, { namespace: this.#conversion.namespace });
    const serviceOf = (pod: Observed<Pod>) => composeServiceOf(pod)?.service ?? "";
    const dependents = stopped.filter((pod) => {
      const { annotations } = items.find(({ metadata }) => metadata.name === serviceOf(pod))?.metadata ?? {};
      const dependencies = dependenciesOf({ metadata: { annotations: { ...annotations } } });
      return stopped.some((other) => Object.hasOwn(dependencies, serviceOf(other)));
    });
    const first = members.filter((member) => !dependents.some((pod) => uses(pod, [member])));
    // A pod with a volume among the others could not start yet.
    const rest = members.filter((member) => !first.includes(member));
    return stopped.some((pod) => uses(pod, first) && uses(pod, rest)) ? [] : first;
  }

  /** Resolves to whether the members have as many ready pods as before, within the time limit. */
  async #untilBack(members: readonly Member[], before: readonly Observed<Pod>[]): Promise<boolean> {
    const { clock } = this.#options;
    const count = before.filter((pod) => uses(pod, members)).length;
    for (const deadlineMs = clock.monotonicMs() + restartTimeoutMs; clock.monotonicMs() < deadlineMs;) {
      if ((await this.#podsOf(members)).filter((pod) => readySinceMs(pod) !== undefined).length >= count) return true;
      await sleep(clock, 200, this.#signal);
      this.#signal.throwIfAborted();
    }
    return false;
  }

  /** A scheduled command or a migration must not be cut short. */
  async #waitForJobs(members: readonly Member[]): Promise<void> {
    const { client, clock } = this.#options;
    const deadlineMs = clock.monotonicMs() + jobTimeoutMs;
    for (;;) {
      try {
        return void (await Promise.all(members.map((member) => checkStoppable(client, nameOf(member)))));
      } catch (error) {
        if (clock.monotonicMs() > deadlineMs || this.#signal.aborted) throw error;
      }
      const message = "waiting for a command that uses the volumes to finish";
      if (this.#conversion.message !== message) await this.#save({ message });
      await sleep(clock, 1000, this.#signal);
    }
  }

  async #switchAll(members: readonly Member[]): Promise<void> {
    const cluster = this.#options;
    const signal = this.#signal;
    const held = members.map((member) => ({
      volumeName: nameOf(member),
      nodeName: member.node,
      request: {
        operation: convertOperation,
        reason: "it is becoming a replicated volume, which the leader resumes by itself",
        // That is safe at any time: the volume then stays what it is.
        finish: `wherry annotate pv ${nameOf(member)} ${holdAnnotation}-`,
        data: { id: this.#conversion.id },
      },
    }));
    await holdGroupAndStopPods(cluster, held, { signal });
    for (const member of members) {
      const commit = { volumeName: nameOf(member), limitBytes: bytesOf(member.size), epoch: member.epoch };
      await cluster.nodeRpc.call(member.node, commitInPool, commit, { signal });
    }
    // A pod that reached a node just before the hold would keep what it knows of the local volume, and be unfenced.
    await stopGroupPods(cluster, held, { signal });
    for (const member of members) await switchVolume(cluster, member);
  }

  /** Removes the copy of each volume that has stayed local, and the old directory of each that has proved itself. */
  async #clearAway(): Promise<void> {
    const { client, clock, nodeRpc } = this.#options;
    const { id, phase, sinceMs, members } = this.#conversion;
    if (phase === "failed") await this.#release();
    for (const member of members) {
      const { node, source } = member;
      const volume = await this.#volumeOf(member);
      const isLocal = volume === undefined ? phase === "failed" : !isReplicated(volume);
      if (!isLocal && volume !== undefined && !provesData(await this.#podsOf([member]), sinceMs, clock.now())) continue;
      const options = { signal: this.#signal };
      // A repeated conversion clears the earlier copy itself, and must not lose its own.
      const isRepeated = (await listConversions(client)).some(
        (other) => other.phase === "converting" && other.members.some((one) => nameOf(one) === nameOf(member)),
      );
      if (!(isLocal && isRepeated) && (await client.get(nodeKind, { name: node }).catch(ignoreNotFound)))
        await (isLocal
          ? nodeRpc.call(node, discardFromPool, { volumeName: nameOf(member) }, options)
          : nodeRpc.call(node, trashSource, { source, group: `move-${id}` }, options));
      await this.#save({ members: this.#conversion.members.filter((other) => other !== member) });
    }
  }
}
