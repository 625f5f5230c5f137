/**
 * Caches the kubelet's API responses in files, so that the kubelet can restart containers while no server is reachable,
 * even after the agent restarts. See DESIGN.md.
 */
import { createHash } from "node:crypto";
import { z } from "zod";
import type { ApiCall, Transport, TransportEvent, WatchCall } from "../../client/transport.ts";
import type { Env } from "../../env/env.ts";
import { describeError } from "../../env/log.ts";
import { type PodReferences, podReferences } from "../../kinds/core/pod/references.ts";
import type { Pod } from "../../kinds/core/pod.ts";
import type { Observed } from "../../kinds/kind.ts";
import { isNotFound, StatusError } from "../../kinds/meta/status_error.ts";
import { isRecord } from "../../lib/record.ts";

export interface OfflineCacheOptions extends Pick<Env, "disk" | "log"> {
  readonly directory: string;
  /**
   * Identifies the current boot and cluster membership. Entries that were written with another value are ignored. The
   * value must change when the host restarts, and when the agent rejoins.
   */
  readonly epoch: string;
}

/** Identifies the object that an entry caches. The entry is retained while a pod needs that object. */
const ObjectRef = z.object({ plural: z.string(), namespace: z.string(), name: z.string() });
type ObjectRef = z.infer<typeof ObjectRef>;
/**
 * The content of a cache file. `subject` identifies the cached object, and `object` is null if the server responded
 * with NotFound.
 */
const Entry = z.object({ epoch: z.string(), subject: ObjectRef, object: z.unknown() });

interface IndexEntry {
  readonly subject: ObjectRef;
  /** A hash of the file's content, so that only changes are written. */
  readonly digest: string;
  /** Set only for a PersistentVolumeClaim. */
  readonly volumeName?: string | undefined;
  /** Set only for a pod. */
  readonly references?: PodReferences | undefined;
}

const cachedResources: ReadonlySet<string> = new Set([
  "secrets",
  "configmaps",
  "services",
  "nodes",
  "runtimeclasses",
  "persistentvolumeclaims",
  "persistentvolumes",
]);
/** A marker entry that exists only while every pod of the node is cached. */
const podListMarker: ObjectRef = { plural: "podlist", namespace: "", name: "" };

const hash = (text: string) => createHash("sha256").update(text).digest("hex").slice(0, 32);
const fileOf = (subject: ObjectRef, variant = "") =>
  hash(JSON.stringify([subject.plural, subject.namespace, subject.name, variant]));
const podRef = ({ metadata }: Observed<Pod>): ObjectRef => ({
  plural: "pods",
  namespace: metadata.namespace ?? "",
  name: metadata.uid,
});
const isUnavailable = (error: unknown) => error instanceof StatusError && error.code >= 500;
const fieldOf = (value: unknown, key: string) => (isRecord(value) ? value[key] : undefined);
/** Safe cast: a server sent the object as a pod. */
const asPod = (object: unknown) => object as Observed<Pod>;

/** Returns the subject and file name of the cache entry for a request, or undefined if such requests are not cached. */
function cacheKeyOf({ verb, resource: { plural }, namespace = "", name = "", subresource, body }: ApiCall) {
  if (subresource === "token") {
    const uid = fieldOf(fieldOf(fieldOf(body, "spec"), "boundObjectRef"), "uid");
    const subject = { plural: "tokens", namespace, name: String(uid) };
    return { subject, file: fileOf(subject, JSON.stringify(body)) };
  }
  const isRead = subresource === undefined && (verb === "get" || (verb === "list" && plural === "services"));
  const subject = { plural, namespace, name };
  return isRead && cachedResources.has(plural) ? { subject, file: fileOf(subject) } : undefined;
}

/**
 * Wraps the kubelet's transport with the cache. Every pod list or watch sent through it must select only this node's
 * pods.
 */
export class OfflineCache implements Transport {
  readonly #transport: Transport;
  readonly #options: OfflineCacheOptions;
  /** The cached entries, by file name. */
  readonly #index = new Map<string, IndexEntry>();
  /** The last queued file operation. Operations are chained on this promise, so that they run one at a time. */
  #lastOperation: Promise<unknown>;
  /** True if the kubelet's pods came from the cache, and so have no resourceVersion to watch from. */
  #isPodListFromCache = false;
  #hasWarned = false;

  constructor(inner: Transport, options: OfflineCacheOptions) {
    this.#transport = inner;
    this.#options = options;
    this.#lastOperation = this.#load().catch((error: unknown) => this.#resetAfterError(error));
  }

