/**
 * Saves the API objects of a namespace or claim just before they are deleted, so that `wherry undelete` can re-create
 * them. The objects of one deletion form a "deletion record" (../trash/deletion_records.ts), which is removed when it
 * expires. This runs on the leader, except for an app, which the server that receives the request saves.
 */

import { createHash } from "node:crypto";
import { recordNamespaceEnd } from "../../../apps/load/fork/ended.ts";
import type { Client } from "../../../client/client.ts";
import { volumeOfClaim } from "../../../cluster/inventory/volume_items.ts";
import { type Clock, sleep } from "../../../env/clock.ts";
import { describeError, type Log } from "../../../env/log.ts";
import { type Namespace, namespaceKind } from "../../../kinds/core/namespace.ts";
import { persistentVolumeKind } from "../../../kinds/core/persistent_volume.ts";
import { type PersistentVolumeClaim, persistentVolumeClaimKind } from "../../../kinds/core/persistent_volume_claim.ts";
import type { AnyKind, Observed } from "../../../kinds/kind.ts";
import { StatusError } from "../../../kinds/meta/status_error.ts";
import { stringifyJson } from "../../../lib/json/text.ts";
import { KeyedMutex } from "../../../node/csi/keyed_mutex.ts";
import { forkOf, isFork } from "../../../wherry_api/storage/fork.ts";
import type { RestorableObject } from "../../backup/restored_objects.ts";
import {
  type DeletionContents,
  type DeletionSummary,
  listDeletionRecords,
  packContents,
  readDeletionRecord,
  removeDeletionRecord,
  saveDeletionRecord,
} from "../trash/deletion_records.ts";
import { ExpiryTracker } from "../trash/expiry.ts";
import { claimsIn, metadataOf, objectsToSave } from "../trash/undeleted_objects.ts";

export interface DeletionRecorderOptions {
  /** An API client whose writes succeed only while this server is the leader. */
  readonly client: Client;
  readonly clock: Clock;
  readonly log: Log;
  readonly retentionMs: number;
}

/** The maximum JSON size of the objects saved for one deletion, before compression. */
const maxRecordBytes = 8 * 2 ** 20;
/** The maximum compressed size of all saved deletions. It is limited because the store keeps them in memory. */
const maxTotalBytes = 24 * 2 ** 20;
const maxRecords = 200;
/** If saving keeps failing for this long, the deletion goes ahead, and the objects that could not be saved are lost. */
const retryForMs = 30_000;
/** A removal that is repeated within this time continues the earlier one. */
const resumeWithinMs = 86_400_000;
const expireEveryMs = 3_600_000;
const skippedResources = new Set([
  "events",
  "endpointslices",
  "leases",
  "controllerrevisions",
  "podcertificaterequests",
]);

const recordIdOf = (uid: string) => createHash("sha256").update(uid).digest("hex").slice(0, 10);
const hasCode = (error: unknown, ...codes: number[]) => error instanceof StatusError && codes.includes(error.code);

type DeletedObjectRef = Pick<DeletionSummary, "kind" | "namespace" | "name"> & { readonly uid: string };
type CollectedObjects = { readonly objects: readonly RestorableObject[]; readonly omitted: readonly string[] };

export class DeletionRecorder {
  readonly #options: DeletionRecorderOptions;
  readonly #expiry: ExpiryTracker;
  readonly #mutex = new KeyedMutex();
  /** The monotonic time at which saving first failed, by the UID of the namespace or claim. */
  readonly #failingSince = new Map<string, number>();

  constructor(options: DeletionRecorderOptions) {
    this.#options = options;
    this.#expiry = new ExpiryTracker(options.clock, options.retentionMs);
  }

