/** Copies the files of a stopped container into one that has not started. */
import { abortAfter, type Clock, sleep } from "../../../env/clock.ts";
import { type ContainerRuntime, RuntimeError } from "../../../node/container/runtime.ts";
import { archiveOf, type OpenFound, treeHeadersOf } from "./archive.ts";
import type { AppContainers } from "./containers.ts";
import type { Layers } from "./layers.ts";
import { type FoundFile, needsPutBack, type TreeEntry } from "./records.ts";
import type { SavedSets } from "./saved_sets.ts";
import type { Scan } from "./scan.ts";

export interface EarlierFilesOptions {
  readonly clock: Clock;
  readonly layers: Layers;
  readonly containers: AppContainers;
  readonly sets: SavedSets;
  readonly signal: AbortSignal;
}

type Use = (scan: Scan, open: OpenFound) => Promise<void>;

/** Calls `use` with the container's files. Returns false if they are not there. */
export type Reader = (use: Use) => Promise<boolean>;

const copyTimeoutMs = 30 * 60_000;
const pollMs = 100;

const trackedOf = ({ containers }: EarlierFilesOptions, id: string) =>
  containers.all().find(({ record }) => record.origin.id === id);

/** The container's layer comes first, because it has no limits, and need not wait for a save. */
export function readersOf(options: EarlierFilesOptions, id: string): Reader[] {
  const { containers, layers, sets } = options;
  const fromLayer: Reader = async (use) => {
    const tracked = trackedOf(options, id);
    const read = (scan: Scan, layer: string) => use(scan, ({ path }) => layers.open(layer, path)).then(() => true);
    return (tracked && (await containers.readLayer(tracked, read))) ?? false;
  };
  const fromSet: Reader = async (use) => {
    await trackedOf(options, id)?.saving;
    const set = sets.has(id) ? await sets.read(id) : undefined;
    if (set === undefined) return false;
    // Restored files give way without an alert, so what is left of them must not pass for the whole.
    if (set.gaps.length > 0 && set.files.filter(needsPutBack).every(({ isRestored }) => isRestored)) return false;
    await use(set, ({ digest = "" }) => sets.open(digest));
    return true;
  };
  return [fromLayer, fromSet];
}

/** Also waits for a container that has changed nothing, because it may write its data as it stops. */
export async function awaitStop(options: EarlierFilesOptions, id: string, timeoutMs: number): Promise<void> {
  const { clock, signal } = options;
  const tracked = trackedOf(options, id);
  const deadlineMs = clock.monotonicMs() + timeoutMs;
  while (tracked !== undefined && tracked.stoppedMs === undefined) {
    if (signal.aborted || clock.monotonicMs() > deadlineMs)
      throw new RuntimeError("Unknown", "waiting for the previous container to stop, to get its files");
    await sleep(clock, pollMs, signal);
  }
}

export interface Contents {
  readonly files: readonly FoundFile[];
  readonly tree: readonly TreeEntry[];
  readonly open: OpenFound;
}

/** Throws unless every file has arrived. */
export async function putContents(
  { clock, signal }: EarlierFilesOptions,
  runtime: ContainerRuntime,
  containerId: string,
  { files, tree, open }: Contents,
): Promise<void> {
  async function* archive() {
    yield* treeHeadersOf(tree, clock.now());
    yield* archiveOf(files, async (file) => (await open(file)) ?? Promise.reject(new Error(`${file.path} is gone`)));
  }
  const timeout = abortAfter(clock, copyTimeoutMs);
  try {
    await runtime.putFiles(containerId, archive(), AbortSignal.any([signal, timeout.signal]));
  } finally {
    timeout.cancel();
  }
}