  async send(call: ApiCall, signal?: AbortSignal): Promise<unknown> {
    if (call.verb === "list" && call.resource.plural === "pods") return this.#listPods(call, signal);
    const entry = cacheKeyOf(call);
    if (entry === undefined) return this.#transport.send(call, signal);
    const { subject, file } = entry;
    try {
      const object = await this.#transport.send(call, signal);
      // Do not cache a CSI PersistentVolume. It specifies which node may use the volume, so a stale copy could let a
      // pod start on the wrong node.
      const isCsi = subject.plural === "persistentvolumes" && fieldOf(fieldOf(object, "spec"), "csi") !== undefined;
      if (!isCsi) await this.#runExclusive(() => this.#put(file, subject, object));
      return object;
    } catch (error) {
      if (isNotFound(error)) await this.#runExclusive(() => this.#put(file, subject, null));
      const cached = isUnavailable(error) ? await this.#runExclusive(() => this.#get(file)) : undefined;
      if (cached === undefined) throw error;
      if (cached !== null) return cached;
      throw new StatusError(404, "NotFound", `${subject.plural} "${subject.name}" not found`, {});
    }
  }

  async *watch(call: WatchCall, signal: AbortSignal): AsyncIterable<TransportEvent> {
    if (call.resource.plural !== "pods") return yield* this.#transport.watch(call, signal);
    if (this.#isPodListFromCache) {
      // The cached pod list has no resourceVersion to resume from, so the kubelet must list its pods again once a
      // server is reachable. Start a watch only to find out when that is. As soon as an event arrives, throw a 410,
      // which makes the kubelet relist.
      const query = {
        ...call.query,
        resourceVersion: "",
        sendInitialEvents: "true",
        resourceVersionMatch: "NotOlderThan",
      };
      for await (const _ of this.#transport.watch({ ...call, query }, signal))
        throw new StatusError(410, "Expired", "the pods were read from the offline cache");
      return;
    }
    for await (const event of this.#transport.watch(call, signal)) {
      const pod = asPod(event.object);
      if (event.type === "DELETED") await this.#runExclusive(() => this.#dropPods([fileOf(podRef(pod))]));
      else if (event.type !== "BOOKMARK") await this.#runExclusive(() => this.#putPod(pod));
      yield event;
    }
  }

  /** Deletes all entries. */
  async clear(): Promise<void> {
    await this.#runExclusive(() => this.#remove([...this.#index.keys()]));
  }

  async #listPods(call: ApiCall, signal: AbortSignal | undefined): Promise<unknown> {
    const { limit: _, ...query } = call.query ?? {};
    let list: unknown;
    try {
      list = await this.#transport.send({ ...call, query }, signal);
    } catch (error) {
      const items = isUnavailable(error) ? await this.#runExclusive(() => this.#cachedPods()) : undefined;
      if (!isUnavailable(error)) throw error;
      // If the cache has no pod list either, repeat the request and wait until a server is reachable. Setting `limit`
      // is what makes the transport wait (see pool_transport.ts). A limit of 0 still returns all pods.
      if (items === undefined)
        return this.#recordPods(await this.#transport.send({ ...call, query: { ...query, limit: "0" } }, signal));
      this.#isPodListFromCache = true;
      return { metadata: {}, items };
    }
    return this.#recordPods(list);
  }

