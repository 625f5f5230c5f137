/** API lists that a watch keeps up to date while a view uses them. */

import { nextBackoffMs } from "../../../lib/backoff.ts";
import { ApiFailure, call, read } from "./api.ts";
import { withoutQuorum, withQuery } from "./model/paths.ts";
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
  /** Set while the list may be stale. */
  readonly failure: ApiFailure | undefined;
}

/** Complete objects, only their metadata, or the rows of a server-side Table. */
export type ListFormat = "objects" | "metadata" | "table";

const as = (kind: string) => `application/json;as=${kind};v=v1;g=meta.k8s.io`;
const accepted: Readonly<Record<ListFormat, { readonly list: string; readonly watch: string }>> = {
  objects: { list: "application/json", watch: "application/json" },
  metadata: { list: as("PartialObjectMetadataList"), watch: as("PartialObjectMetadata") },
  table: { list: as("Table"), watch: as("Table") },
};

/** A list, a table, or the object of a watch event. */
interface WatchPayload {
  readonly metadata: LiveObject["metadata"] & { readonly resourceVersion?: string };
  readonly items?: readonly LiveObject[];
  readonly columnDefinitions?: readonly Column[] | null;
  readonly rows?: readonly { readonly cells: readonly unknown[]; readonly object: LiveObject }[];
}

/** The changes within this time are rendered together. */
const drawEveryMs = 250;
/** The polling interval for resources that cannot be watched, such as metrics. */
const unwatchedMs = 5000;
const minBackoffMs = 500;
const maxBackoffMs = 10_000;
/** How long an unused list is retained, so that the next view need not load it again. */
const retainMs = 15_000;

export class LiveObjects<T extends LiveObject> {
  readonly #path: string;
  readonly #format: ListFormat;
  readonly #objects = new Map<string, T>();
  readonly #watchers = new Set<() => void>();
  #abortController: AbortController | undefined;
  #idle: ReturnType<typeof setTimeout> | undefined;
  #isDue = false;
  #notifiedMs = Number.NEGATIVE_INFINITY;
  #next: Omit<LiveState<T>, "items"> = { columns: [], loaded: false, failure: undefined };
  state: LiveState<T> = { items: [], columns: [], loaded: false, failure: undefined };

  constructor(path: string, format: ListFormat) {
    this.#format = format;
    this.#path = path;
  }

  /** Returns a function that unsubscribes. */
  watch(callback: () => void): () => void {
    this.#watchers.add(callback);
    clearTimeout(this.#idle);
    if (this.#abortController === undefined) {
      this.#abortController = new AbortController();
      void this.#run(this.#abortController.signal);
    }
    return () => {
      this.#watchers.delete(callback);
      if (this.#watchers.size > 0) return;
      this.#idle = setTimeout(() => {
        this.#abortController?.abort();
        this.#abortController = undefined;
        this.#objects.clear();
        this.#next = { columns: [], loaded: false, failure: undefined };
        this.state = { ...this.#next, items: [] };
      }, retainMs);
    };
  }

  async #run(signal: AbortSignal): Promise<void> {
    let backoffMs = minBackoffMs;
    while (!signal.aborted) {
      try {
        const list = await read<WatchPayload>(withoutQuorum(this.#path), {
          signal,
          accept: accepted[this.#format].list,
        });
        this.#objects.clear();
        for (const item of this.#itemsOf(list, list.items ?? [])) this.#objects.set(keyOfRow(item), item);
        this.#notify({ failure: undefined, loaded: true, columns: list.columnDefinitions ?? [] });
        backoffMs = minBackoffMs;
        const from = list.metadata.resourceVersion;
        if (from) await this.#follow(from, signal);
        await new Promise((resolve) => setTimeout(resolve, from ? minBackoffMs : unwatchedMs));
      } catch (error) {
        if (signal.aborted) return;
        const failure = error instanceof ApiFailure ? error : new ApiFailure(0, String(error));
        if (failure.status !== 405) this.#notify({ failure });
        // An immediate retry would be denied too.
        if (failure.status >= 400 && failure.status <= 405) backoffMs = maxBackoffMs;
        await new Promise((resolve) => setTimeout(resolve, backoffMs));
        backoffMs = nextBackoffMs(backoffMs, maxBackoffMs);
      }
    }
  }

  /** Resolves when the server closes the watch. The caller then lists again. */
  async #follow(from: string, signal: AbortSignal): Promise<void> {
    const query = `watch=true&allowWatchBookmarks=true&resourceVersion=${from}`;
    const response = await call(withQuery(this.#path, query), { signal, accept: accepted[this.#format].watch });
    for await (const line of linesOf(response)) {
      const { type, object } = JSON.parse(line) as { readonly type: string; readonly object: WatchPayload };
      if (type === "ERROR") return;
      if (type === "BOOKMARK") continue;
      for (const item of this.#itemsOf(object, [object]))
        if (type === "DELETED") this.#objects.delete(keyOfRow(item));
        else this.#objects.set(keyOfRow(item), item);
      this.#notify({});
    }
  }

  #itemsOf({ rows = [] }: WatchPayload, objects: readonly LiveObject[]): readonly T[] {
    const items =
      this.#format === "table" ? rows.map(({ cells, object }) => ({ cells, metadata: object.metadata })) : objects;
    // The caller's type parameter must match the path and the format.
    return items as readonly T[];
  }

  #notify(changes: Partial<LiveState<T>>): void {
    this.#next = { ...this.#next, ...changes };
    if (this.#isDue) return;
    this.#isDue = true;
    const draw = () => {
      this.#isDue = false;
      this.#notifiedMs = performance.now();
      this.state = { ...this.#next, items: [...this.#objects.values()] };
      for (const callback of this.#watchers) callback();
    };
    setTimeout(draw, Math.max(0, this.#notifiedMs + drawEveryMs - performance.now()));
  }
}

/** Yields the lines of a response as they arrive. */
export async function* linesOf(response: Response): AsyncGenerator<string> {
  const reader = response.body?.pipeThrough(new TextDecoderStream()).getReader();
  let rest = "";
  for (;;) {
    const chunk = await reader?.read();
    if (chunk === undefined || chunk.done) break;
    const lines = (rest + chunk.value).split("\n");
    rest = lines.pop() ?? "";
    yield* lines;
  }
  if (rest !== "") yield rest;
}

const lists = new Map<string, LiveObjects<LiveObject>>();

/** All views share one list for each path and format. */
export function liveObjects<T extends LiveObject>(path: string, format: ListFormat): LiveObjects<T> {
  const known = lists.get(`${format} ${path}`) ?? new LiveObjects<LiveObject>(path, format);
  lists.set(`${format} ${path}`, known);
  // The caller's type parameter must match the path.
  return known as unknown as LiveObjects<T>;
}
