/**
 * Lists and inspects this cluster's containers. Inspection results are cached, so that listing rarely has to inspect a
 * container.
 */

import { type Clock, sleep } from "../../../env/clock.ts";
import { labels } from "../../container/names.ts";
import type { ObservedContainer, ObservedSandbox } from "../../container/runtime.ts";
import { dockerError, statusOf } from "../errors.ts";
import {
  ContainerSummaries,
  type ContainerSummary,
  InspectedContainer,
  inspectionFromSummary,
  isSandbox,
  observedContainer,
  observedSandbox,
} from "../responses.ts";
import type { DockerConnection } from "./connection.ts";
import { withTrueOomFlag } from "./events.ts";
import type { HiddenContainers } from "./hidden_containers.ts";
import type { DockerImageFiles } from "./image_files.ts";

export interface ContainerListOptions {
  readonly connection: DockerConnection;
  readonly clusterUid: string;
  readonly clock: Clock;
  /** Tracks containers that still run although Docker no longer lists them. */
  readonly hiddenContainers: HiddenContainers | undefined;
  /** Filters out "reader" containers, which Wherry creates temporarily to read files from an image. */
  readonly imageFiles: Pick<DockerImageFiles, "cleanUpAndOmitReaders">;
}

/** How long `list` waits to inspect a container that may be starting. */
const inspectTimeoutMs = 2000;

export class ContainerList {
  readonly #options: ContainerListOptions;
  /**
   * Cached inspection results, keyed by container ID and state. A container enters each state only once, so an entry is
   * valid for as long as the container is in that state.
   */
  readonly #inspectionCache = new Map<string, InspectedContainer>();
  /** Containers whose inspect request has been pending for longer than `inspectTimeoutMs`. */
  readonly #timedOutIds = new Set<string>();
  /** Containers that this process created and has not started. They need no inspection. */
  readonly #unstartedIds = new Set<string>();
  /**
   * Containers that are being started. They are not inspected, because Docker would block until the start finishes and
   * delay the list for every pod.
   */
  readonly #startingIds = new Set<string>();

  constructor(options: ContainerListOptions) {
    this.#options = options;
  }

  recordCreated(id: string): void {
    this.#unstartedIds.add(id);
  }

  recordStartRequested(id: string): void {
    this.#unstartedIds.delete(id);
    this.#startingIds.add(id);
  }

  /** Records that a start request has finished, whether or not it succeeded. */
  recordStartSettled(id: string): void {
    this.#startingIds.delete(id);
  }

  /** Caches the caller's inspection result for a running container. */
  recordRunning(id: string, inspected: InspectedContainer): void {
    this.#inspectionCache.set(`${id} running`, inspected);
  }

  recordRemovalRequested(id: string): void {
    this.#unstartedIds.delete(id);
  }

  recordRemoved(id: string): void {
    for (const state of ["created", "running", "exited"]) this.#inspectionCache.delete(`${id} ${state}`);
  }

