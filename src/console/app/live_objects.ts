/**
 * Lists of API objects for the console's views. Each list is kept up to date for as long as a view uses it.
 */

import { nextBackoffMs } from "../../lib/backoff.ts";
import { ApiFailure, fetchApi, fetchJson } from "./api.ts";
import { withQuery, withStaleRead } from "./model/paths.ts";
import { type Column, keyOfRow } from "./model/table.ts";

export interface LiveObject {
  readonly metadata: {
    readonly uid?: string | undefined;
    readonly namespace?: string | undefined;
    readonly name?: string | undefined;
  };
}

export interface LiveState<T> {
  readonly items: readonly T[];
  /** Only a table has columns. */
  readonly columns: readonly Column[];
  readonly loaded: boolean;
  /** The error of the last list or watch request. While it is set, `items` may be stale. */
  readonly failure: ApiFailure | undefined;
}

/** Complete objects, only their metadata, or the rows of a server-side Table. */
export type ListFormat = "objects" | "metadata" | "table";

const mediaTypeFor = (kind: string) => `application/json;as=${kind};v=v1;g=meta.k8s.io`;
const acceptHeaders: Readonly<Record<ListFormat, { readonly list: string; readonly watch: string }>> = {
  objects: { list: "application/json", watch: "application/json" },
  metadata: { list: mediaTypeFor("PartialObjectMetadataList"), watch: mediaTypeFor("PartialObjectMetadata") },
  table: { list: mediaTypeFor("Table"), watch: mediaTypeFor("Table") },
};

/** A list, a table, or the object of a watch event. */
interface ListOrWatchPayload {
  readonly metadata: LiveObject["metadata"] & { readonly resourceVersion?: string };
  readonly items?: readonly LiveObject[];
  readonly columnDefinitions?: readonly Column[] | null;
  readonly rows?: readonly { readonly cells: readonly unknown[]; readonly object: LiveObject }[];
}

/** The minimum time between renders. Changes that arrive in between are rendered together. */
const minRenderIntervalMs = 250;
/** The polling interval for resources that cannot be watched, such as metrics. */
const pollIntervalMs = 5000;
/** The polling interval that takes the place of watches over HTTP/1.1. */
const http1PollIntervalMs = 2000;
const minBackoffMs = 500;
const maxBackoffMs = 10_000;
/** How long an unused list is retained, so that the next view need not load it again. */
const retainMs = 15_000;

/** Over HTTP/1.1, all tabs share six connections, and each watch would keep one. */
function canWatch(): boolean {
  const [page] = performance.getEntriesByType("navigation") as PerformanceNavigationTiming[];
  return /^h[23]/.test(page?.nextHopProtocol ?? "");
}

/** A tab in the background leaves the connections to the others. */
async function waitForNextPoll(intervalMs: number): Promise<void> {
  await new Promise((resolve) => setTimeout(resolve, intervalMs));
  if (document.hidden)
    await new Promise((resolve) => document.addEventListener("visibilitychange", resolve, { once: true }));
}

export class LiveObjects<T extends LiveObject> {
  readonly #path: string;
  readonly #format: ListFormat;
  readonly #objects = new Map<string, T>();
  readonly #subscribers = new Set<() => void>();
  #abortController: AbortController | undefined;
  #idleTimer: ReturnType<typeof setTimeout> | undefined;
  #isRenderScheduled = false;
  #lastRenderMs = Number.NEGATIVE_INFINITY;
  #pendingState: Omit<LiveState<T>, "items"> = { columns: [], loaded: false, failure: undefined };
  state: LiveState<T> = { items: [], columns: [], loaded: false, failure: undefined };

  constructor(path: string, format: ListFormat) {
    this.#format = format;
    this.#path = path;
  }

