import type { Clock } from "../../env/clock.ts";
import { Pod } from "../../kinds/core/pod.ts";
import { isInScope, missingResourcesMessage, usageOf } from "../../kinds/core/quota/usage.ts";
import { type ResourceQuota, resourceQuotaKind } from "../../kinds/core/resource_quota.ts";
import type { AnyKind } from "../../kinds/kind.ts";
import { checkMessage, checkObject } from "../../kinds/machinery/check.ts";
import {
  parseQuantities,
  type Quantities,
  subtractResourceLists,
  zeroQuantity,
} from "../../kinds/machinery/quantities.ts";
import { addQuantities, compareQuantities, formatQuantity, type Quantity } from "../../kinds/machinery/quantity.ts";
import type { Compare, Operation } from "../../store/store.ts";
import { admissionForbidden } from "../admission/admission.ts";
import { type ApiObject, draftOf, type StoredObject } from "./object.ts";
import { collectionPrefix, keyBytes, objectKey, prefixEnd } from "./storage/keys.ts";
import type { CommitResult, ObjectChange, ObjectStorage } from "./storage/object_storage.ts";
import { encodeStored } from "./storage/stored_value.ts";
import type { WatchedObjects } from "./watch/watched_objects.ts";

/**
 * A write that is charged against quotas. `put` is the new object, and is absent for a deletion. `old` is the previous
 * object.
 */
export interface QuotaChange extends ObjectChange {
  readonly old: StoredObject | undefined;
}

type Quotas = readonly StoredObject[];
type Put = Extract<Operation, { type: "put" }>;

/** Events expire automatically, and quotas do not count them. */
const uncountedResources = ["events"];
/** Resources whose quota usage can change on update. Other resources are charged only on creation and deletion. */
const resourcesChargedOnUpdate = ["pods", "services", "persistentvolumeclaims"];
const maxAttempts = 50;

/**
 * Enforces ResourceQuotas transactionally (see DESIGN.md). A write that consumes or releases quota updates
 * `status.used` in the same transaction.
 */
export class QuotaLedger {
  readonly #storage: ObjectStorage;
  readonly #quotas: WatchedObjects;
  readonly #clock: Clock;
  /**
   * One lock per namespace. Each value is the promise of the last queued write. Writes in a namespace with quotas run
   * one at a time, because concurrent writes would usually conflict on the quota object.
   */
  readonly #locks = new Map<string, Promise<unknown>>();

  constructor(storage: ObjectStorage, quotas: WatchedObjects, clock: Clock) {
    this.#storage = storage;
    this.#quotas = quotas;
    this.#clock = clock;
  }

  /**
   * Adds the quota updates to the write's transaction, then calls the `commit` callback and returns its result.
   * `isCommitted: false` means that a concurrent write changed the object, or another key that the transaction checks.
   * Throws Forbidden if a quota does not allow the write.
   */
  async commit(
    kind: AnyKind,
    quotaChange: QuotaChange,
    commit: (change: ObjectChange) => Promise<CommitResult>,
  ): Promise<CommitResult> {
    const namespace = (quotaChange.put ?? quotaChange.old)?.metadata.namespace;
    if (namespace === undefined || !isCounted(kind, quotaChange)) return commit(quotaChange);
    const loading = this.#quotas.ensureLoaded();
    if (loading) await loading;
    const cachedQuotas = [...this.#quotas.byName(namespace).values()];
    const work = () => this.#commitWithRetries(kind, namespace, cachedQuotas, quotaChange, commit);
    return cachedQuotas.length === 0 ? work() : this.#withLock(namespace, work);
  }

  /** Checks the quotas for a dry run. Throws Forbidden if a quota does not allow the write. */
  async check(kind: AnyKind, quotaChange: Pick<QuotaChange, "key" | "put" | "old">): Promise<void> {
    const namespace = quotaChange.put?.metadata.namespace;
    if (namespace !== undefined && isCounted(kind, quotaChange))
      this.#planUsageUpdates(kind, await this.#readQuotas(namespace), quotaChange);
  }

  async #commitWithRetries(
    kind: AnyKind,
    namespace: string,
    cachedQuotas: Quotas,
    quotaChange: QuotaChange,
    commit: (change: ObjectChange) => Promise<CommitResult>,
  ): Promise<CommitResult> {
    // Read the quotas from the store, because stale usage in the cache could wrongly reject the write. If the cache
    // shows no quotas in the namespace, skip the read. Skipping is safe even if a quota has just been created: the
    // transaction's comparison then fails, and the next attempt includes that quota.
    let quotas = cachedQuotas.length === 0 ? cachedQuotas : await this.#readQuotas(namespace);
    for (let attempt = 1; ; attempt++) {
      const puts = this.#planUsageUpdates(kind, quotas, quotaChange);
      const outcome = await commit({
        ...quotaChange,
        compare: [
          ...(quotaChange.compare ?? []),
          quotasUnchangedComparison(namespace, quotas),
          ...puts.map(quotaExistsComparison),
        ],
        extraOperations: [...(quotaChange.extraOperations ?? []), ...puts],
      });
      if (
        outcome.isCommitted ||
        (outcome.currentEntry?.modRevision ?? 0) !== quotaChange.expectedModRevision ||
        attempt === maxAttempts
      )
        return outcome;
      const currentQuotas = await this.#readQuotas(namespace);
      // If the quotas are unchanged, the transaction failed for another reason, so do not retry here.
      if (currentQuotas.length === quotas.length && newestRevision(currentQuotas) === newestRevision(quotas))
        return outcome;
      quotas = currentQuotas;
    }
  }

