import { asAnyObserved } from "../../../client/object.ts";
import { type Clock, sleep } from "../../../env/clock.ts";
import type { Kind, KubeObject, Observed } from "../../../kinds/kind.ts";
import { StatusError } from "../../../kinds/meta/status_error.ts";
import type { SimulatedNode } from "../../node.ts";
import { throwViolation } from "../../violation.ts";
import type { Model } from "./model.ts";

/** A callback for each watch event. */
export type WatchEventHandler<T extends KubeObject> = (
  type: "ADDED" | "MODIFIED" | "DELETED",
  object: Observed<T>,
) => void;

/**
 * Watches one kind, and resumes from the last resourceVersion after every server crash. Checks that versions increase
 * and that no event is repeated or missing. For example, a MODIFIED event must be for a known object.
 */
export class WatchChecker<T extends KubeObject> {
  readonly #kind: Kind<T>;
  readonly #node: SimulatedNode;
  readonly #model: Model;
  readonly #clock: Clock;
  readonly #onEvent: WatchEventHandler<T>;
  #lastVersion = 0n;
  /** Version of each object, by its name. */
  readonly versionsByName = new Map<string, string>();
  /** The versions of all events since the last list. */
  readonly eventVersionsSinceList = new Set<string>();
  /** The resourceVersion of the last list. The watch must deliver every event after it. */
  lastListVersion = 0n;

  constructor(
    kind: Kind<T>,
    node: SimulatedNode,
    model: Model,
    clock: Clock,
    onEvent: WatchEventHandler<T> = () => undefined,
  ) {
    this.#kind = kind;
    this.#node = node;
    this.#model = model;
    this.#clock = clock;
    this.#onEvent = onEvent;
  }

  async run(signal: AbortSignal): Promise<void> {
    let mustList = true;
    while (!signal.aborted) {
      try {
        if (mustList) await this.#list();
        mustList = false;
        const options = { resourceVersion: String(this.#lastVersion), allowWatchBookmarks: true };
        for await (const event of this.#node.client.watch(this.#kind, options, signal)) {
          if (event.type === "BOOKMARK") this.#onBookmark(event.resourceVersion);
          else this.#checkEvent(event.type, event.object);
        }
        await sleep(this.#clock, 1, signal);
      } catch (error) {
        if (signal.aborted) return;
        if (!(error instanceof Error)) throw error;
        if (error.name === "Violation") throw error;
        // History is compacted after five minutes, so a client that was disconnected for longer must list again.
        if (error instanceof StatusError && error.code === 410) mustList = true;
        else if (error instanceof StatusError && error.code < 500) throw error;
        await sleep(this.#clock, 200, signal);
      }
    }
  }

  async #list(): Promise<void> {
    const newestKnownVersion = this.#model.newestVersion;
    const { items, resourceVersion } = await this.#node.client.list(this.#kind);
    const version = BigInt(resourceVersion);
    if (version < newestKnownVersion)
      throwViolation(
        `A list of ${this.#kind.plural} is at version ${version}, though ${newestKnownVersion} was known before`,
      );
    const previous = new Map(this.versionsByName);
    this.versionsByName.clear();
    for (const item of items) {
      const { metadata } = asAnyObserved(item);
      const name = `${metadata.namespace ?? ""}/${metadata.name}`;
      this.versionsByName.set(name, metadata.resourceVersion);
      this.#onEvent(previous.has(name) ? "MODIFIED" : "ADDED", item);
    }
    this.#lastVersion = version;
    this.lastListVersion = version;
    this.eventVersionsSinceList.clear();
  }

  #onBookmark(resourceVersion: string): void {
    const version = BigInt(resourceVersion);
    if (version < this.#lastVersion)
      throwViolation(`A bookmark of ${this.#kind.plural} went back from ${this.#lastVersion} to ${version}`);
    this.#lastVersion = version;
  }

  #checkEvent(type: "ADDED" | "MODIFIED" | "DELETED", object: Observed<T>): void {
    const { metadata } = asAnyObserved(object);
    const { resourceVersion } = metadata;
    const name = `${metadata.namespace ?? ""}/${metadata.name}`;
    const description = `A watch of ${this.#kind.plural} reported ${type} of ${name} at version ${resourceVersion}`;
    if (BigInt(resourceVersion) <= this.#lastVersion)
      throwViolation(`${description}, after version ${this.#lastVersion}`);
    const previous = this.versionsByName.get(name);
    if (type === "ADDED" && previous !== undefined)
      throwViolation(`${description}, which already existed at ${previous}`);
    if (type !== "ADDED" && previous === undefined) throwViolation(`${description}, which did not exist`);
    this.#lastVersion = BigInt(resourceVersion);
    this.eventVersionsSinceList.add(resourceVersion);
    if (type === "DELETED") this.versionsByName.delete(name);
    else this.versionsByName.set(name, resourceVersion);
    this.#onEvent(type, object);
  }
}
