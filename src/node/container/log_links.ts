/**
 * Creates symlinks to Docker's container log files, at the two paths where Kubernetes logging agents look:
 * - /var/log/pods/NAMESPACE_POD_UID/CONTAINER/ATTEMPT.log points to Docker's log file.
 * - /var/log/containers/POD_NAMESPACE_CONTAINER-ID.log points to the symlink in /var/log/pods.
 */
import { describeError, type Log } from "../../env/log.ts";
import type { PodFiles } from "../host.ts";
import type { ObservedContainer } from "./runtime.ts";

const podsDir = "/var/log/pods";
const containersDir = "/var/log/containers";

type LinkFiles = Pick<PodFiles, "link" | "list" | "kindOf" | "removeTree">;

/** Maps the path of each symlink to its target. `dockerRootDir` is Docker's data root. */
export function logLinks(containers: readonly ObservedContainer[], dockerRootDir: string): Map<string, string> {
  const links = new Map<string, string>();
  for (const { id, name, attempt, pod, state } of containers) {
    if (state === "created") continue;
    const log = `${podsDir}/${directoryOf(pod)}/${name}/${attempt}.log`;
    links.set(log, `${dockerRootDir}/containers/${id}/${id}-json.log`);
    links.set(`${containersDir}/${pod.name}_${pod.namespace}_${name}-${id}.log`, log);
  }
  return links;
}

const directoryOf = ({ namespace, name, uid }: ObservedContainer["pod"]) => `${namespace}_${name}_${uid}`;

export class LogLinks {
  readonly #files: LinkFiles;
  readonly #log: Log;
  readonly #dockerRootDir: () => Promise<string | undefined>;
  /** The symlinks that were created, by pod UID. */
  readonly #linksByPodUid = new Map<string, ReadonlyMap<string, string>>();
  #queue: Promise<void> = Promise.resolve();

  constructor(files: LinkFiles, dockerRootDir: () => Promise<string | undefined>, log: Log) {
    this.#files = files;
    this.#dockerRootDir = dockerRootDir;
    this.#log = log;
  }

  /** Updates the pod's symlinks. Calls run in order. Never throws, because a failure must not block the pod. */
  update(podUid: string, containers: readonly ObservedContainer[]): Promise<void> {
    this.#queue = this.#queue
      .then(() => this.#sync(podUid, containers))
      .catch((error: unknown) =>
        this.#log.warn("cannot create the symlinks to a pod's logs", { podUid, error: describeError(error) }),
      );
    return this.#queue;
  }

  async #sync(podUid: string, containers: readonly ObservedContainer[]): Promise<void> {
    const dockerRootDir = await this.#dockerRootDir();
    if (dockerRootDir === undefined) return;
    const existingLinks = this.#linksByPodUid.get(podUid) ?? new Map<string, string>();
    const desiredLinks = logLinks(containers, dockerRootDir);
    for (const [path, target] of desiredLinks)
      if (existingLinks.get(path) !== target) await this.#files.link(path, target);
    for (const path of existingLinks.keys()) if (!desiredLinks.has(path)) await this.#files.removeTree(path);
    if (desiredLinks.size > 0) this.#linksByPodUid.set(podUid, desiredLinks);
    else {
      this.#linksByPodUid.delete(podUid);
      const [firstPath] = existingLinks.keys();
      // Remove the pod's directory, /var/log/pods/NAMESPACE_POD_UID.
      if (firstPath?.startsWith(`${podsDir}/`))
        await this.#files.removeTree(firstPath.split("/").slice(0, 5).join("/"));
    }
  }
}

/**
 * Removes dangling symlinks, which remain if a container is removed while the kubelet is down. Valid symlinks stay,
 * including those of other software.
 */
export async function removeBrokenLogLinks(files: LinkFiles): Promise<void> {
  const isBroken = async (path: string) => (await files.kindOf(path)) === undefined;
  for (const name of await files.list(containersDir))
    if (await isBroken(`${containersDir}/${name}`)) await files.removeTree(`${containersDir}/${name}`);
  for (const pod of await files.list(podsDir)) {
    let validLinks = 0;
    for (const container of await files.list(`${podsDir}/${pod}`))
      for (const name of await files.list(`${podsDir}/${pod}/${container}`)) {
        const path = `${podsDir}/${pod}/${container}/${name}`;
        if (await isBroken(path)) await files.removeTree(path);
        else validLinks++;
      }
    if (validLinks === 0) await files.removeTree(`${podsDir}/${pod}`);
  }
}
