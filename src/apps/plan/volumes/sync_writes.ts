/** What a deploy needs for `--sync-writes`: the obstacles in the files, and what its owner must know. */

import { replicatedDriver, syncWritesAnnotation } from "../../../kinds/storage/replicated.ts";
import { volumeAnnotations } from "../../../kinds/storage/volume_annotations.ts";
import { listAt } from "../../../lib/record.ts";
import { shortList } from "../../../wherry_api/cluster/survival.ts";
import { type Note, noteOf } from "../../../wherry_api/deploy/note.ts";
import { either, settingName } from "../../../wherry_api/deploy/wording.ts";
import type { Bundle } from "../../model/bundle.ts";
import { containersOf, findByKindAndName, isKind, projectOf } from "../../model/objects/workloads.ts";
import { withAnnotation } from "../../model/settings/failover_mark.ts";
import { isSyncWritesOn } from "../../model/settings/sync_writes_mark.ts";
import type { Comparison, ServiceChange } from "../facts/comparison.ts";
import type { ClusterSnapshot } from "../facts/plan.ts";
import { isLocalClaim } from "./claim_settings.ts";

export function planSyncWrites(comparison: Comparison) {
  const { observed, bundle, manifestsToApply, changes } = comparison;
  const isOn = bundle.project !== undefined && isSyncWritesOn(manifestsToApply);
  const isTurnedOn = isOn && !isSyncWritesOn(observed.objects.filter((one) => projectOf(one) === bundle.project));
  const hasDomain = bundle.manifests.some((one) => isKind(one, "Ingress"));
  return {
    isOn,
    isTurnedOn,
    obstacles: isOn ? changes.flatMap((change) => obstaclesOf(comparison, change)) : [],
    notes: [
      ...(isOn && !hasDomain ? [noDomainNote] : []),
      ...(isTurnedOn && hasDomain ? [coverageNote, costNote, ...redisNotes(changes)] : []),
    ],
  };
}

const coverageNote = noteOf`SyncWritesCoverage: ${settingName("--sync-writes")} covers requests to the app's domains, except GET, HEAD and OPTIONS. It does not cover published ports, WebSockets, background jobs, a GET that writes, or data that is still in the app's memory`;
const noDomainNote = noteOf`SyncWritesNoDomain: ${settingName("--sync-writes")} protects no write of this app, because it covers only requests to domains. Add one${either(" with --host", " under Domains")}`;
const costNote = noteOf`SyncWritesCost: ${settingName("--sync-writes")} has a cost. Each such request waits for a copy to the second server, which can take a second, and writes several MB to both disks`;

/** Failover converts a local volume, so only another driver's is an obstacle. */
function obstaclesOf({ observed, bundle }: Comparison, { next }: ServiceChange): string[] {
  const isOfOtherDriver = (name: string) => {
    const claim = findByKindAndName(observed.objects, "PersistentVolumeClaim", bundle.namespace, name);
    const driver = claim?.object.metadata?.annotations?.[volumeAnnotations.provisioner] ?? replicatedDriver;
    return claim !== undefined && !isLocalClaim(claim) && driver !== replicatedDriver;
  };
  return next.mounts
    .filter(
      ({ isWritable, backing }) =>
        isWritable && (backing.type === "claim" ? isOfOtherDriver(backing.name) : backing.type === "nfs"),
    )
    .map(
      ({ path }) =>
        `--sync-writes cannot protect ${path} of ${next.name}, because Wherry does not replicate that volume. Use an ordinary named volume, mount it read-only, or deploy with --no-sync-writes`,
    );
}

function redisNotes(changes: readonly ServiceChange[]): Note[] {
  const names = changes
    .filter(({ next }) => next.description.engine === "redis")
    .filter(
      ({ manifest }) =>
        !containersOf(manifest.object).some((one) => /appendfsync.always/.test(`${listAt(one, "args")}`)),
    )
    .map(({ next }) => next.name);
  if (names.length === 0) return [];
  return [
    noteOf`RedisMayLoseWrites: ${shortList(names)} may answer before writing to disk, so a failover can lose the last writes there. Unless it is only a cache, add "--appendonly yes --appendfsync always" to its command`,
  ];
}

/** Admission rejects a Deployment that only lacks the mark, because that is what a client before 0.5.0 sends. */
export function withSyncWritesTurnedOff({ objects }: ClusterSnapshot, bundle: Bundle): Bundle {
  const manifests = bundle.manifests.map((one) => {
    const live = isKind(one, "Deployment")
      ? findByKindAndName(objects, "Deployment", one.namespace, one.name)
      : undefined;
    const [had, has] = [live, one].map((each) => each?.object.metadata?.annotations?.[syncWritesAnnotation]);
    return had && !has ? { ...one, object: withAnnotation(one.object, syncWritesAnnotation, "false") } : one;
  });
  return { ...bundle, manifests };
}
