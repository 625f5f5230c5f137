import type { Clock } from "../../env/clock.ts";
import { Pod } from "../../kinds/core/pod.ts";
import { isInScope, missingQuotaResources, usageOf } from "../../kinds/core/quota/usage.ts";
import { type ResourceQuota, resourceQuotaKind } from "../../kinds/core/resource_quota.ts";
import type { AnyKind } from "../../kinds/kind.ts";
import { checkMessage, checkObject } from "../../kinds/machinery/check.ts";
import { type Quantities, quantitiesOf, subtractAll, zero } from "../../kinds/machinery/quantities.ts";
import { addQuantities, compareQuantities, formatQuantity, type Quantity } from "../../kinds/machinery/quantity.ts";
import type { Compare, Operation } from "../../store/store.ts";
import { admissionForbidden } from "../admission/admission.ts";
import { type ApiObject, draftOf, type StoredObject } from "./object.ts";
import { collectionPrefix, keyBytes, objectKey, prefixEnd } from "./storage/keys.ts";
import type { ObjectChange, ObjectStorage, Outcome } from "./storage/object_storage.ts";
import { encodeStored } from "./storage/stored_value.ts";
import type { WatchedObjects } from "./watch/watched_objects.ts";

/** A write, with the object as it was. */
export interface Charge extends ObjectChange {
  readonly old: StoredObject | undefined;
}

type Quotas = readonly StoredObject[];

/** Events come and go by themselves, and no quota counts them. */
const uncounted = ["events"];
/** Kinds whose objects take more or less when they change; all others take one from their creation to their deletion. */
const varying = ["pods", "services", "persistentvolumeclaims"];
const attempts = 50;

/**
 * ResourceQuota as a book that is always right (DESIGN.md): a write that takes something of a quota changes `status.used` in its own
 * transaction, and so does one that gives something back.
 */
export class QuotaLedger {
  readonly #storage: ObjectStorage;
  readonly #quotas: WatchedObjects;
  readonly #clock: Clock;
  /** The last write of each namespace with quotas: they go one after the other, or most would meet a changed quota. */
  readonly #locks = new Map<string, Promise<unknown>>();

  constructor(storage: ObjectStorage, quotas: WatchedObjects, clock: Clock) {
    this.#storage = storage;
    this.#quotas = quotas;
    this.#clock = clock;
  }

  /**
   * Carries the write out by `commit`, with what it changes in quotas. Rejects with Forbidden when a quota does not allow it. The
   * outcome is as of `commit`: not done means that the object, or what else was compared, has changed.
   */
  async commit(kind: AnyKind, charge: Charge, commit: (change: ObjectChange) => Promise<Outcome>): Promise<Outcome> {
    const namespace = (charge.put ?? charge.old)?.metadata.namespace;
    if (namespace === undefined || !isCounted(kind, charge)) return commit(charge);
    const loading = this.#quotas.ready();
    if (loading) await loading;
    const known = [...this.#quotas.in(namespace).values()];
    const work = () => this.#commit(kind, namespace, known, charge, commit);
    return known.length === 0 ? work() : this.#withLock(namespace, work);
  }

  /** For a dry run: rejects with Forbidden when a quota does not allow the write. */
  async check(kind: AnyKind, charge: Pick<Charge, "key" | "put" | "old">): Promise<void> {
    const namespace = charge.put?.metadata.namespace;
    if (namespace !== undefined && isCounted(kind, charge)) this.#plan(kind, await this.#read(namespace), charge);
  }

  async #commit(
    kind: AnyKind,
    namespace: string,
    known: Quotas,
    charge: Charge,
    commit: (change: ObjectChange) => Promise<Outcome>,
  ): Promise<Outcome> {
    // What is at hand is fresh enough where there is no quota: the compare below finds out. Else a refusal must not be rash.
    let quotas = known.length === 0 ? known : await this.#read(namespace);
    for (let attempt = 1; ; attempt++) {
      const puts = this.#plan(kind, quotas, charge);
      const outcome = await commit({
        ...charge,
        compare: [...(charge.compare ?? []), noneNewer(namespace, quotas)],
        also: [...(charge.also ?? []), ...puts],
      });
      if (outcome.done || (outcome.present?.modRevision ?? 0) !== charge.basis || attempt === attempts) return outcome;
      const now = await this.#read(namespace);
      // It was something else that did not hold.
      if (newest(now) === newest(quotas)) return outcome;
      quotas = now;
    }
  }