  /**
   * Calls `callback` whenever the list changes, and starts the watch if necessary. Returns a function that
   * unsubscribes.
   */
  subscribe(callback: () => void): () => void {
    this.#subscribers.add(callback);
    clearTimeout(this.#idleTimer);
    if (this.#abortController === undefined) {
      this.#abortController = new AbortController();
      void this.#run(this.#abortController.signal);
    }
    return () => {
      this.#subscribers.delete(callback);
      if (this.#subscribers.size > 0) return;
      this.#idleTimer = setTimeout(() => {
        this.#abortController?.abort();
        this.#abortController = undefined;
        this.#objects.clear();
        this.#pendingState = { columns: [], loaded: false, failure: undefined };
        this.state = { ...this.#pendingState, items: [] };
      }, retainMs);
    };
  }

  async #run(signal: AbortSignal): Promise<void> {
    let backoffMs = minBackoffMs;
    let shownList: string | undefined;
    while (!signal.aborted) {
      try {
        const list = await fetchJson<ListOrWatchPayload>(withStaleRead(this.#path), {
          signal,
          accept: acceptHeaders[this.#format].list,
        });
        const items = this.#itemsOf(list, list.items ?? []);
        const isPolled = !list.metadata.resourceVersion || !canWatch();
        // A poll that finds no change must not make the views compute everything again.
        const text = isPolled ? JSON.stringify(items) : undefined;
        if (text === undefined || text !== shownList || this.#pendingState.failure) {
          this.#objects.clear();
          for (const item of items) this.#objects.set(keyOfRow(item), item);
          this.#notify({ failure: undefined, loaded: true, columns: list.columnDefinitions ?? [] });
        }
        shownList = text;
        backoffMs = minBackoffMs;
        const resourceVersion = list.metadata.resourceVersion;
        if (!resourceVersion) await waitForNextPoll(pollIntervalMs);
        else if (isPolled) await waitForNextPoll(http1PollIntervalMs);
        else {
          // A proxy may cut an idle watch. The next list shows whether the server is still there.
          await this.#applyWatchEvents(resourceVersion, signal).catch((error: unknown) => {
            if (error instanceof ApiFailure) throw error;
          });
          await new Promise((resolve) => setTimeout(resolve, minBackoffMs));
        }
      } catch (error) {
        if (signal.aborted) return;
        const failure = error instanceof ApiFailure ? error : new ApiFailure(0, String(error));
        // 405 means that the resource cannot be watched. It is listed again instead, so no failure is shown.
        if (failure.status !== 405) this.#notify({ failure });
        // Wait for the longest back-off after a client error, because an immediate retry would be rejected too.
        if (failure.status >= 400 && failure.status <= 405) backoffMs = maxBackoffMs;
        await new Promise((resolve) => setTimeout(resolve, backoffMs));
        backoffMs = nextBackoffMs(backoffMs, maxBackoffMs);
      }
    }
  }

  /** Applies watch events until the server closes the watch. The caller then lists again. */
  async #applyWatchEvents(resourceVersion: string, signal: AbortSignal): Promise<void> {
    const query = `watch=true&allowWatchBookmarks=true&resourceVersion=${resourceVersion}`;
    const response = await fetchApi(withQuery(this.#path, query), {
      signal,
      accept: acceptHeaders[this.#format].watch,
    });
    for await (const line of linesOf(response)) {
      const { type, object } = JSON.parse(line) as { readonly type: string; readonly object: ListOrWatchPayload };
      if (type === "ERROR") return;
      if (type === "BOOKMARK") continue;
      for (const item of this.#itemsOf(object, [object]))
        if (type === "DELETED") this.#objects.delete(keyOfRow(item));
        else this.#objects.set(keyOfRow(item), item);
      this.#notify({});
    }
  }

  #itemsOf({ rows = [] }: ListOrWatchPayload, objects: readonly LiveObject[]): readonly T[] {
    const items =
      this.#format === "table" ? rows.map(({ cells, object }) => ({ cells, metadata: object.metadata })) : objects;
    // Safe cast, as long as the caller's type parameter matches the path and the format.
    return items as readonly T[];
  }

  #notify(changes: Partial<LiveState<T>>): void {
    this.#pendingState = { ...this.#pendingState, ...changes };
    if (this.#isRenderScheduled) return;
    this.#isRenderScheduled = true;
    const render = () => {
      this.#isRenderScheduled = false;
      this.#lastRenderMs = performance.now();
      this.state = { ...this.#pendingState, items: [...this.#objects.values()] };
      for (const callback of this.#subscribers) callback();
    };
    setTimeout(render, Math.max(0, this.#lastRenderMs + minRenderIntervalMs - performance.now()));
  }
}

/** Yields the lines of a response as they arrive. */
export async function* linesOf(response: Response): AsyncGenerator<string> {
  const reader = response.body?.pipeThrough(new TextDecoderStream()).getReader();
  let partialLine = "";
  for (;;) {
    const chunk = await reader?.read();
    if (chunk === undefined || chunk.done) break;
    const lines = (partialLine + chunk.value).split("\n");
    partialLine = lines.pop() ?? "";
    yield* lines;
  }
  if (partialLine !== "") yield partialLine;
}

const lists = new Map<string, LiveObjects<LiveObject>>();

/** Returns the live list for a path and format, which all views share. */
export function liveObjects<T extends LiveObject>(path: string, format: ListFormat): LiveObjects<T> {
  const list = lists.get(`${format} ${path}`) ?? new LiveObjects<LiveObject>(path, format);
  lists.set(`${format} ${path}`, list);
  // Safe cast, as long as the caller's type parameter matches the path.
  return list as unknown as LiveObjects<T>;
}
