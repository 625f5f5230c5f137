/** Finds the moment at which a container has finished starting. */
import type { Pod } from "../../../kinds/core/pod.ts";
import type { Observed } from "../../../kinds/kind.ts";
import { timeMs } from "../../../kinds/meta/timestamp.ts";
import { listeningSockets } from "../../../lib/socket_table.ts";
import type { ObservedContainer } from "../../../node/container/runtime.ts";
import type { KernelFiles } from "../../../node/metrics/kernel_files.ts";
import { isSidecar } from "../../../node/pod/actions.ts";

/** How long a container that never listens counts as starting. */
export const shortStartMs = 10_000;
/** How long Wherry waits for a container to listen. */
const maxStartMs = 300_000;

export interface StartObservation {
  readonly container: ObservedContainer;
  readonly pod: Observed<Pod> | undefined;
  readonly nowMs: number;
  /** False if Wherry has not seen the container for a while, so its port may have opened long ago. */
  readonly isWatched: boolean;
  /** When it was first seen to listen. */
  readonly listenedMs: number | undefined;
  /** Whether connections wait for it, and it has taken none since the last call. */
  hasBacklog(): boolean;
}

/** Services that share a network are the containers and sidecars of one pod. */
export const serviceContainerOf = ({ containers, initContainers }: Observed<Pod>["spec"], name: string) =>
  [...containers, ...(initContainers ?? []).filter(isSidecar)].find((container) => container.name === name);

/** `atMs` is only an assumption while `isFinal` is false. */
export function startEndOf(observation: StartObservation): { readonly atMs: number; readonly isFinal: boolean } {
  const { container, pod, nowMs, isWatched, listenedMs } = observation;
  const startedMs = container.startedAtMs ?? container.createdAtMs;
  const spec = pod && serviceContainerOf(pod.spec, container.name);
  const hasProbe = (spec?.startupProbe ?? spec?.readinessProbe) !== undefined;
  const statuses = [...(pod?.status.containerStatuses ?? []), ...(pod?.status.initContainerStatuses ?? [])];
  const isReady = statuses.some((one) => one.ready && one.containerID?.endsWith(container.id));
  const isFinal = nowMs >= startedMs + maxStartMs;
  // Gunicorn listens before it loads the app, and leaves the probe's connection waiting until then.
  if (isWatched && listenedMs !== undefined && ((hasProbe && !isReady) || observation.hasBacklog()))
    return { atMs: listenedMs, isFinal };
  if ((hasProbe && isReady) || listenedMs !== undefined) {
    if (isWatched) return { atMs: nowMs, isFinal: true };
    // A condition's time is rounded down to a second.
    const readyMs = timeMs(pod?.status.conditions?.find(({ type }) => type === "ContainersReady")?.lastTransitionTime);
    const isPlausible = hasProbe && isReady && readyMs !== undefined && readyMs < startedMs + maxStartMs;
    return { atMs: Math.min(nowMs, isPlausible ? readyMs + 1000 : startedMs + shortStartMs), isFinal: true };
  }
  const isExpected = !isFinal && (hasProbe || Boolean(spec?.ports?.length));
  return { atMs: startedMs + (isExpected ? maxStartMs : shortStartMs), isFinal };
}

/** A socket table takes milliseconds to read, so it is read only if the number of its sockets has changed. */
export class PortWatch {
  readonly #counts = new Map<string, string | undefined>();
  #listenedMs: number | undefined;
  #backlog = 0;

  look(kernelFiles: KernelFiles, sandboxPid: number | undefined, nowMs: number) {
    const read = (name: string) => kernelFiles.read(`/proc/${sandboxPid}/net/${name}`) ?? "";
    if (this.#listenedMs === undefined && this.#hasBegunListening(read)) this.#listenedMs = nowMs;
    const hasBacklog = () => {
      // A listening socket's receive queue counts the connections that it has not accepted.
      const queues = [...(read("tcp") + read("tcp6")).matchAll(/ 0A [0-9A-F]{8}:([0-9A-F]{8}) /g)];
      const previous = this.#backlog;
      this.#backlog = queues.reduce((sum, [, hex = ""]) => sum + Number.parseInt(hex, 16), 0);
      return this.#backlog > 0 && this.#backlog >= previous;
    };
    return { listenedMs: this.#listenedMs, hasBacklog };
  }

  #hasBegunListening(read: (name: string) => string): boolean {
    return ["", "6"].some((family) => {
      const count = /^TCP6?: inuse (\d+)/m.exec(read(`sockstat${family}`))?.[1];
      const isSame = count !== undefined && count === (this.#counts.get(family) ?? "0");
      this.#counts.set(family, count);
      return !isSame && listeningSockets(read(`tcp${family}`)).some(({ address }) => !/^(127\.|::1$)/.test(address));
    });
  }
}
