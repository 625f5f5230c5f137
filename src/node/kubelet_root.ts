/**
 * The kubelet root directory, DATA-DIR/kubelet, which CSI drivers and logging agents know as /var/lib/kubelet. A pod
 * that mounts that path gets this node's directory. Charts therefore work unchanged, even with several nodes on one
 * host or next to another kubelet.
 */
import type { PodFiles } from "./host.ts";

const knownPath = "/var/lib/kubelet";

export class KubeletRoot {
  /** On this machine. */
  readonly path: string;
  readonly pods: string;
  /** Drivers' sockets, and volumes as they are before they are given to pods. */
  readonly plugins: string;
  /** Where drivers say that they are there. */
  readonly registry: string;
  readonly devicePlugins: string;
  readonly podResources: string;
  /** The contents of image volumes. */
  readonly images: string;
  /** What the API says in volumes, Secrets among it: in memory, one file system for all pods. */
  readonly #memory: string;
  readonly #dataDir: string;

  constructor(dataDir: string) {
    this.#dataDir = dataDir;
    this.path = `${dataDir}/kubelet`;
    this.pods = `${this.path}/pods`;
    this.plugins = `${this.path}/plugins`;
    this.registry = `${this.path}/plugins_registry`;
    this.devicePlugins = `${this.path}/device-plugins`;
    this.podResources = `${this.path}/pod-resources`;
    this.images = `${this.path}/images`;
    this.#memory = `${this.path}/memory`;
  }

  /** Makes it, with what drivers expect in it. A driver mounts volumes from within its container, so mounts are handed on. */
  async make(files: PodFiles): Promise<void> {
    await files.makeDirectory(this.path, 0o755);
    // Where earlier versions had it.
    await files.moveDirectory(`${this.#dataDir}/pods`, this.pods);
    // Secrets lie below with the modes that pods want; whoever else is on the machine must not reach them.
    await files.makeDirectory(this.pods, 0o700);
    for (const directory of [this.plugins, this.registry, this.devicePlugins, this.podResources])
      await files.makeDirectory(directory, 0o750);
    const shared = files.shareMounts(this.path);
    // Without that drivers cannot mount, but Secrets are still kept from the disk.
    await shared.catch(() => undefined);
    await files.makeDirectory(this.#memory, 0o700);
    await files.mountMemory(this.#memory, undefined);
    await shared;
  }

  memoryOf(podUid: string): string {
    return `${this.#memory}/${podUid}`;
  }

  /** Uids of the pods that have files here. */
  async podsWithFiles(files: PodFiles): Promise<Set<string>> {
    return new Set([...(await files.list(this.pods)), ...(await files.list(this.#memory))]);
  }

  /** Nothing of the pod runs any more, and its storage was let go. */
  async removePod(files: PodFiles, podUid: string): Promise<void> {
    await files.removeTree(this.memoryOf(podUid));
    await files.removeTree(`${this.pods}/${podUid}`);
  }

  /** Where a path that a chart or a driver names lies on this machine. */
  onHost(path: string): string {
    const clean = path.replace(/\/+/g, "/");
    return clean === knownPath || clean.startsWith(`${knownPath}/`) ? this.path + clean.slice(knownPath.length) : path;
  }

  /** How a driver's container calls a path in this folder. */
  inContainers(path: string): string {
    if (!path.startsWith(`${this.path}/`)) throw new Error(`${path} is not inside ${this.path}`);
    return knownPath + path.slice(this.path.length);
  }
}
