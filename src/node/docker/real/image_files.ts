/**
 * Reads files from images: /etc/passwd and /etc/group, the whole file system for an image volume, or the initial
 * contents of a volume. Docker gives access to an image's files only through a container, so this module creates
 * temporary "reader" containers that are never started.
 */

import { posix } from "node:path";
import type { Readable } from "node:stream";
import { abortAfter, type Clock } from "../../../env/clock.ts";
import { readTar } from "../../../lib/tar.ts";
import { labels } from "../../container/names.ts";
import { type ImageAccounts, type Mount, RuntimeError } from "../../container/runtime.ts";
import { KeyedMutex } from "../../csi/keyed_mutex.ts";
import { dockerError, statusOf } from "../errors.ts";
import { type ContainerSummary, CreateResponse } from "../responses.ts";
import { unpackExport } from "./unpack.ts";

/**
 * The timeout for reading files. It equals the timeout for starting a container, because on a slow host the read may
 * have to wait while Docker starts other pods.
 */
const requestTimeoutMs = 180_000;
const unpackTimeoutMs = 3_600_000;
const copyTimeoutMs = 30 * 60_000;
const maxFileBytes = 4 * 2 ** 20;
const maxSymlinks = 8;
const maxCachedImages = 128;

export interface DockerImageFilesOptions {
  readonly connection: {
    request(method: string, path: string, call: { body: unknown; timeoutMs: number }): Promise<unknown>;
    stream(
      method: string,
      path: string,
      call: { query?: { path: string }; signal: AbortSignal; timeoutMs?: number },
    ): Promise<Readable>;
  };
  readonly clock: Clock;
  readonly clusterUid: string;
  removeContainer(containerId: string): Promise<void>;
}

export class DockerImageFiles {
  readonly #options: DockerImageFilesOptions;
  /** The cached contents of /etc/passwd and /etc/group, by image ID, oldest first. */
  readonly #cache = new Map<string, Promise<ImageAccounts>>();
  /** The `imageReader` label values of the reader containers that are in use. */
  readonly #activeReaders = new Set<string>();
  #nextReaderId = 0;
  /** Serialises copies into the same directory, because two Compose services may share a volume. */
  readonly #copyLocks = new KeyedMutex();

  constructor(options: DockerImageFilesOptions) {
    this.#options = options;
  }