  async #read(namespace: string): Promise<Quotas> {
    const { entries } = await this.#storage.list(collectionPrefix(resourceQuotaKind, namespace));
    return entries.map(({ object }) => object);
  }

  /** The quotas as they are after the write. Throws Forbidden. */
  #plan(kind: AnyKind, quotas: Quotas, { key, put, old }: Pick<Charge, "key" | "put" | "old">): Operation[] {
    // Pods that are overdue count no more, but when exactly is the quota controller's to say: it counts anew when they go.
    if (old && isOverdue(kind, old, this.#clock.now())) return [];
    const operations: Operation[] = [];
    for (const stored of quotas) {
      const quotaKey = objectKey(resourceQuotaKind, stored.metadata.namespace, stored.metadata.name);
      if (quotaKey === key) continue;
      const quota = checkObject(resourceQuotaKind, stored).object;
      const taken = difference(kind, quota, put, old);
      const { hard = {}, used = {} } = quota.status ?? {};
      if (put && old === undefined) checkSaid(kind, quota, put);
      if (![...Object.keys(hard), ...Object.keys(quota.spec?.hard ?? {})].some((name) => taken.has(name))) continue;
      if (put) this.#settle(kind, quota, put, taken);
      const draft = draftOf(stored);
      const after = Object.entries(used).map(([name, text]) => [name, sum(text, taken.get(name))] as const);
      // Written also where nothing of it is known yet: who is counting right now then starts again.
      draft.status = { ...quota.status, ...(after.length > 0 ? { used: Object.fromEntries(after) } : {}) };
      operations.push({ type: "put", key: keyBytes(quotaKey), value: encodeStored(draft) });
    }
    return operations;
  }

  /** Throws Forbidden, in Kubernetes' words, unless the quota allows what is taken. */
  #settle(kind: AnyKind, quota: ResourceQuota, put: ApiObject, taken: Quantities): void {
    const { hard = {}, used = {} } = quota.status ?? {};
    const name = quota.metadata?.name ?? "";
    const refuse = forbiddenFor(kind, put);
    const limited = Object.keys(hard)
      .filter((each) => taken.has(each))
      .sort();
    const unknown = limited.filter((each) => used[each] === undefined);
    if (unknown.length > 0) throw refuse(`status unknown for quota: ${name}, resources: ${unknown.join(",")}`);
    const limits = quantitiesOf(hard);
    const exceeded = limited.filter((each) => {
      const more = taken.get(each) ?? zero;
      const total = addQuantities(quantitiesOf(used).get(each) ?? zero, more);
      return more.nanos > 0n && compareQuantities(total, limits.get(each) ?? zero) > 0;
    });
    if (exceeded.length === 0) return;
    const list = (of: (name: string) => string) => exceeded.map((each) => `${each}=${of(each)}`).join(",");
    throw refuse(
      `exceeded quota: ${name}, requested: ${list((each) => formatQuantity(taken.get(each) ?? zero))}, used: ${list((each) => used[each] ?? "0")}, limited: ${list((each) => hard[each] ?? "0")}`,
    );
  }

  async #withLock<T>(namespace: string, work: () => Promise<T>): Promise<T> {
    const mine = (this.#locks.get(namespace) ?? Promise.resolve()).then(work);
    const over = mine.then(
      () => undefined,
      () => undefined,
    );
    this.#locks.set(namespace, over);
    try {
      return await mine;
    } finally {
      if (this.#locks.get(namespace) === over) this.#locks.delete(namespace);
    }
  }
}

function forbiddenFor(kind: AnyKind, put: ApiObject) {
  return (why: string) => admissionForbidden({ kind, name: put.metadata.name ?? "", object: put }, why);
}

/** Throws Forbidden for a new pod that does not say how much it takes of what the quota limits: it might take anything. */
function checkSaid(kind: AnyKind, { metadata, spec = {}, status }: ResourceQuota, put: ApiObject): void {
  if (kind.plural !== "pods" || kind.group !== "" || !isInScope(spec, kind, put)) return;
  const unsaid = missingQuotaResources(
    Object.keys(status?.hard ?? {}),
    checkMessage(Pod, put).object.spec ?? { containers: [] },
  );
  if (unsaid !== undefined) throw forbiddenFor(kind, put)(`failed quota: ${metadata?.name ?? ""}: ${unsaid}`);
}

function isCounted({ group, plural }: AnyKind, { put, old }: Pick<Charge, "put" | "old">): boolean {
  if (uncounted.includes(plural)) return false;
  return put === undefined || old === undefined || (group === "" && varying.includes(plural));
}

/** What the write takes of the quota (negative: what it gives back); nothing where it makes no difference. */
function difference(
  kind: AnyKind,
  { spec = {} }: ResourceQuota,
  put: ApiObject | undefined,
  old: StoredObject | undefined,
): Quantities {
  const of = (object: ApiObject | StoredObject | undefined): Quantities =>
    object !== undefined && isInScope(spec, kind, object) ? usageOf(kind, object) : new Map();
  return new Map([...subtractAll(of(put), of(old))].filter(([, { nanos }]) => nanos !== 0n));
}

function isOverdue(kind: AnyKind, { metadata }: StoredObject, nowMs: number): boolean {
  const { deletionTimestamp } = metadata;
  return kind.plural === "pods" && deletionTimestamp !== undefined && Date.parse(deletionTimestamp) <= nowMs;
}

function sum(text: string, more: Quantity | undefined): string {
  if (more === undefined) return text;
  const total = addQuantities(quantitiesOf({ text }).get("text") ?? zero, more);
  return formatQuantity(total.nanos < 0n ? zero : total);
}

function newest(quotas: Quotas): number {
  return Math.max(0, ...quotas.map(({ metadata }) => Number(metadata.resourceVersion)));
}

/** Holds as long as the namespace's quotas are those that were looked at. One that is gone since does not matter. */
function noneNewer(namespace: string, quotas: Quotas): Compare {
  const prefix = collectionPrefix(resourceQuotaKind, namespace);
  return {
    key: keyBytes(prefix),
    end: prefixEnd(prefix),
    target: "mod",
    result: "<",
    operand: newest(quotas) + 1,
  };
}
