/**
 * The kubelet root directory, DATA-DIR/kubelet. CSI drivers and logging agents expect the root at /var/lib/kubelet, so
 * a hostPath mount of that path is redirected to DATA-DIR/kubelet. Helm charts therefore work unchanged, even if the
 * host runs several nodes or another kubelet.
 */
import type { PodFiles } from "./host.ts";

const standardPath = "/var/lib/kubelet";

export class KubeletRoot {
  /** The root directory's path on this host. */
  readonly path: string;
  readonly podsDir: string;
  /** Holds the CSI drivers' sockets and the staged volumes. */
  readonly pluginsDir: string;
  /** Holds the plugins' registration sockets. */
  readonly pluginRegistryDir: string;
  readonly devicePluginsDir: string;
  readonly podResourcesDir: string;
  /** The contents of image volumes. */
  readonly imageVolumesDir: string;
  /** A shared tmpfs for all volumes whose content comes from the API, such as Secrets and ConfigMaps. */
  readonly #tmpfsDir: string;
  readonly #dataDir: string;

  constructor(dataDir: string) {
    this.#dataDir = dataDir;
    this.path = `${dataDir}/kubelet`;
    this.podsDir = `${this.path}/pods`;
    this.pluginsDir = `${this.path}/plugins`;
    this.pluginRegistryDir = `${this.path}/plugins_registry`;
    this.devicePluginsDir = `${this.path}/device-plugins`;
    this.podResourcesDir = `${this.path}/pod-resources`;
    this.imageVolumesDir = `${this.path}/images`;
    this.#tmpfsDir = `${this.path}/memory`;
  }

  /**
   * Creates the root and the subdirectories that CSI drivers expect. The root is made a shared mount, because drivers
   * mount volumes from inside their containers.
   */
  async create(files: PodFiles): Promise<void> {
    await files.makeDirectory(this.path, 0o755);
    // Migrate the pod directories from their location in versions before 0.2.0.
    await files.moveDirectory(`${this.#dataDir}/pods`, this.podsDir);
    // Allow only the root user into this directory, because a pod may request world-readable Secret files.
    await files.makeDirectory(this.podsDir, 0o700);
    for (const directory of [this.pluginsDir, this.pluginRegistryDir, this.devicePluginsDir, this.podResourcesDir])
      await files.makeDirectory(directory, 0o750);
    const shareMountsResult = files.shareMounts(this.path);
    // If `shareMounts` fails, mount the tmpfs anyway and throw the error afterwards. The failure affects only CSI
    // drivers, and the tmpfs is still needed to keep Secrets off the disk.
    await shareMountsResult.catch(() => undefined);
    await files.makeDirectory(this.#tmpfsDir, 0o700);
    await files.mountTmpfs(this.#tmpfsDir, undefined);
    await shareMountsResult;
  }

  tmpfsDirectoryOf(podUid: string): string {
    return `${this.#tmpfsDir}/${podUid}`;
  }

  /** The UIDs of the pods that have a directory. */
  async podsWithFiles(files: PodFiles): Promise<Set<string>> {
    return new Set([...(await files.list(this.podsDir)), ...(await files.list(this.#tmpfsDir))]);
  }

  /** Removes a pod's directories. Its containers must have stopped, and its volumes must be released. */
  async removePod(files: PodFiles, podUid: string): Promise<void> {
    await files.removeTree(this.tmpfsDirectoryOf(podUid));
    await files.removeTree(`${this.podsDir}/${podUid}`);
  }

  /** Translates a path below /var/lib/kubelet to its location on this host. Other paths are returned unchanged. */
  toHostPath(path: string): string {
    const normalizedPath = path.replace(/\/+/g, "/");
    return normalizedPath === standardPath || normalizedPath.startsWith(`${standardPath}/`)
      ? this.path + normalizedPath.slice(standardPath.length)
      : path;
  }

  /** Translates a host path inside the root to the path that a driver's container sees. */
  toContainerPath(path: string): string {
    if (!path.startsWith(`${this.path}/`)) throw new Error(`${path} is not inside ${this.path}`);
    return standardPath + path.slice(this.path.length);
  }
}