  readAccounts(imageId: string): Promise<ImageAccounts> {
    const cached = this.#cache.get(imageId);
    if (cached !== undefined) return cached;
    const accounts = this.#readAccountFiles(imageId).catch((error: unknown) => {
      this.#cache.delete(imageId);
      throw dockerError(`read /etc/passwd and /etc/group of the image ${imageId}`, error);
    });
    this.#cache.set(imageId, accounts);
    const [oldest] = this.#cache.keys();
    if (oldest !== undefined && this.#cache.size > maxCachedImages) this.#cache.delete(oldest);
    return accounts;
  }

  /**
   * Returns `summaries` without the reader containers. Also deletes from Docker any readers that a crash left behind.
   */
  async cleanUpAndOmitReaders(summaries: readonly ContainerSummary[]): Promise<ContainerSummary[]> {
    for (const { Id: id, Labels: containerLabels } of summaries) {
      const readerLabel = containerLabels[labels.imageReader];
      if (readerLabel !== undefined && !this.#activeReaders.has(readerLabel))
        await this.#options.removeContainer(id).catch(() => undefined);
    }
    return summaries.filter(({ Labels: containerLabels }) => containerLabels[labels.imageReader] === undefined);
  }

  /**
   * Copies the image's files at `containerPath` into `hostPath`, if that directory is empty. Docker fills an empty
   * volume from the image when it creates a container. So this method creates a container with a volume that is backed
   * by `hostPath`.
   */
  copyIntoVolume(image: string, { hostPath, containerPath }: Mount): Promise<void> {
    const { connection, clock, clusterUid, removeContainer } = this.#options;
    return this.#copyLocks.run(hostPath, async () => {
      const readerLabel = `${clock.now()} ${hostPath}`;
      const DriverConfig = { Name: "local", Options: { type: "none", o: "bind", device: hostPath } };
      const body = {
        Image: image,
        Entrypoint: ["/never-started"],
        NetworkDisabled: true,
        Labels: { [labels.cluster]: clusterUid, [labels.imageReader]: readerLabel },
        HostConfig: {
          NetworkMode: "none",
          Mounts: [{ Type: "volume", Target: containerPath, VolumeOptions: { DriverConfig } }],
        },
      };
      this.#activeReaders.add(readerLabel);
      try {
        const created = await connection.request("POST", "/containers/create", { body, timeoutMs: copyTimeoutMs });
        await removeContainer(CreateResponse.parse(created).Id);
      } catch (error) {
        throw dockerError(`copy ${containerPath} of the image ${image} into its volume`, error);
      } finally {
        this.#activeReaders.delete(readerLabel);
      }
    });
  }

  async unpack(imageId: string, directory: string, cancelSignal: AbortSignal): Promise<void> {
    const unpack = async (id: string, timeout: AbortSignal) => {
      const signal = AbortSignal.any([timeout, cancelSignal]);
      const archive = await this.#options.connection.stream("GET", `/containers/${id}/export`, { signal });
      await unpackExport(archive, directory, signal);
    };
    await this.#withReader(imageId, unpackTimeoutMs, unpack).catch((cause: unknown) => {
      throw new RuntimeError("Unknown", `Cannot unpack the image ${imageId}`, cause);
    });
  }

  #readAccountFiles(imageId: string): Promise<ImageAccounts> {
    return this.#withReader(imageId, requestTimeoutMs, async (id, signal) => ({
      passwd: await this.#readFile(id, "/etc/passwd", signal),
      group: await this.#readFile(id, "/etc/group", signal),
    }));
  }

  async #withReader<T>(imageId: string, readTimeoutMs: number, read: (id: string, signal: AbortSignal) => Promise<T>) {
    const { connection, clock, clusterUid, removeContainer } = this.#options;
    const readerLabel = `${clock.now()} ${this.#nextReaderId++} ${imageId}`;
    const body = {
      Image: imageId,
      Entrypoint: ["/never-started"],
      NetworkDisabled: true,
      Labels: { [labels.cluster]: clusterUid, [labels.imageReader]: readerLabel },
      HostConfig: { NetworkMode: "none" },
    };
    const timeout = abortAfter(clock, readTimeoutMs);
    this.#activeReaders.add(readerLabel);
    try {
      const { Id: id } = CreateResponse.parse(
        await connection.request("POST", "/containers/create", { body, timeoutMs: requestTimeoutMs }),
      );
      try {
        return await read(id, timeout.signal);
      } finally {
        await removeContainer(id).catch(() => undefined);
      }
    } finally {
      timeout.cancel();
      this.#activeReaders.delete(readerLabel);
    }
  }

  /** Reads a file from a reader container, following symlinks. Returns "" if the file does not exist. */
  async #readFile(id: string, path: string, signal: AbortSignal, symlinksFollowed = 0): Promise<string> {
    const archive = await this.#options.connection
      .stream("GET", `/containers/${id}/archive`, { query: { path }, signal, timeoutMs: requestTimeoutMs })
      .catch((error: unknown) => {
        if (statusOf(error) === 404 && !/no such container: \w+\s*$/i.test(String(error))) return undefined;
        throw error;
      });
    if (archive === undefined) return "";
    let target: string | undefined;
    const chunks: Uint8Array[] = [];
    try {
      for await (const entry of readTar(archive)) {
        if (entry.size > maxFileBytes) throw new Error(`${path} is larger than ${maxFileBytes} bytes`);
        if (entry.type === "symlink") target = entry.target;
        for await (const chunk of entry.content) chunks.push(chunk);
        break;
      }
    } finally {
      archive.destroy();
    }
    if (target === undefined || symlinksFollowed >= maxSymlinks) return Buffer.concat(chunks).toString();
    return this.#readFile(id, posix.resolve(posix.dirname(path), target), signal, symlinksFollowed + 1);
  }
}