  async #readQuotas(namespace: string): Promise<Quotas> {
    const { entries } = await this.#storage.list(collectionPrefix(resourceQuotaKind, namespace));
    return entries.map(({ object }) => object);
  }

  /**
   * Returns the store operations that update the quotas' usage for this write. Throws Forbidden if a quota does not
   * allow the write.
   */
  #planUsageUpdates(kind: AnyKind, quotas: Quotas, { key, put, old }: Pick<QuotaChange, "key" | "put" | "old">): Put[] {
    // Do not change the usage for a pod that is past its deletionTimestamp. The quota controller decides when to stop
    // counting such a pod, and recounts when the pod is deleted.
    if (old && isPastDeletionTimestamp(kind, old, this.#clock.now())) return [];
    const quotaWrites: Put[] = [];
    for (const storedQuota of quotas) {
      const quotaKey = objectKey(resourceQuotaKind, storedQuota.metadata.namespace, storedQuota.metadata.name);
      if (quotaKey === key) continue;
      const quota = checkObject(resourceQuotaKind, storedQuota).object;
      const delta = usageDelta(kind, quota, put, old);
      const { hard = {}, used = {} } = quota.status ?? {};
      if (put && old === undefined) checkRequiredResources(kind, quota, put);
      if (![...Object.keys(hard), ...Object.keys(quota.spec?.hard ?? {})].some((name) => delta.has(name))) continue;
      if (put) this.#checkLimits(kind, quota, put, delta);
      const draft = draftOf(storedQuota);
      const newUsage = Object.entries(used).map(([name, text]) => [name, addToUsage(text, delta.get(name))] as const);
      // Write the quota even if it has no `status.used` yet. The quota controller may be computing the initial usage
      // right now, and may have missed this object. Writing the quota makes the controller's update fail with a
      // conflict, so the controller counts again.
      draft.status = { ...quota.status, ...(newUsage.length > 0 ? { used: Object.fromEntries(newUsage) } : {}) };
      quotaWrites.push({ type: "put", key: keyBytes(quotaKey), value: encodeStored(draft) });
    }
    return quotaWrites;
  }

  /** Throws Forbidden, with Kubernetes' message, unless the quota allows the additional usage. */
  #checkLimits(kind: AnyKind, quota: ResourceQuota, put: ApiObject, delta: Quantities): void {
    const { hard = {}, used = {} } = quota.status ?? {};
    const name = quota.metadata?.name ?? "";
    const forbidden = forbiddenErrorFactory(kind, put);
    const limitedResources = Object.keys(hard)
      .filter((each) => delta.has(each))
      .sort();
    const resourcesWithoutUsage = limitedResources.filter((each) => used[each] === undefined);
    if (resourcesWithoutUsage.length > 0)
      throw forbidden(`status unknown for quota: ${name}, resources: ${resourcesWithoutUsage.join(",")}`);
    const limits = parseQuantities(hard);
    const exceededResources = limitedResources.filter((each) => {
      const increase = delta.get(each) ?? zeroQuantity;
      const total = addQuantities(parseQuantities(used).get(each) ?? zeroQuantity, increase);
      return increase.nanos > 0n && compareQuantities(total, limits.get(each) ?? zeroQuantity) > 0;
    });
    if (exceededResources.length === 0) return;
    const formatExceeded = (amountOf: (name: string) => string) =>
      exceededResources.map((each) => `${each}=${amountOf(each)}`).join(",");
    throw forbidden(
      `exceeded quota: ${name}, requested: ${formatExceeded((each) => formatQuantity(delta.get(each) ?? zeroQuantity))}, used: ${formatExceeded((each) => used[each] ?? "0")}, limited: ${formatExceeded((each) => hard[each] ?? "0")}`,
    );
  }

  async #withLock<T>(namespace: string, work: () => Promise<T>): Promise<T> {
    const result = (this.#locks.get(namespace) ?? Promise.resolve()).then(work);
    const settled = result.then(
      () => undefined,
      () => undefined,
    );
    this.#locks.set(namespace, settled);
    try {
      return await result;
    } finally {
      if (this.#locks.get(namespace) === settled) this.#locks.delete(namespace);
    }
  }
}

