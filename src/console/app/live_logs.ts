/** Follows container logs across container restarts and server outages, without duplicate lines. */
import type { Pod } from "../../kinds/core/pod.ts";
import type { Observed } from "../../kinds/kind.ts";
import { fetchApi } from "./api.ts";
import { linesOf } from "./live_objects.ts";
import { parseTimestampedLine } from "./model/log_lines.ts";
import { pathOf, withStaleRead } from "./model/paths.ts";

export interface LogSource {
  /** A unique key, made of the pod's UID and the container's name. */
  readonly key: string;
  /** The prefix that is displayed before each line. */
  readonly label: string;
  readonly path: string;
  readonly restarts: number;
  readonly isRunning: boolean;
}

/** Returns a log source for each container that has started, with the running containers first. */
export function sourcesOf(pods: readonly Observed<Pod>[]): LogSource[] {
  return pods
    .flatMap(({ metadata: { uid, namespace, name: pod }, status }) => {
      const containerStatuses = [...(status.initContainerStatuses ?? []), ...(status.containerStatuses ?? [])];
      return containerStatuses
        .filter(({ state, lastState }) => state?.running ?? state?.terminated ?? lastState?.terminated)
        .map(({ name, state, restartCount = 0 }) => ({
          key: `${uid}/${name}`,
          label: containerStatuses.length > 1 ? `${pod}/${name}` : pod,
          path: withStaleRead(`${pathOf("v1", "pods", namespace, pod)}/log?container=${name}&timestamps=true`),
          restarts: restartCount,
          isRunning: state?.running !== undefined,
        }));
    })
    .sort((a, b) => Number(b.isRunning) - Number(a.isRunning));
}

const retryDelayMs = 2000;
const tailLines = 200;

export class LiveLogs {
  readonly #onLine: (label: string, text: string, atMs: number) => void;
  readonly #followed = new Map<string, { source: LogSource; readonly abortController: AbortController }>();

  constructor(onLine: (label: string, text: string, atMs: number) => void) {
    this.#onLine = onLine;
  }

  /** Follows these sources, and stops following all others. */
  follow(sources: readonly LogSource[]): void {
    const wantedKeys = new Set(sources.map(({ key }) => key));
    for (const [key, { abortController }] of this.#followed) {
      if (wantedKeys.has(key)) continue;
      abortController.abort();
      this.#followed.delete(key);
    }
    for (const source of sources) {
      const existing = this.#followed.get(source.key);
      if (existing !== undefined) existing.source = source;
      else {
        const followed = { source, abortController: new AbortController() };
        this.#followed.set(source.key, followed);
        void this.#run(() => followed.source, followed.abortController.signal);
      }
    }
  }

  async #run(currentSource: () => LogSource, signal: AbortSignal): Promise<void> {
    let lastTimestamp = "";
    const read = async (query: string) => {
      const { path, label } = currentSource();
      const resumeAfter = lastTimestamp;
      const startQuery = resumeAfter === "" ? `tailLines=${tailLines}` : `sinceTime=${resumeAfter.slice(0, 19)}Z`;
      for await (const line of linesOf(await fetchApi(`${path}&${startQuery}&${query}`, { accept: "*/*", signal }))) {
        const { time, text } = parseTimestampedLine(line) ?? {};
        if (time === undefined || text === undefined || time <= resumeAfter) continue;
        lastTimestamp = time;
        this.#onLine(label, text, Date.parse(time));
      }
    };
    // These two restart counts prevent reading a finished log twice. The first is saved after a `follow=true` read
    // ends, and is -1 until then. The second is saved after a `previous=true` read, which gets the log from before the
    // latest restart.
    let [restartCountAtLastFollow, restartCountAtLastPreviousLogRead] = [-1, 0];
    let lastError = "";
    while (!signal.aborted) {
      const { restarts, isRunning, label } = currentSource();
      try {
        // Ignore errors, because the previous container may already have been removed.
        if (restarts > restartCountAtLastPreviousLogRead) await read("previous=true").catch(() => undefined);
        restartCountAtLastPreviousLogRead = restarts;
        if (isRunning || restartCountAtLastFollow !== restarts) await read("follow=true");
        restartCountAtLastFollow = restarts;
      } catch (error) {
        const message = error instanceof Error ? error.message : String(error);
        if (!signal.aborted && message !== lastError) this.#onLine(label, `[${message}]`, Date.now());
        lastError = message;
      }
      await new Promise((resolve) => setTimeout(resolve, retryDelayMs));
    }
  }
}
