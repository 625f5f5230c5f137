import type { AnyKind } from "../../../kinds/kind.ts";
import type { QuotaChange } from "../quota_ledger.ts";
import type { Registry } from "../registry.ts";
import { type CommitResult, type Entry, isStoreError, type ObjectChange } from "../storage/object_storage.ts";
import { convertEntry, convertToStorageVersion } from "../versions.ts";

/** Reads the object stored under `key`, converted to the API version of `kind`. */
export async function findObject(registry: Registry, kind: AnyKind, key: string): Promise<Entry | undefined> {
  const entry = await registry.storage.get(key);
  return entry && convertEntry(kind, entry);
}

/** Writes an object and updates quota usage. Throws Forbidden if a quota does not allow the write. */
export function commitObject(registry: Registry, kind: AnyKind, change: QuotaChange): Promise<CommitResult> {
  return registry.quotas.commit(kind, change, (changeWithQuotaUsage) =>
    commitInStorageVersion(registry, kind, changeWithQuotaUsage),
  );
}

/** Writes the object in its storage version, and converts the result back to the version of `kind`. */
async function commitInStorageVersion(registry: Registry, kind: AnyKind, change: ObjectChange): Promise<CommitResult> {
  if (kind.versions === undefined) return commitWithTtl(registry, kind, change);
  const stored = change.put && (await convertToStorageVersion(kind, change.put));
  const result = await commitWithTtl(registry, kind, { ...change, ...(stored ? { put: stored } : {}) });
  if (result.isCommitted) return { ...result, entry: result.entry && (await convertEntry(kind, result.entry)) };
  return { ...result, currentEntry: result.currentEntry && (await convertEntry(kind, result.currentEntry)) };
}

/** Writes the change. If objects of this kind expire, as Events do, the object is attached to a store lease. */
async function commitWithTtl(registry: Registry, kind: AnyKind, change: ObjectChange): Promise<CommitResult> {
  const { timeToLiveSeconds } = kind;
  if (timeToLiveSeconds === undefined || change.put === undefined) return registry.storage.commit(change);
  const lease = await registry.ttlLeases.lease(timeToLiveSeconds);
  try {
    return await registry.storage.commit({ ...change, lease });
  } catch (error) {
    if (!isStoreError(error, "LeaseNotFound")) throw error;
    await registry.ttlLeases.invalidate(timeToLiveSeconds, lease);
    return registry.storage.commit({ ...change, lease: await registry.ttlLeases.lease(timeToLiveSeconds) });
  }
}
