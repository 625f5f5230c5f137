/**
 * Tells a version that keeps crashing from one that waits for another service. See "Crashes" in
 * ../../judge/trial/DESIGN.md.
 */
import { readPortChecks } from "../../../client/rest/checks.ts";
import { containerStatusesOf, wasInterrupted } from "../../../health/diagnosis/pod_view.ts";
import type { Pod } from "../../../kinds/core/pod.ts";
import type { Observed } from "../../../kinds/kind.ts";
import { timeMs } from "../../../kinds/meta/timestamp.ts";
import { imagePortsOf } from "../../../wherry_api/deploy/image_ports.ts";
import { describeLive } from "../../../wherry_api/deploy/service_description.ts";
import type { PortCheck } from "../../../wherry_api/networking/checks.ts";
import type { DeployContext } from "../api/context.ts";
import { keyOf, type ObjectRef } from "../objects/manifest.ts";
import { containersOf } from "../objects/workloads.ts";
import type { StoredTrial } from "../releases/release.ts";
import { hasListened } from "./baseline.ts";
import { readinessOf } from "./judge.ts";
import type { LiveWorkload } from "./workloads.ts";

export interface Crash {
  readonly startedAtMs: number;
  readonly endedAtMs: number;
  /** Since when every other service with a port had been listening. Undefined if one was not, or that is unknown. */
  readonly othersListenSinceMs: number | undefined;
}

const minSpanMs = 15_000;
/** How long a service may take to exit after it has failed to reach its database. */
const exitDelayMs = 5000;

const counts = ({ startedAtMs, othersListenSinceMs: sinceMs }: Crash) =>
  sinceMs !== undefined && startedAtMs >= sinceMs;

/** `isOnlyVersion` is true if the release has served, and the old version has gone. */
export function failsEarly(crashes: readonly Crash[], isOnlyVersion: boolean): boolean {
  const times = crashes.filter(counts).map(({ endedAtMs }) => endedAtMs);
  return times.length >= (isOnlyVersion ? 2 : 3) && Math.max(...times) - Math.min(...times) >= minSpanMs;
}

export interface CrashVerdict {
  /** The workload whose crash has failed the release early. */
  readonly failing?: ObjectRef | undefined;
  /** Those whose last run started before another service listened, as it does now. They deserve another run. */
  readonly excused: readonly ObjectRef[];
  readonly starters?: readonly Starter[];
}

/** A service that was seen to start, and whose start may be the reason for another's crash. */
interface Starter {
  /** Those whose crashes it excuses. */
  readonly excuses: readonly ObjectRef[];
  readonly untilMs: number;
}

type Context = Pick<DeployContext, "api" | "clock">;
type Before = Pick<StoredTrial, "startedAt" | "baseline"> | undefined;

/** Remembers what a pod's status forgets. It counts only what it has seen, so a new one errs on the side of waiting. */
export class CrashCount {
  /** By container ID. */
  readonly #crashes = new Map<string, Crash & { readonly podUid: string }>();
  /** By `runOf`. It is 0 for a pod without a port. */
  readonly #listensSinceMs = new Map<string, number>();
  /** By `keyOf`. */
  readonly #starters = new Map<string, Starter & { readonly isStarting: boolean }>();

