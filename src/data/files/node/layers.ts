/** Reads the directories of an overlay file system, whose contents a container or its image has chosen. */

export interface LayerEntry {
  readonly name: string;
  /** `other` is a link, a whiteout, a device, a socket or a FIFO. */
  readonly type: "file" | "directory" | "other" | "unreadable";
  /** Where a symbolic link points. */
  readonly target?: string | undefined;
  readonly bytes: number;
  readonly modifiedMs: number;
  /** The ctime, which a container cannot set. */
  readonly changedMs: number;
  readonly mode: number;
  readonly uid: number;
  readonly gid: number;
}

export interface LayerFile {
  /** The size when the file was opened. */
  readonly bytes: number;
  /** Returns fewer bytes only at the end of the file. */
  read(offset: number, length: number): Promise<Uint8Array>;
  close(): Promise<void>;
}

/** No method reads outside `layer` through a link, or opens anything but a regular file or a directory. */
export interface Layers {
  /** Returns at most `maxCount` entries, sorted by name, or undefined if `path` is not a directory. */
  list(layer: string, path: string, maxCount: number): Promise<readonly LayerEntry[] | undefined>;
  /** Returns the ctime, only to be compared with an earlier one: this method follows links above `path`. */
  changedMs(layer: string, path: string): Promise<number | undefined>;
  /** Returns undefined if `path` is not a regular file. */
  open(layer: string, path: string): Promise<LayerFile | undefined>;
}

/** A container's writable layer, and the layers of its image, the topmost first. */
export interface Overlay {
  readonly directory: string;
  readonly lowerDirectories: readonly string[];
}

const chunkBytes = 2 ** 20;

/** Yields exactly `file.bytes` bytes, or throws. */
export async function* chunksOf(file: Pick<LayerFile, "bytes" | "read">, path: string): AsyncGenerator<Uint8Array> {
  for (let offset = 0; offset < file.bytes; offset += chunkBytes) {
    const length = Math.min(chunkBytes, file.bytes - offset);
    const chunk = await file.read(offset, length);
    if (chunk.length < length) throw new Error(`${JSON.stringify(path)} became shorter while it was read. Try again`);
    yield chunk;
  }
}

export async function readHead(layers: Layers, layer: string, path: string): Promise<Uint8Array> {
  const file = await layers.open(layer, path);
  return file === undefined ? new Uint8Array() : file.read(0, 512).finally(() => file.close());
}

/** Limits the requests in the thread pool, which the API server shares. */
const batchSize = 32;

/** If a call fails, this throws only after the others have ended, so that the caller can clean up. */
export async function mapInBatches<T, R>(items: readonly T[], map: (item: T) => Promise<R>): Promise<R[]> {
  const results: R[] = [];
  for (let at = 0; at < items.length; at += batchSize) {
    const calls = items.slice(at, at + batchSize).map(map);
    await Promise.allSettled(calls);
    results.push(...(await Promise.all(calls)));
  }
  return results;
}
