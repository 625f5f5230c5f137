import { describeError } from "../../../env/log.ts";
import { type AnyKind, listKindOf } from "../../../kinds/kind.ts";
import { badRequest, notFound } from "../../../kinds/meta/status_error.ts";
import type { StoredObject } from "../object.ts";
import type { Registry, RequestScope } from "../registry.ts";
import { collectionPrefix, keyBytes, objectKey } from "../storage/keys.ts";
import { type Entry, isStoreError } from "../storage/object_storage.ts";
import { convertEntries, convertEntry } from "../versions.ts";
import {
  continueToken,
  isTokenExpired,
  type ListCursor,
  parseListCursor,
  resourceVersionTooLarge,
  resourceVersionTooOld,
} from "./list_cursor.ts";
import { parseIntegerParameter, parseRevision, parseSelectors, type Query, type Selection } from "./query.ts";

export interface ObjectList {
  readonly kind: string;
  readonly apiVersion: string;
  readonly metadata: {
    readonly resourceVersion: string;
    readonly continue?: string;
    readonly remainingItemCount?: number;
  };
  readonly items: readonly StoredObject[];
}

/** The minimum number of objects to read from the store at a time, if a list has both a selector and a limit. */
const minReadSize = 500;

export async function getObject(
  registry: Registry,
  scope: RequestScope,
  name: string,
  query: Query,
): Promise<StoredObject> {
  const { kind, namespace } = scope;
  const minRevision = parseRevision(query.resourceVersion) ?? 0;
  const key = objectKey(kind, namespace, name);
  // resourceVersion=0 allows a stale read, which this server can serve without quorum.
  const { entry, revision } = await registry.storage.getAt(key, 0, query.resourceVersion === "0");
  if (minRevision > revision) throw resourceVersionTooLarge(minRevision, revision);
  if (entry === undefined) throw notFound(kind, name);
  return registry.leaseRenewals.withRenewal(kind.versions ? await convertEntry(kind, entry) : entry).object;
}

export async function listObjects(registry: Registry, scope: RequestScope, query: Query): Promise<ObjectList> {
  return (await listWithStreaming(registry, scope, query, Number.POSITIVE_INFINITY)).list;
}

/**
 * A list with up to this many items is read completely before the response starts, so that an error can still be
 * returned as an HTTP status.
 */
const maxBufferedItems = 5000;

interface PagedList {
  readonly list: ObjectList;
  /** The remaining items, at the same revision. */
  readonly remainingPages?: AsyncIterable<readonly StoredObject[]>;
}

/**
 * Lists objects. If more than `maxBuffered` objects must be scanned, only the first page is in `list`, and the others
 * are streamed through `remainingPages`. Kinds with several API versions are never streamed, because a conversion could
 * fail midway.
 */
export async function listWithStreaming(
  registry: Registry,
  scope: RequestScope,
  query: Query,
  maxBuffered = maxBufferedItems,
): Promise<PagedList> {
  const cursor = parseListCursor(query);
  if (isTokenExpired(cursor, registry.clock.now())) {
    await advanceRevisionPast(registry, cursor.revision);
    throw resourceVersionTooOld(cursor);
  }
  try {
    return await listAt(registry, scope, query, cursor, maxBuffered);
  } catch (error) {
    if (isStoreError(error, "Compacted")) throw resourceVersionTooOld(cursor, error);
    if (isStoreError(error, "FutureRevision"))
      throw resourceVersionTooLarge(cursor.revision, registry.storage.store.status().revision);
    throw error;
  }
}

const expiredListKey = keyBytes("/wherry/expired-list");

/**
 * Advances the store's revision with a dummy write, unless the store is already past `revision`. Clients expect a newer
 * resourceVersion when they resume an expired list, even if the cluster is idle. In Kubernetes they always get one,
 * because a continue token expires through compaction, and compaction is itself a write.
 */
async function advanceRevisionPast({ storage: { store }, log }: Registry, revision: number): Promise<void> {
  if (store.status().revision !== revision) return;
  try {
    const put = { type: "put", key: expiredListKey, value: new Uint8Array(0) } as const;
    await store.txn({ compare: [], success: [put], failure: [] });
  } catch (error) {
    log.debug("could not advance the revision after a continue token expired", { error: describeError(error) });
  }
}