function forbiddenErrorFactory(kind: AnyKind, put: ApiObject) {
  return (why: string) => admissionForbidden({ kind, name: put.metadata.name ?? "", object: put }, why);
}

/** Throws Forbidden if a new pod does not specify a request or limit that the quota constrains. */
function checkRequiredResources(kind: AnyKind, { metadata, spec = {}, status }: ResourceQuota, put: ApiObject): void {
  if (kind.plural !== "pods" || kind.group !== "" || !isInScope(spec, kind, put)) return;
  const missing = missingResourcesMessage(
    Object.keys(status?.hard ?? {}),
    checkMessage(Pod, put).object.spec ?? { containers: [] },
  );
  if (missing !== undefined)
    throw forbiddenErrorFactory(kind, put)(`failed quota: ${metadata?.name ?? ""}: ${missing}`);
}

function isCounted({ group, plural }: AnyKind, { put, old }: Pick<QuotaChange, "put" | "old">): boolean {
  if (uncountedResources.includes(plural)) return false;
  return put === undefined || old === undefined || (group === "" && resourcesChargedOnUpdate.includes(plural));
}

/** The change in usage that the write causes. Negative values release quota, and zero values are omitted. */
function usageDelta(
  kind: AnyKind,
  { spec = {} }: ResourceQuota,
  put: ApiObject | undefined,
  old: StoredObject | undefined,
): Quantities {
  const usageInScope = (object: ApiObject | StoredObject | undefined): Quantities =>
    object !== undefined && isInScope(spec, kind, object) ? usageOf(kind, object) : new Map();
  return new Map(
    [...subtractResourceLists(usageInScope(put), usageInScope(old))].filter(([, { nanos }]) => nanos !== 0n),
  );
}

function isPastDeletionTimestamp(kind: AnyKind, { metadata }: StoredObject, nowMs: number): boolean {
  const { deletionTimestamp } = metadata;
  return kind.plural === "pods" && deletionTimestamp !== undefined && Date.parse(deletionTimestamp) <= nowMs;
}

function addToUsage(text: string, delta: Quantity | undefined): string {
  if (delta === undefined) return text;
  const total = addQuantities(parseQuantities({ text }).get("text") ?? zeroQuantity, delta);
  return formatQuantity(total.nanos < 0n ? zeroQuantity : total);
}

function newestRevision(quotas: Quotas): number {
  return Math.max(0, ...quotas.map(({ metadata }) => Number(metadata.resourceVersion)));
}

/**
 * A comparison that fails if a quota in the namespace was created or changed after `quotas` were read. The comparison
 * does not detect the deletion of a quota.
 */
function quotasUnchangedComparison(namespace: string, quotas: Quotas): Compare {
  const prefix = collectionPrefix(resourceQuotaKind, namespace);
  return {
    key: keyBytes(prefix),
    end: prefixEnd(prefix),
    target: "mod",
    result: "<",
    operand: newestRevision(quotas) + 1,
  };
}

/** A comparison that fails if the quota was deleted. Without it, the usage update would re-create the quota. */
function quotaExistsComparison({ key }: Put): Compare {
  return { key, target: "mod", result: ">", operand: 0 };
}