  /** `workloads` are the app's, and `judged` those whose crashes count. `before` shows what listened already. */
  async observe(context: Context, workloads: readonly LiveWorkload[], judged: readonly ObjectRef[], before?: Before) {
    const own = workloads.filter(({ ref }) => judged.some((one) => keyOf(one) === keyOf(ref)));
    const nowMs = context.clock.now();
    const awaited = workloads.filter(
      (one) => (own.some((other) => other !== one) || isDatabase(one)) && mayListen(one, nowMs),
    );
    await this.#findListeners(context, awaited, before);
    const starters = awaited.filter((one) => isDatabase(one) || (own.includes(one) && shouldListen(one, before)));
    for (const starter of starters) {
      const key = keyOf(starter.ref);
      const isStarting = this.#listeningTimesOf(starter).includes(undefined) && !readinessOf(starter, nowMs).failure;
      if (!isStarting && !this.#starters.get(key)?.isStarting) continue;
      // A worker has the ports of its web server's image, and never listens.
      const others = workloads.filter((one) => one !== starter && (isDatabase(starter) || !sharesImage(one, starter)));
      this.#starters.set(key, { excuses: others.map(({ ref }) => ref), untilMs: nowMs + exitDelayMs, isStarting });
    }
    for (const workload of own) {
      const times = awaited.filter((one) => one !== workload).flatMap((one) => this.#listeningTimesOf(one));
      const othersListenSinceMs = times.every((ms) => ms !== undefined) ? Math.max(0, ...times) : undefined;
      for (const pod of workload.currentPods ?? [])
        for (const { id, ...run } of crashedRunsOf(pod)) {
          const seen = this.#crashes.get(id);
          if (seen?.othersListenSinceMs !== undefined) continue;
          // It ended before the others listened, whatever the clocks say.
          const sinceMs = seen && othersListenSinceMs !== undefined ? run.endedAtMs + 1 : othersListenSinceMs;
          this.#crashes.set(id, { ...run, othersListenSinceMs: sinceMs, podUid: pod.metadata.uid });
        }
    }
    return own;
  }

  /** Takes the result of `observe`. Only the current pods count, because others have a previous version. */
  verdict(own: readonly LiveWorkload[], hasServed: boolean, nowMs: number): CrashVerdict {
    const crashes = own
      .flatMap((workload) =>
        [...this.#crashes.values()]
          .filter(({ podUid }) => workload.currentPods?.some(({ metadata }) => metadata.uid === podUid))
          .map((crash) => ({ ...crash, workload })),
      )
      .sort((a, b) => b.endedAtMs - a.endedAtMs);
    const last = crashes.find(counts)?.workload;
    const isOnlyVersion = hasServed && last !== undefined && !readinessOf(last, nowMs).hasOldPods;
    const excused = own.filter((one) => {
      const crash = crashes.find(({ workload }) => workload === one);
      return crash?.othersListenSinceMs !== undefined && !counts(crash);
    });
    return {
      failing: failsEarly(crashes, isOnlyVersion) ? last?.ref : undefined,
      excused: excused.map(({ ref }) => ref),
      starters: [...this.#starters.values()],
    };
  }

  #listeningTimesOf({ currentPods = [] }: LiveWorkload): (number | undefined)[] {
    return currentPods.length === 0 ? [undefined] : currentPods.map((pod) => this.#listensSinceMs.get(runOf(pod)));
  }

  async #findListeners({ api, clock }: Context, workloads: readonly LiveWorkload[], before: Before): Promise<void> {
    const unknown = workloads
      .flatMap(({ ref, currentPods = [] }) => currentPods.map((pod) => ({ ref, pod })))
      .filter(({ pod }) => pod.status.phase === "Running" && !this.#listensSinceMs.has(runOf(pod)));
    for (const [namespace, pods] of Map.groupBy(unknown, ({ ref }) => ref.namespace)) {
      const checks = await readPortChecks(api, namespace, { isFresh: true, namesLostPods: true });
      for (const { ref, pod } of pods) {
        const { name, creationTimestamp } = pod.metadata;
        const own = checks.filter((one) => one.pod === name);
        const sockets = own.length > 0 ? [] : await readPortChecks(api, namespace, { isFresh: true, pod: name });
        const state = stateOf(pod, own, sockets);
        const starts = [creationTimestamp, ...containerStatusesOf(pod).map((one) => one.state?.running?.startedAt)];
        const isOld = starts.every((time) => (timeMs(time) ?? 0) < (timeMs(before?.startedAt) ?? 0));
        const wasListening = isOld && before?.baseline !== undefined && hasListened(before.baseline, ref);
        if (state === "noPort" || state === "listening")
          this.#listensSinceMs.set(runOf(pod), state === "noPort" || wasListening ? 0 : clock.now());
      }
    }
  }
}

const isDatabase = ({ object, currentPods }: LiveWorkload) =>
  containersOf(object).some((container) => describeLive(object, container, currentPods).isServer);

/** True if the deploy has added the service, or if its previous version listened. */
function shouldListen({ ref, object }: LiveWorkload, before: Before): boolean {
  if (before === undefined) return false;
  const isAdded = (timeMs(object.metadata?.creationTimestamp) ?? 0) >= (timeMs(before.startedAt) ?? 0);
  return isAdded || (before.baseline !== undefined && hasListened(before.baseline, ref));
}

const sharesImage = (a: LiveWorkload, b: LiveWorkload) =>
  containersOf(a.object).some(({ image }) => containersOf(b.object).some((one) => one.image === image));

const mayListen = (workload: LiveWorkload, nowMs: number) =>
  workload.ref.kind !== "Job" && !/^(idle|completed)$/.test(readinessOf(workload, nowMs).stage);

/** Changes whenever one of the pod's containers ends or starts. */
const runOf = (pod: Observed<Pod>) =>
  `${pod.metadata.uid} ${containerStatusesOf(pod).map(({ restartCount, state }) => `${restartCount}${!state?.running}`)}`;

/** `checks` cover the ports of its Services and probes. Without such ports, those of the image and the spec count. */
function stateOf(pod: Observed<Pod>, checks: readonly PortCheck[], sockets: readonly PortCheck[]) {
  if (checks.length > 0) return checks.some(({ result }) => result === "open") ? "listening" : "silent";
  const listening = sockets.find((one) => one.pod === pod.metadata.name)?.listening;
  if (listening === undefined) return "unknown";
  const ports = [...imagePortsOf(pod), ...pod.spec.containers.flatMap((one) => one.ports ?? [])];
  if (ports.length === 0) return "noPort";
  const isOpen = reachablePorts(listening).some((port) => ports.some((one) => one.containerPort === port));
  return isOpen ? "listening" : "silent";
}

export const reachablePorts = (sockets: PortCheck["listening"]): number[] =>
  sockets.flatMap(({ address, port }) => (/^(127\.|::1$)/.test(address) ? [] : port));

function crashedRunsOf(pod: Observed<Pod>) {
  return containerStatusesOf(pod).flatMap((status) =>
    [status.state?.terminated, status.lastState?.terminated].flatMap((exit) => {
      const startedAtMs = timeMs(exit?.startedAt);
      const endedAtMs = timeMs(exit?.finishedAt);
      if (!exit?.exitCode || !startedAtMs || !endedAtMs || wasInterrupted(pod, status)) return [];
      return { id: exit.containerID ?? `${pod.metadata.uid} ${status.name} ${endedAtMs}`, startedAtMs, endedAtMs };
    }),
  );
}