async function listAt(
  registry: Registry,
  scope: RequestScope,
  query: Query,
  cursor: ListCursor,
  maxBuffered: number,
): Promise<PagedList> {
  const { kind, namespace } = scope;
  const selection = parseSelectors(kind, query);
  const limit = parseIntegerParameter(query, "limit") ?? 0;
  if (limit < 0) throw badRequest(`limit: ${limit} is negative`);
  const prefix = collectionPrefix(kind, namespace);
  const listOf = (
    items: readonly StoredObject[],
    revision: number,
    pagination: Partial<ObjectList["metadata"]> = {},
  ) => {
    if (cursor.minRevision > revision) throw resourceVersionTooLarge(cursor.minRevision, revision);
    const metadata = { resourceVersion: String(revision), ...pagination };
    return { kind: listKindOf(kind), apiVersion: kind.apiVersion, metadata, items };
  };

  if (selection.name !== undefined && (namespace !== undefined || !kind.namespaced)) {
    const key = objectKey(kind, namespace, selection.name);
    const { entry, revision } = await registry.storage.getAt(key, cursor.revision, cursor.allowsStale);
    const found = await servedObjects(registry, kind, entry ? [entry] : []);
    return { list: listOf(found.filter(selection.matches), revision) };
  }

  if (limit > 0) {
    const { items, revision, ...pagination } = await listWithLimit(registry, scope, selection, cursor, limit);
    return { list: listOf(items, revision, pagination) };
  }

  const { indexedTerm } = cursor.revision === 0 && cursor.start === "" ? selection : {};
  const found = indexedTerm && (await registry.indexes.find(kind, indexedTerm));
  if (found) {
    const objects = await servedObjects(
      registry,
      kind,
      found.entries.filter(({ key }) => key.startsWith(prefix)),
    );
    return { list: listOf(objects.filter(selection.matches), found.revision) };
  }
  const { revision, start, allowsStale: serializable } = cursor;
  const scan = await registry.storage.scan(prefix, { from: prefix + start, revision, serializable });
  if (indexedTerm) await registry.indexes.recordScan(kind, indexedTerm, scan.count);
  const pages = matchingPages(registry, kind, scan.pages, selection);
  if (scan.count > maxBuffered && kind.versions === undefined) {
    const first = await pages.next();
    return { list: listOf(first.done ? [] : first.value, scan.revision), remainingPages: pages };
  }
  const items: StoredObject[] = [];
  for await (const page of pages) items.push(...page);
  return { list: listOf(items, scan.revision) };
}

/** Returns the first `limit` matching objects, and a continue token if there may be more. */
async function listWithLimit(
  registry: Registry,
  { kind, namespace }: RequestScope,
  selection: Selection,
  cursor: ListCursor,
  limit: number,
): Promise<Partial<ObjectList["metadata"]> & { readonly items: readonly StoredObject[]; readonly revision: number }> {
  const prefix = collectionPrefix(kind, namespace);
  const items: StoredObject[] = [];
  let { revision } = cursor;
  let from = prefix + cursor.start;
  while (true) {
    const size = selection.matchesEverything ? limit : Math.max(limit, minReadSize);
    const page = await registry.storage.list(prefix, { from, revision, limit: size, serializable: cursor.allowsStale });
    revision = page.revision;
    const examinedCount = appendMatching(await servedObjects(registry, kind, page.entries), selection, items, limit);
    const last = page.entries[examinedCount - 1];
    if (last) from = `${last.key}\0`;
    if (!page.more && examinedCount === page.entries.length) return { items, revision };
    if (items.length < limit) continue;
    const remaining = selection.matchesEverything ? { remainingItemCount: page.count - examinedCount } : {};
    const issuedAt = cursor.issuedAt ?? Math.floor(registry.clock.now() / 1000);
    return { items, revision, continue: continueToken(revision, from.slice(prefix.length), issuedAt), ...remaining };
  }
}

async function* matchingPages(
  registry: Registry,
  kind: AnyKind,
  pages: AsyncIterable<readonly Entry[]>,
  selection: Selection,
): AsyncGenerator<readonly StoredObject[], undefined> {
  for await (const entries of pages) {
    const objects = await servedObjects(registry, kind, entries);
    yield selection.matchesEverything ? objects : objects.filter(selection.matches);
  }
}

/**
 * Converts stored entries to the requested version. Node Leases also get their latest renewal, which is kept in memory
 * rather than in the store.
 */
async function servedObjects(
  registry: Registry,
  kind: AnyKind,
  entries: readonly Entry[],
): Promise<readonly StoredObject[]> {
  return registry.leaseRenewals.withRenewals(await convertEntries(kind, entries)).map(({ object }) => object);
}

/** Appends matching objects to `items`, up to `limit`. Returns the number of objects examined. */
function appendMatching(
  objects: readonly StoredObject[],
  selection: Selection,
  items: StoredObject[],
  limit: number,
): number {
  let examinedCount = 0;
  for (const object of objects) {
    if (items.length >= limit) break;
    examinedCount++;
    if (selection.matchesEverything || selection.matches(object)) items.push(object);
  }
  return examinedCount;
}
