/** What a node does for its replicated volumes when it stops. `src/server/shutdown/DESIGN.md` has the steps. */
import type { Informer } from "../../../client/informer.ts";
import { withinTime } from "../../../env/clock.ts";
import { describeError } from "../../../env/log.ts";
import type { PersistentVolume } from "../../../kinds/core/persistent_volume.ts";
import type { Pod } from "../../../kinds/core/pod.ts";
import { replicaRecordOf, replicationParameters, withArmed } from "../../../kinds/storage/replicated.ts";
import { holdOf } from "../../../kinds/storage/volume_hold.ts";
import { untilAborted } from "../../../lib/abort.ts";
import type { ContainerRuntime } from "../../../node/container/runtime.ts";
import type { Fence } from "../fencing/fence.ts";
import { needsFencing } from "../fencing/lease.ts";
import { changeRecord } from "./change_record.ts";
import { displayNameOf, type GroupMember } from "./groups.ts";
import type { NodeContext } from "./node_context.ts";
import type { NodeReplicas } from "./node_replicas.ts";

export interface ShutdownParts {
  readonly fence: Fence;
  readonly replicas: NodeReplicas;
  readonly runtime: Pick<ContainerRuntime, "list" | "stopContainer">;
  readonly volumes: Informer<PersistentVolume>;
  /** This node's pods. */
  readonly pods: Informer<Pod>;
}

const disarmTimeoutMs = 3000;
const markTimeoutMs = 2000;
const defaultGraceSeconds = 30;

/** No method throws. */
export class VolumeShutdown {
  readonly #context: NodeContext;
  readonly #parts: ShutdownParts;

  constructor(context: NodeContext, parts: ShutdownParts) {
    this.#context = context;
    this.#parts = parts;
  }

  /** Whether this node is the holder or the standby of a volume with failover. */
  hasFailoverData(): boolean {
    return this.#parts.volumes.list().some((volume) => {
      const { holder, standby } = replicaRecordOf(volume) ?? {};
      return needsFencing(volume) && [holder, standby].includes(this.#context.nodeName);
    });
  }

  /**
   * Disarms this node's volumes, and marks its copies as interrupted. Call it at every orderly stop, before any
   * component stops. It takes at most 3 s, and 2 s more if it has to ask a standby for the mark.
   */
  async begin(): Promise<{ readonly isDisarmed: boolean }> {
    const { clock } = this.#context;
    const { fence, replicas } = this.#parts;
    const ownMarks = replicas.interruptOwnCopies().catch(this.#warn("cannot mark this node's copies as interrupted"));
    await withinTime(clock, disarmTimeoutMs, Promise.all([fence.disarm(), ownMarks]));
    const armed = fence.armedVolumes();
    const marks = armed.map((name) =>
      replicas.interruptStandbyCopy(name).catch(this.#warn("cannot have a standby's copy marked as interrupted")),
    );
    await withinTime(clock, markTimeoutMs, Promise.all(marks));
    return { isDisarmed: armed.length === 0 };
  }

  /** Stops the pods of volumes that are still armed, with their grace periods. They do not start again. */
  async stopArmedPods(): Promise<void> {
    const { fence, runtime, pods } = this.#parts;
    fence.admitNoMore();
    const onError = this.#warn("cannot stop a pod before its lease ends");
    const { containers = [] } = (await runtime.list().catch(onError)) ?? {};
    // A frozen process cannot handle SIGTERM, so it is left to Docker.
    const stops = containers
      .filter(({ pod, state }) => state === "running" && fence.isArmed(pod.uid) && !fence.isFrozen(pod.uid))
      .map(({ id, pod }) => {
        const graceSeconds = pods.get(pod.namespace, pod.name)?.spec.terminationGracePeriodSeconds;
        return runtime.stopContainer(id, Number(graceSeconds ?? defaultGraceSeconds)).catch(onError);
      });
    await Promise.all(stops);
  }

  /** Sends a last round of each group whose pods have stopped, and arms it again. */
  async finish(signal: AbortSignal): Promise<void> {
    const { fence, replicas } = this.#parts;
    fence.admitNoMore();
    const failsOver = ({ volume }: GroupMember) => replicationParameters(volume).failoverAfterMs !== undefined;
    const finishGroup = async (members: readonly GroupMember[]) => {
      const arming = this.#armGroup(members, signal).catch(this.#warn("cannot arm a volume for the shutdown"));
      if (await Promise.race([arming, untilAborted(signal)])) return;
      const volume = members.map(displayNameOf).join(", ");
      this.#context.log.warn("a volume waits for this node, because its standby may lack the last writes", { volume });
    };
    const groups = replicas.heldGroups().filter((members) => members.every(failsOver));
    await Promise.all(groups.map(finishGroup));
  }

  /** Returns whether the standby has all data. */
  async #armGroup(members: readonly GroupMember[], signal: AbortSignal): Promise<boolean> {
    const { client, clock, log, nodeName } = this.#context;
    const { fence, replicas } = this.#parts;
    for (const { name, volume } of members)
      if (holdOf(volume) !== undefined || (await this.#context.isInUse(name))) return false;
    if (!(await replicas.sendLastRound(members, signal))) return false;
    await fence.release(members.map(({ name }) => name));
    for (const { name, record } of members) {
      const stored = await changeRecord(client, name, clock.now(), (current) =>
        current.epoch === record.epoch && current.standby === record.standby
          ? withArmed(current, nodeName, true)
          : undefined,
      );
      if (stored !== undefined)
        log.info("armed automatic failover, because the standby has all data", { volume: name });
    }
    return true;
  }

  #warn(message: string): (error: unknown) => undefined {
    return (error) => void this.#context.log.warn(message, { error: describeError(error) });
  }
}