  async #recordPods(list: unknown): Promise<unknown> {
    this.#isPodListFromCache = false;
    const items = fieldOf(list, "items");
    const pods = Array.isArray(items) ? items.map(asPod) : [];
    await this.#runExclusive(async () => {
      for (const pod of pods) await this.#putPod(pod);
      const listedFiles = new Set(pods.map((pod) => fileOf(podRef(pod))));
      await this.#dropPods(this.#filesOf("pods").filter((file) => !listedFiles.has(file)));
      await this.#put(fileOf(podListMarker), podListMarker, true);
    });
    return list;
  }

  async #cachedPods(): Promise<unknown[] | undefined> {
    if (!this.#index.has(fileOf(podListMarker))) return undefined;
    return Promise.all(this.#filesOf("pods").map((file) => this.#get(file)));
  }

  async #putPod(pod: Observed<Pod>): Promise<void> {
    const subject = podRef(pod);
    const file = fileOf(subject);
    if (!this.#index.has(file)) {
      // Evict a new pod's PVCs and PersistentVolumes from the cache, so that the kubelet must read them from a server.
      // These objects determine whether the pod may mount a volume, so a stale copy could let it mount a volume that is
      // now blocked.
      const { claims } = podReferences(pod.spec, pod.metadata.name);
      for (const name of claims) {
        const claimFile = fileOf({ plural: "persistentvolumeclaims", namespace: subject.namespace, name });
        const volumeFile = fileOf({
          plural: "persistentvolumes",
          namespace: "",
          name: this.#index.get(claimFile)?.volumeName ?? "",
        });
        await this.#remove([claimFile, volumeFile]);
      }
    }
    await this.#put(file, subject, pod);
  }

  /** Deletes these pod entries, and then every entry that no remaining pod needs. */
  async #dropPods(files: readonly string[]): Promise<void> {
    await this.#remove(files);
    const entries = [...this.#index];
    const pods = entries.flatMap(([, { subject, references }]) => (references ? [{ ...subject, ...references }] : []));
    const isNeeded = ({ plural, namespace, name }: ObjectRef): boolean => {
      const namespacePods = pods.filter((pod) => pod.namespace === namespace);
      if (plural === "secrets") return namespacePods.some(({ secrets }) => secrets.has(name));
      if (plural === "configmaps") return namespacePods.some(({ configMaps }) => configMaps.has(name));
      if (plural === "persistentvolumeclaims") return namespacePods.some(({ claims }) => claims.has(name));
      if (plural === "persistentvolumes")
        return entries.some(([, entry]) => entry.volumeName === name && isNeeded(entry.subject));
      // Pod and token entries both use the pod's UID as their name.
      if (plural === "tokens") return namespacePods.some((pod) => pod.name === name);
      // A Service list (which has an empty name) is needed while its namespace has pods. All other entries are always
      // kept.
      return plural !== "services" || name !== "" || namespacePods.length > 0;
    };
    await this.#remove(entries.flatMap(([file, { subject }]) => (isNeeded(subject) ? [] : [file])));
  }

  #filesOf(plural: string): string[] {
    return [...this.#index].flatMap(([file, { subject }]) => (subject.plural === plural ? [file] : []));
  }

  async #get(file: string): Promise<unknown> {
    if (!this.#index.has(file)) return undefined;
    const { disk, directory } = this.#options;
    return Entry.parse(JSON.parse(new TextDecoder().decode(await disk.readFile(`${directory}/${file}`)))).object;
  }

  async #put(file: string, subject: ObjectRef, object: unknown): Promise<void> {
    const { disk, directory, epoch } = this.#options;
    // Omit the Service list's resourceVersion, which changes with every write to the store and would cause needless
    // writes to the file.
    const stableObject =
      subject.plural === "services" && subject.name === "" ? { items: fieldOf(object, "items") } : object;
    const text = JSON.stringify({ epoch, subject, object: stableObject });
    if (this.#index.get(file)?.digest === hash(text)) return;
    await disk.writeFileAtomic(`${directory}/${file}`, new TextEncoder().encode(text));
    this.#addToIndex(file, subject, object, text);
  }

  #addToIndex(file: string, subject: ObjectRef, object: unknown, text: string): void {
    const pod = subject.plural === "pods" ? asPod(object) : undefined;
    const volumeName = fieldOf(fieldOf(object, "spec"), "volumeName");
    this.#index.set(file, {
      subject,
      digest: hash(text),
      volumeName: typeof volumeName === "string" ? volumeName : undefined,
      references: pod && podReferences(pod.spec, pod.metadata.name),
    });
  }

  async #remove(files: readonly string[]): Promise<void> {
    const { disk, directory } = this.#options;
    for (const file of files) if (this.#index.delete(file)) await disk.remove(`${directory}/${file}`);
  }

  async #load(): Promise<void> {
    const { disk, directory, epoch } = this.#options;
    await disk.makeDirectory(directory);
    for (const file of await disk.list(directory)) {
      const path = `${directory}/${file}`;
      // A file whose name is not a hash is a temporary file from an interrupted write, and is deleted.
      const text = /^[0-9a-f]{32}$/.test(file) ? new TextDecoder().decode(await disk.readFile(path)) : undefined;
      const entry = text === undefined ? undefined : Entry.parse(JSON.parse(text));
      if (text !== undefined && entry?.epoch === epoch) this.#addToIndex(file, entry.subject, entry.object, text);
      else await disk.remove(path);
    }
  }

  /** Runs `work` after all earlier file operations. If it fails, clears the cache and resolves with undefined. */
  #runExclusive<T>(work: () => Promise<T>): Promise<T | undefined> {
    const result = this.#lastOperation.then(work).catch((error: unknown) => this.#resetAfterError(error));
    this.#lastOperation = result;
    return result;
  }

  /**
   * Deletes all entries after a file error, because some may now be missing or stale. The next pod list refills the
   * cache.
   */
  async #resetAfterError(error: unknown): Promise<undefined> {
    const { disk, log, directory } = this.#options;
    if (!this.#hasWarned)
      log.warn("cannot use the offline cache; containers may not restart while no server is reachable", {
        directory,
        error: describeError(error),
      });
    this.#hasWarned = true;
    this.#index.clear();
    for (const file of await disk.list(directory).catch(() => []))
      await disk.remove(`${directory}/${file}`).catch(() => undefined);
    return undefined;
  }
}
