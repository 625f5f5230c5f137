import type { AnyKind } from "../../../kinds/kind.ts";
import type { CoreEvent } from "../../core.ts";
import { collectionPrefix } from "../storage/keys.ts";
import { parseSelectors, type Query, type Selection } from "../verbs/query.ts";
import { atRevision, type HubEvent } from "./hub.ts";

interface WatchScope {
  readonly kind: AnyKind;
  readonly namespace: string | undefined;
}

/** A watch's namespace and selectors. Call `release` once, when the watch ends. */
export class WatchFilter {
  /** Undefined for a watch of all namespaces. */
  readonly #prefix: string | undefined;
  readonly #selection: Selection;
  readonly release: () => void;

  constructor({ kind, namespace }: WatchScope, selectors: Query, release: () => void) {
    this.#prefix = namespace === undefined ? undefined : collectionPrefix(kind, namespace);
    this.#selection = parseSelectors(kind, selectors);
    this.release = release;
  }

  isInNamespace({ key }: HubEvent): boolean {
    return this.#prefix === undefined || key.startsWith(this.#prefix);
  }

  /** Converts a change to the event that a client with these selectors receives, if any. */
  toClientEvent({ type, object, previous, revision }: HubEvent): CoreEvent | undefined {
    const selection = this.#selection;
    const matchedBefore = previous !== undefined && (selection.matchesEverything || selection.matches(previous));
    if (type === "delete") return matchedBefore ? { type: "DELETED", object } : undefined;
    const matchesNow = selection.matchesEverything || selection.matches(object);
    if (matchesNow) return { type: matchedBefore ? "MODIFIED" : "ADDED", object };
    // The object no longer matches the selectors. Send its last matching state with the revision of this change.
    return matchedBefore ? { type: "DELETED", object: atRevision(previous, revision) } : undefined;
  }
}

/**
 * Shares one WatchFilter among all watches with the same kind, namespace and selectors. Sharing speeds up delivery to
 * many watchers by avoiding CPU cache misses: each filter consists of about a dozen heap objects, which are read for
 * every event.
 */
export class SharedWatchFilters {
  /**
   * The filters and their reference counts, keyed by the kind object rather than its name. Updating a CRD creates a new
   * kind object, so later watches do not reuse the old filters. This matters because the update may have changed the
   * selectable fields.
   */
  readonly #byKind = new WeakMap<AnyKind, Map<string, { readonly filter: WatchFilter; referenceCount: number }>>();

  acquire(scope: WatchScope, selectors: Query): WatchFilter {
    const filters = this.#byKind.get(scope.kind) ?? new Map<string, { filter: WatchFilter; referenceCount: number }>();
    this.#byKind.set(scope.kind, filters);
    const key = JSON.stringify([scope.namespace, selectors]);
    const release = () => {
      if (--shared.referenceCount === 0) filters.delete(key);
    };
    const shared = filters.get(key) ?? { filter: new WatchFilter(scope, selectors, release), referenceCount: 0 };
    shared.referenceCount++;
    filters.set(key, shared);
    return shared.filter;
  }
}
