/**
 * The ephemeral storage that pods use: their containers' writable layers and logs, and their ephemeral volumes. It is
 * measured on demand by a slow command, so a result may be a minute old.
 */
import type { Clock } from "../../env/clock.ts";
import type { Pod } from "../../kinds/core/pod.ts";
import type { Observed } from "../../kinds/kind.ts";
import type { PodFiles } from "../host.ts";
import type { RuntimeCache } from "../pod/runtime_cache.ts";
import type { DiskStats } from "./disk_stats.ts";

export interface PodDisksOptions {
  readonly clock: Clock;
  readonly disks: DiskStats;
  readonly files: Pick<PodFiles, "readFile">;
  readonly observed: RuntimeCache;
  readonly podsDir: string;
  /** Where the engine keeps its files; undefined until it has said so. */
  dockerRootDir(): Promise<string | undefined>;
  pods(): readonly Observed<Pod>[];
}

export interface PodDisk {
  /** By container. */
  readonly layers: ReadonlyMap<string, number>;
  readonly logs: ReadonlyMap<string, number>;
  /** Volumes on the node's disk that end with the pod, by name. */
  readonly volumes: ReadonlyMap<string, number>;
}

const textOf = (bytes: Uint8Array | undefined) => (bytes === undefined ? "" : new TextDecoder().decode(bytes).trim());

export class PodDisks {
  readonly #options: PodDisksOptions;
  /** Where a container's layer lies does not change. */
  readonly #layers = new Map<string, string>();
  #last: { readonly atMs: number; readonly found: Promise<ReadonlyMap<string, PodDisk>> } | undefined;

  constructor(options: PodDisksOptions) {
    this.#options = options;
  }

  /** By the pod's uid, at most `oldestMs` old. */
  usage(oldestMs: number): Promise<ReadonlyMap<string, PodDisk>> {
    const nowMs = this.#options.clock.monotonicMs();
    if (this.#last === undefined || nowMs - this.#last.atMs > oldestMs)
      this.#last = { atMs: nowMs, found: this.#look() };
    return this.#last.found;
  }

  async #look(): Promise<ReadonlyMap<string, PodDisk>> {
    const { observed, disks, podsDir, dockerRootDir, pods } = this.#options;
    const places: {
      readonly uid: string;
      readonly part: keyof PodDisk;
      readonly name: string;
      readonly path: string;
    }[] = [];
    const root = await dockerRootDir();
    const containers = observed.containers();
    for (const { id, name, pod } of root === undefined ? [] : containers) {
      const { uid } = pod;
      const layer = await this.#layerOf(id, `${root}`);
      if (layer !== undefined) places.push({ uid, part: "layers", name, path: layer });
      places.push({ uid, part: "logs", name, path: `${root}/containers/${id}` });
    }
    const present = new Set(containers.map(({ id }) => id));
    for (const id of this.#layers.keys()) if (!present.has(id)) this.#layers.delete(id);
    // In memory it takes nothing of the disk.
    for (const { metadata, spec } of pods())
      for (const { name, emptyDir } of spec.volumes ?? [])
        if (emptyDir !== undefined && emptyDir.medium !== "Memory")
          places.push({
            uid: metadata.uid,
            part: "volumes",
            name,
            path: `${podsDir}/${metadata.uid}/volumes/kubernetes.io~empty-dir/${name}`,
          });
    const taken = await disks.taken(places.map(({ path }) => path));
    const found = new Map<string, Record<keyof PodDisk, Map<string, number>>>();
    for (const { uid, part, name, path } of places) {
      const disk = found.get(uid) ?? { layers: new Map(), logs: new Map(), volumes: new Map() };
      found.set(uid, disk);
      // A container that was started again has its last instance's files too.
      disk[part].set(name, (disk[part].get(name) ?? 0) + (taken.get(path) ?? 0));
    }
    return found;
  }

  /** Docker's store of layers writes down which one is a container's. */
  async #layerOf(id: string, root: string): Promise<string | undefined> {
    const known = this.#layers.get(id);
    if (known !== undefined) return known;
    const name = textOf(
      await this.#options.files.readFile(`${root}/image/overlay2/layerdb/mounts/${id}/mount-id`, 100),
    );
    if (!/^[0-9a-z-]+$/.test(name)) return undefined;
    const path = `${root}/overlay2/${name}/diff`;
    this.#layers.set(id, path);
    return path;
  }
}

export function sumOf(disk: PodDisk | undefined): number {
  if (disk === undefined) return 0;
  return [disk.layers, disk.logs, disk.volumes]
    .flatMap((part) => [...part.values()])
    .reduce((sum, bytes) => sum + bytes, 0);
}
