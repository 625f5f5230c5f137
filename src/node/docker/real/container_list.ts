/**
 * Lists and inspects this cluster's containers. Inspection results are cached, so that listing rarely has to inspect a
 * container.
 */
import { type Clock, sleep } from "../../../env/clock.ts";
import { labels } from "../../container/names.ts";
import type { ObservedContainer, ObservedSandbox } from "../../container/runtime.ts";
import { dockerError, statusOf } from "../errors.ts";
import {
  Inspected,
  inspectedFrom,
  isSandbox,
  observedContainer,
  observedSandbox,
  Summaries,
  type Summary,
} from "../responses.ts";
import type { DockerConnection } from "./connection.ts";
import type { HiddenContainers } from "./hidden_containers.ts";
import type { DockerAccounts } from "./image_accounts.ts";

export interface ContainerListOptions {
  readonly connection: DockerConnection;
  readonly clusterUid: string;
  readonly clock: Clock;
  /** Tracks containers that still run although Docker no longer lists them. */
  readonly hidden: HiddenContainers | undefined;
  /** Filters out the temporary "reader" containers that read an image's user accounts. */
  readonly accounts: Pick<DockerAccounts, "withoutReaders">;
}

/** How long a list waits for the inspection of a container that may be starting. */
const inspectTimeoutMs = 2000;

export class ContainerList {
  readonly #options: ContainerListOptions;
  /**
   * Cached inspection results, keyed by container ID and state. A container enters each state only once, so an entry
   * never becomes stale.
   */
  readonly #inspected = new Map<string, Inspected>();
  /** Containers whose inspection has timed out and is still in flight. */
  readonly #timedOut = new Set<string>();
  /** Containers that this process created and has not started. They need no inspection. */
  readonly #unstarted = new Set<string>();
  /**
   * Containers that are being started. They are not inspected, because Docker would block until the start finishes and
   * delay the list for every pod.
   */
  readonly #starting = new Set<string>();

  constructor(options: ContainerListOptions) {
    this.#options = options;
  }

  recordCreated(id: string): void {
    this.#unstarted.add(id);
  }

  recordStartRequested(id: string): void {
    this.#unstarted.delete(id);
    this.#starting.add(id);
  }

  /** Records that a start request has finished, whether or not it succeeded. */
  recordStartSettled(id: string): void {
    this.#starting.delete(id);
  }

  /** Caches the inspection result of a running container that the caller has already inspected. */
  recordRunning(id: string, inspected: Inspected): void {
    this.#inspected.set(`${id} running`, inspected);
  }

  recordRemovalRequested(id: string): void {
    this.#unstarted.delete(id);
  }

  recordRemoved(id: string): void {
    for (const state of ["created", "running", "exited"]) this.#inspected.delete(`${id} ${state}`);
  }

  /** The PID of any running sandbox. */
  sandboxPid(): number | undefined {
    return [...this.#inspected.values()].find((one) => isSandbox(one) && one.State.Pid > 0)?.State.Pid;
  }

  /** Inspects a container. Returns undefined if it does not exist. */
  async inspect(idOrName: string): Promise<Inspected | undefined> {
    try {
      return Inspected.parse(await this.#options.connection.request("GET", `/containers/${idOrName}/json`));
    } catch (error) {
      if (statusOf(error) === 404) return undefined;
      throw dockerError(`inspect the container ${idOrName}`, error);
    }
  }

  /** This cluster's containers that have all of the labels in `filter`, each given as NAME=VALUE. */
  async summaries(filter: readonly string[]): Promise<Summary[]> {
    try {
      const label = [`${labels.cluster}=${this.#options.clusterUid}`, ...filter];
      return Summaries.parse(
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
  async #summariesOf(podUids: readonly string[] | undefined): Promise<Summary[]> {
    if (podUids === undefined) return this.#options.accounts.withoutReaders(await this.summaries([]));
    return (await Promise.all(podUids.map((uid) => this.summaries([`${labels.podUid}=${uid}`])))).flat();
  }

  /**
   * Returns the IDs of the containers that Docker is expected to list. Call it before listing, so that a container
   * created during the list request is not mistaken for a container that Docker has lost.
   */
  #expectedIds(podUids: readonly string[] | undefined): string[] {
    if (podUids === undefined) return this.#options.hidden?.tracked() ?? [];
    const cached = [...this.#inspected.values()];
    return cached.filter(({ Config }) => podUids.includes(Config.Labels[labels.podUid] ?? "")).map(({ Id }) => Id);
  }

  async list(
    podUids?: readonly string[],
  ): Promise<{ sandboxes: readonly ObservedSandbox[]; containers: readonly ObservedContainer[] }> {
    const expected = this.#expectedIds(podUids);
    const summaries = await this.#summariesOf(podUids);
    await this.#options.hidden?.reconcile(expected, summaries);
    const inspected = await Promise.all(
      summaries.map(async (summary) => {
        const { Id: id, State: state } = summary;
        const cached = this.#inspected.get(`${id} ${state}`);
        if (cached) return cached;
        if (state === "created" && this.#unstarted.has(id)) return inspectedFrom(summary);
        if (state === "created") return this.#inspectCreated(summary);
        const fresh = await this.inspect(id);
        if (fresh && fresh.State.Status === state) this.#inspected.set(`${id} ${state}`, fresh);
        return fresh;
      }),
    );
    this.#forgetOtherStates(summaries, podUids === undefined);
    const present = inspected.filter((one) => one !== undefined);
    return {
      sandboxes: present.filter(isSandbox).map(observedSandbox),
      containers: present.filter((one) => !isSandbox(one)).map(observedContainer),
    };
  }

  /**
   * Evicts cache entries for states that a container is no longer in. If the list is partial, unlisted containers are
   * left alone.
   */
  #forgetOtherStates(summaries: readonly Summary[], isComplete: boolean): void {
    const states = new Map(summaries.map(({ Id: id, State: state }) => [id, state]));
    const hasLeft = (id = "", state = "") => (isComplete || states.has(id)) && states.get(id) !== state;
    for (const key of this.#inspected.keys()) if (hasLeft(...key.split(" "))) this.#inspected.delete(key);
    for (const id of this.#unstarted) if (hasLeft(id, "created")) this.#unstarted.delete(id);
  }

  /**
   * Inspects a container in the created state, and falls back to its summary after a timeout. Docker blocks the
   * inspection while the container starts, and a start can hang, for example on an NFS mount. Waiting would delay other
   * pods, and omitting the container would make the kubelet replace it.
   */
  #inspectCreated(summary: Summary): Promise<Inspected | undefined> {
    const { Id: id } = summary;
    const fallback = inspectedFrom(summary);
    if (this.#starting.has(id) || this.#timedOut.has(id)) return Promise.resolve(fallback);
    const settled = new AbortController();
    const inspection = this.inspect(id).finally(() => {
      settled.abort();
      this.#timedOut.delete(id);
    });
    inspection.catch(() => undefined);
    const fallbackAfterTimeout = sleep(this.#options.clock, inspectTimeoutMs, settled.signal).then(() => {
      if (settled.signal.aborted) return inspection;
      this.#timedOut.add(id);
      return fallback;
    });
    return Promise.race([inspection, fallbackAfterTimeout]);
  }
}