  /**
   * Saves the namespace's objects. Throws on a temporary failure, so that the namespace controller retries before it
   * deletes anything.
   */
  async saveNamespace(namespace: Observed<Namespace>, kinds: readonly AnyKind[]): Promise<void> {
    const { client, clock, log } = this.#options;
    const { name, uid, resourceVersion } = namespace.metadata;
    await recordNamespaceEnd(client, name, forkOf(namespace), clock.now()).catch((error: unknown) => {
      // A quota or an admission policy would deny it again, and must not block the deletion.
      if (isFork(namespace) && !hasCode(error, 400, 403, 422)) throw error;
      log.warn("cannot update the names of ended forks", { namespace: name, error: describeError(error) });
    });
    if (isFork(namespace)) return;
    await this.#save({ kind: "namespace", namespace: name, name, uid }, async (isLastTry) => {
      const omitted: string[] = [];
      const lists = kinds
        .filter(({ plural }) => !skippedResources.has(plural))
        .map((kind) =>
          this.#listAtRevision(kind, name, resourceVersion).catch((error: unknown) => {
            if (hasCode(error, 404, 405)) return [];
            if (!isLastTry) throw error;
            omitted.push(`all ${kind.plural} (${describeError(error)})`);
            return [];
          }),
        );
      const objects = (await Promise.all(lists)).flat();
      return { objects: [{ plural: "namespaces", object: { ...namespace } }, ...objects], omitted };
    });
  }

  /** Saves the claim. Throws on a temporary failure, so that the claim is not deleted before the next attempt. */
  async saveClaim(claim: Observed<PersistentVolumeClaim>): Promise<void> {
    const { namespace = "", name, uid } = claim.metadata;
    if (claim.status.phase !== "Bound") return;
    await this.#save({ kind: "pvc", namespace, name, uid }, async () => {
      const { metadata } = await this.#options.client.get(namespaceKind, { name: namespace });
      const isSavedWithNamespace = metadata.deletionTimestamp !== undefined;
      const isSavedWithApp = (await this.#recentApps(namespace)).some(({ claims }) =>
        claims.some((each) => each.uid === uid),
      );
      const object = { plural: persistentVolumeClaimKind.plural, object: { ...claim } };
      return { objects: isSavedWithNamespace || isSavedWithApp || isFork({ metadata }) ? [] : [object], omitted: [] };
    });
  }

  /** Saves the objects of an app that is about to be removed. Returns whether the trash has them. */
  async saveApp(app: Pick<DeletionSummary, "namespace" | "name">, objects: readonly RestorableObject[]) {
    const { client, clock } = this.#options;
    const { namespace, name } = app;
    const versions = objectsToSave(objects).map(versionOf);
    for (const earlier of (await this.#recentApps(namespace)).filter((each) => each.name === name)) {
      const saved = new Set((await readDeletionRecord(client, earlier)).objects.map(versionOf));
      if (versions.every((version) => saved.has(version))) return true;
    }
    const uid = `${namespace}/${name}@${clock.now()}`;
    await this.#save({ kind: "app", namespace, name, uid }, async () => ({ objects, omitted: [] }));
    return (await listDeletionRecords(client)).summaries.some(({ id }) => id === recordIdOf(uid));
  }

  async #recentApps(namespace: string): Promise<DeletionSummary[]> {
    const { client, clock } = this.#options;
    return (await listDeletionRecords(client)).summaries.filter(
      (each) => each.kind === "app" && each.namespace === namespace && clock.now() - each.deletedAtMs < resumeWithinMs,
    );
  }

  /** Removes expired records until `signal` is aborted. */
  async run(signal: AbortSignal): Promise<void> {
    const { client, clock, log, retentionMs } = this.#options;
    await sleep(clock, 60_000, signal);
    while (!signal.aborted) {
      try {
        const { summaries, incomplete } = await listDeletionRecords(client);
        this.#expiry.retainOnly([...summaries, ...incomplete].map(({ id }) => id));
        for (const { id, deletedAtMs } of summaries)
          if (this.#expiry.isExpired(id, deletedAtMs)) await removeDeletionRecord(client, id);
        for (const { id, createdAtMs } of incomplete)
          if (this.#expiry.isExpired(id, createdAtMs)) await removeDeletionRecord(client, id);
      } catch (error) {
        log.warn("cannot remove expired objects from the trash", { error: describeError(error) });
      }
      await sleep(clock, retentionMs === 0 ? expireEveryMs : Math.min(retentionMs + 60_000, expireEveryMs), signal);
    }
  }

  async #save(
    { uid, ...subject }: DeletedObjectRef,
    collect: (isLastTry: boolean) => Promise<CollectedObjects>,
  ): Promise<void> {
    const { client, clock, log, retentionMs } = this.#options;
    if (retentionMs === 0) return;
    const id = recordIdOf(uid);
    const failingSinceMs = this.#failingSince.get(uid) ?? clock.monotonicMs();
    const isLastTry = clock.monotonicMs() - failingSinceMs >= retryForMs;
    try {
      const collected = await collect(isLastTry);
      const { objects, omitted } = trimToSizeLimit({ ...collected, objects: objectsToSave(collected.objects) });
      if (omitted.length > 0) log.warn("some deleted objects cannot be undeleted", { ...subject, first: omitted[0] });
      if (objects.some(({ plural }) => plural !== "namespaces")) {
        const claims = claimsIn(objects).flatMap(({ metadata: { name, uid }, spec: { volumeName } }) =>
          volumeName ? [{ name, uid, volumeName }] : [],
        );
        const packed = packContents({ objects: [...objects], volumes: await this.#volumesOf(claimsIn(objects)) });
        const deletedAtMs = clock.now();
        const summary = { id, ...subject, deletedAtMs, retentionMs, objectCount: objects.length, claims };
        await this.#mutex.run("save", async () => {
          const { summaries } = await listDeletionRecords(client);
          // If a previous leader already saved this record, keep it. Some of the objects may have been deleted since
          // then, so a new record could be less complete.
          if (summaries.some((each) => each.id === id)) return;
          for (const dropped of recordsToDrop(summaries, packed.length)) {
            log.warn("dropping deleted objects early because too many are kept", { namespace: dropped.namespace });
            await removeDeletionRecord(client, dropped.id);
          }
          await saveDeletionRecord(client, { ...summary, omitted: [...omitted] }, packed);
          // `isExpired` is called only for its side effect: the first call for an ID starts the retention timer.
          this.#expiry.isExpired(id, deletedAtMs);
        });
      }
    } catch (error) {
      this.#failingSince.set(uid, failingSinceMs);
      // Do not retry 400, 403 and 422. They mean that a quota or an admission policy has denied the Secret that holds
      // the record, and would deny it again.
      if (!isLastTry && !hasCode(error, 400, 403, 422)) throw error;
      log.warn("deleting without keeping the objects for wherry undelete", { ...subject, error: describeError(error) });
    }
    this.#failingSince.delete(uid);
  }

  /**
   * Lists the objects as they were when the namespace was deleted. Some may be gone by now, because `kubectl delete -f`
   * deletes the namespace first and then each object. If that revision was compacted, lists the current objects.
   */
  async #listAtRevision(kind: AnyKind, namespace: string, resourceVersion: string): Promise<RestorableObject[]> {
    const { client } = this.#options;
    const { items } = await client
      .list(kind, { namespace, resourceVersion, resourceVersionMatch: "Exact" })
      .catch((error: unknown) => {
        if (!hasCode(error, 410)) throw error;
        return client.listAll(kind, { namespace });
      });
    return items.map((object) => ({ plural: kind.plural, object: { ...object } }));
  }

  async #volumesOf(claims: ReturnType<typeof claimsIn>): Promise<DeletionContents["volumes"]> {
    if (claims.length === 0) return [];
    const { items } = await this.#options.client.listAll(persistentVolumeKind);
    return claims.flatMap((claim) => volumeOfClaim(claim, items) ?? []).map((volume) => ({ ...volume }));
  }
}

