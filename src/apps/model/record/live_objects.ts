/** Reads objects from the cluster with parallel requests, skipping the objects that the caller may not read. */

import { type RestClient, resourcePath } from "../../../client/rest/api_connection.ts";
import { type AnyObject, findObject, readAnyList } from "../../../client/rest/object.ts";
import type { AnyKind } from "../../../kinds/kind.ts";
import { isForbidden } from "../../../kinds/meta/status_error.ts";
import { isAccessObject } from "../../../wherry_api/access/names.ts";
import type { LiveObject, Target } from "../objects/manifest.ts";
import { targetKey } from "../objects/workloads.ts";
import { ignoreForbiddenOrNotFound } from "./store.ts";

/** The maximum number of concurrent requests. It is below the per-user queue limit of API Priority and Fairness. */
const maxParallelRequests = 16;

export interface ListRequest {
  readonly kind: AnyKind;
  readonly namespace: string | undefined;
  readonly labelSelector?: string | undefined;
}

async function inParallel<T>(items: readonly T[], work: (item: T) => Promise<void>): Promise<void> {
  const queue = [...items];
  const worker = async () => {
    for (let item = queue.shift(); item !== undefined; item = queue.shift()) await work(item);
  };
  await Promise.all(Array.from({ length: maxParallelRequests }, worker));
}

export class LiveObjects {
  /** The requests that failed with 403 Forbidden. */
  readonly unreadable: ListRequest[] = [];
  readonly #api: RestClient;
  readonly #found = new Map<string, LiveObject>();
  readonly #fullyListed: ListRequest[] = [];

  constructor(api: RestClient) {
    this.#api = api;
  }

  /** The objects read so far, sorted so that the order does not depend on response timing. */
  get objects(): LiveObject[] {
    return [...this.#found].sort(([a], [b]) => (a < b ? -1 : 1)).map(([, object]) => object);
  }

  list(listings: readonly ListRequest[]): Promise<void> {
    return inParallel(listings, async (listing) => {
      const { kind, namespace, labelSelector } = listing;
      const list = await readAnyList(this.#api, kind, namespace, { labelSelector }).catch(
        this.#errorHandlerFor(listing),
      );
      if (list !== undefined && labelSelector === undefined) this.#fullyListed.push(listing);
      // An app's limits are not its own, and must not hide that a deploy removes one of its restrictions.
      for (const object of list?.items.filter((one) => !isAccessObject(one)) ?? [])
        this.#add(
          { kind, namespace: object.metadata?.namespace ?? namespace, name: object.metadata?.name ?? "" },
          object,
        );
    });
  }

  /** Reads each target individually, unless an earlier `list` call already covered it. */
  get(targets: readonly Target[]): Promise<void> {
    const missing = [...new Map(targets.map((one) => [targetKey(one), one])).values()].filter(
      (one) =>
        // Skip names that are not valid as a URL path segment.
        /^(?!\.\.?$)[^/%?#]+$/.test(one.name) &&
        !this.#found.has(targetKey(one)) &&
        !this.#fullyListed.some(({ kind, namespace }) => kind === one.kind && namespace === one.namespace),
    );
    return inParallel(missing, async ({ kind, namespace, name }) => {
      const path = resourcePath(kind, namespace, name);
      const object = await findObject(this.#api, path).catch(this.#errorHandlerFor({ kind, namespace }));
      if (object !== undefined) this.#add({ kind, namespace, name }, object);
    });
  }

  #errorHandlerFor(listing: ListRequest) {
    return (error: unknown) => {
      if (isForbidden(error)) this.unreadable.push(listing);
      return ignoreForbiddenOrNotFound(error);
    };
  }

  #add(target: Target, object: AnyObject): void {
    const { apiVersion, kind } = target.kind;
    this.#found.set(targetKey(target), { ...target, object: { ...object, apiVersion, kind } });
  }
}