  /** The PID of any running sandbox. */
  anySandboxPid(): number | undefined {
    return [...this.#inspectionCache.values()].find((one) => isSandbox(one) && one.State.Pid > 0)?.State.Pid;
  }

  /** Inspects a container. Returns undefined if it does not exist. */
  async inspect(idOrName: string): Promise<InspectedContainer | undefined> {
    try {
      return InspectedContainer.parse(await this.#options.connection.request("GET", `/containers/${idOrName}/json`));
    } catch (error) {
      if (statusOf(error) === 404) return undefined;
      throw dockerError(`inspect the container ${idOrName}`, error);
    }
  }

  /** This cluster's containers that have all of the labels in `filter`, each given as NAME=VALUE. */
  async summaries(filter: readonly string[]): Promise<ContainerSummary[]> {
    try {
      const label = [`${labels.cluster}=${this.#options.clusterUid}`, ...filter];
      return ContainerSummaries.parse(
        await this.#options.connection.request("GET", "/containers/json", { query: { all: true, filters: { label } } }),
      );
    } catch (error) {
      throw dockerError("list the containers", error);
    }
  }

  /**
   * Lists the containers of the given pods, or of all pods. Filtering matters because Docker looks up the image of
   * every listed container, which takes milliseconds each with the containerd image store.
   */
  async #summariesOf(podUids: readonly string[] | undefined): Promise<ContainerSummary[]> {
    if (podUids === undefined) return this.#options.imageFiles.cleanUpAndOmitReaders(await this.summaries([]));
    return (await Promise.all(podUids.map((uid) => this.summaries([`${labels.podUid}=${uid}`])))).flat();
  }

  /**
   * Returns the IDs of the containers that should appear in Docker's list. A container that is expected but not listed
   * is treated as hidden. Call this method before requesting the list. Otherwise a container that is created during the
   * request could be expected but not listed.
   */
  #expectedIds(podUids: readonly string[] | undefined): string[] {
    if (podUids === undefined) return this.#options.hiddenContainers?.trackedIds() ?? [];
    const cached = [...this.#inspectionCache.values()];
    return cached.filter(({ Config }) => podUids.includes(Config.Labels[labels.podUid] ?? "")).map(({ Id }) => Id);
  }

  async list(
    podUids?: readonly string[],
  ): Promise<{ sandboxes: readonly ObservedSandbox[]; containers: readonly ObservedContainer[] }> {
    const expected = this.#expectedIds(podUids);
    const summaries = await this.#summariesOf(podUids);
    await this.#options.hiddenContainers?.reconcile(expected, summaries);
    const inspected = await Promise.all(
      summaries.map(async (summary) => {
        const { Id: id, State: state } = summary;
        const cached = this.#inspectionCache.get(`${id} ${state}`);
        if (cached) return cached;
        if (state === "created" && this.#unstartedIds.has(id)) return inspectionFromSummary(summary);
        if (state === "created") return this.#inspectCreated(summary);
        const fresh = await this.inspect(id).then((one) => one && withTrueOomFlag(this.#options, one));
        if (fresh && fresh.State.Status === state) this.#inspectionCache.set(`${id} ${state}`, fresh);
        return fresh;
      }),
    );
    this.#evictOutdatedEntries(summaries, podUids === undefined);
    const present = inspected.filter((one) => one !== undefined);
    return {
      sandboxes: present.filter(isSandbox).map(observedSandbox),
      containers: present.filter((one) => !isSandbox(one)).map(observedContainer),
    };
  }

  /**
   * Evicts cache entries for states that their containers have left. If `coversAllPods` is true, a container that is
   * missing from `summaries` no longer exists, so its entries are evicted too.
   */
  #evictOutdatedEntries(summaries: readonly ContainerSummary[], coversAllPods: boolean): void {
    const states = new Map(summaries.map(({ Id: id, State: state }) => [id, state]));
    const hasLeftState = (id = "", state = "") => (coversAllPods || states.has(id)) && states.get(id) !== state;
    for (const key of this.#inspectionCache.keys())
      if (hasLeftState(...key.split(" "))) this.#inspectionCache.delete(key);
    for (const id of this.#unstartedIds) if (hasLeftState(id, "created")) this.#unstartedIds.delete(id);
  }

  /**
   * Inspects a container in the "created" state. Docker blocks this request while the container starts, and a start can
   * hang, for example on an NFS mount. To avoid delaying other pods, this method gives up after a timeout and builds
   * its result from `summary`. The container must stay in the list, because the kubelet would replace a container that
   * is missing.
   */
  #inspectCreated(summary: ContainerSummary): Promise<InspectedContainer | undefined> {
    const { Id: id } = summary;
    const fallback = inspectionFromSummary(summary);
    if (this.#startingIds.has(id) || this.#timedOutIds.has(id)) return Promise.resolve(fallback);
    const settled = new AbortController();
    const inspection = this.inspect(id).finally(() => {
      settled.abort();
      this.#timedOutIds.delete(id);
    });
    inspection.catch(() => undefined);
    const fallbackAfterTimeout = sleep(this.#options.clock, inspectTimeoutMs, settled.signal).then(() => {
      if (settled.signal.aborted) return inspection;
      this.#timedOutIds.add(id);
      return fallback;
    });
    return Promise.race([inspection, fallbackAfterTimeout]);
  }
}