/** Identifies an object, and for a Secret also its data. A removal itself changes only the Secrets of releases. */
function versionOf({ plural, object }: RestorableObject): string {
  const { uid, resourceVersion, ownerReferences } = metadataOf(object);
  return plural === "secrets" && ownerReferences === undefined ? `${uid}@${resourceVersion}` : uid;
}

/** Drops the largest objects until the record fits the size limit, but never drops a claim. */
function trimToSizeLimit({ objects, omitted }: CollectedObjects): CollectedObjects {
  const sized = objects.map((each) => ({ each, bytes: stringifyJson(each.object).length }));
  let total = sized.reduce((sum, { bytes }) => sum + bytes, 0);
  const dropped = new Set<RestorableObject>();
  for (const { each, bytes } of sized.sort((a, b) => b.bytes - a.bytes)) {
    if (total <= maxRecordBytes) break;
    if (each.plural === "persistentvolumeclaims" || each.plural === "namespaces") continue;
    dropped.add(each);
    total -= bytes;
  }
  const names = [...dropped].map(({ plural, object }) => `${plural}/${metadataOf(object).name}`);
  const namesText = [...names.slice(0, 20), ...(names.length > 20 ? [`${names.length - 20} more`] : [])].join(", ");
  return {
    objects: objects.filter((each) => !dropped.has(each)),
    omitted: names.length === 0 ? omitted : [...omitted, `${namesText} (the namespace had more than 8 MiB of objects)`],
  };
}

/**
 * Returns the records to drop to make space for a new record. They are dropped in this order, oldest first within each
 * category:
 * 1. Records of PVCs, because a PVC can be reconstructed from its volume.
 * 2. Records of namespaces and apps without volumes.
 * 3. Records of namespaces and apps with volumes.
 */
function recordsToDrop(summaries: readonly DeletionSummary[], newBytes: number): DeletionSummary[] {
  const rank = ({ kind, claims }: DeletionSummary) => (kind === "pvc" ? 0 : claims.length === 0 ? 1 : 2);
  const remaining = summaries.toSorted((a, b) => rank(a) - rank(b));
  const totalBytes = () => remaining.reduce((sum, { bytes }) => sum + bytes, newBytes);
  const dropped: DeletionSummary[] = [];
  while (remaining.length >= maxRecords) dropped.push(...remaining.splice(0, 1));
  while (remaining.length > 0 && totalBytes() > maxTotalBytes) {
    // Drop a large record first if there is one, because dropping small records would free almost no space.
    const largeIndex = remaining.findIndex(({ bytes }) => bytes > maxTotalBytes / maxRecords);
    dropped.push(...remaining.splice(Math.max(largeIndex, 0), 1));
  }
  return dropped;
}
