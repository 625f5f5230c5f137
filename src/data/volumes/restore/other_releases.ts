/** Finds the apps whose saved data belongs to another release than the one that runs, and so may not fit it. */

import { differOnlyInPassword } from "../../../apps/apply/databases/password_releases.ts";
import { recordLabel, releasesKey } from "../../../apps/model/record/keys.ts";
import type { DeploymentRecord, RecordedService } from "../../../apps/model/record/record.ts";
import { parseRecord } from "../../../apps/model/record/store.ts";
import { parseReleases, type Release, rollbackCommand } from "../../../apps/model/releases/release.ts";
import type { Client } from "../../../client/client.ts";
import { anyObject } from "../../../client/rest/object.ts";
import { configMapKind } from "../../../kinds/core/config_map.ts";
import { fieldOf } from "../../../lib/record.ts";
import type { BackedUpObject } from "../../backup/objects.ts";
import { metadataOf } from "../trash/undeleted_objects.ts";
import type { DataPlan } from "./plan_data.ts";

export interface OtherRelease {
  /** Absent after an upgrade, for which the plan of the data has one. */
  readonly warning?: string;
  /** The ways on. The owner must choose, because the migration may be the reason for the restore. */
  readonly advice: readonly string[];
}

/** The releases that were applied completely, newest first. */
const releasesIn = (record: unknown) =>
  parseReleases(fieldOf(record, "data", releasesKey)).filter((one) => one.outcome === "deployed" || one.failure);

/** The editors of the namespace can write the record, and an administrator may paste the command. */
const plain = (text: string) => text.replace(/[^\w.:-]/g, "_");

const originalOf = ({ number, restores = number }: Release) => restores;

/** The last release that began after the backup's, and before the time that a database's log is replayed to. */
function releaseInLog(liveRecord: unknown, savedRecord: unknown, time: string | undefined): Release | undefined {
  const savedMs = Date.parse(releasesIn(savedRecord)[0]?.at ?? "");
  const replayedMs = Date.parse(time ?? "");
  return releasesIn(liveRecord).find(({ at }) => savedMs < Date.parse(at) && Date.parse(at) < replayedMs);
}

const configMapNamed = (objects: readonly BackedUpObject[], name: string | undefined) =>
  objects.find(({ plural, object }) => plural === "configmaps" && metadataOf(object).name === name);

const listRecords = async (client: Client, namespace: string) =>
  (await client.listAll(configMapKind, { namespace, labelSelector: recordLabel })).items;

/** The warnings for a fork that has the `saved` objects, and a database that was replayed to `time`. */
export async function findReleasesInLog(
  client: Client,
  namespace: string,
  saved: readonly BackedUpObject[],
  time: string,
) {
  return (await listRecords(client, namespace)).flatMap((live) => {
    const earlier = configMapNamed(saved, live.metadata.name)?.object;
    const release = releaseInLog(live, earlier, time);
    return release === undefined
      ? []
      : `the fork runs release ${releasesIn(earlier)[0]?.number}, which the backup has, but its database is from the time of release ${release.number}. If a migration lies between them, the app may fail on it`;
  });
}

export async function findOtherReleases(
  client: Client,
  namespace: string,
  saved: readonly BackedUpObject[],
  plan: DataPlan | undefined,
): Promise<OtherRelease[]> {
  const [replayedTo] = plan?.groups.flat().flatMap(({ data }) => data?.replay?.time ?? []) ?? [];
  const found = (await listRecords(client, namespace)).map(async (live): Promise<OtherRelease | []> => {
    const earlier = configMapNamed(saved, live.metadata.name);
    const record = parseRecord(anyObject(live));
    const releases = releasesIn(live);
    const upgraded = record && upgradedService(earlier && parseRecord(anyObject(earlier.object)), record);
    // The old version's log ends after its upgrade has begun.
    const before =
      releaseInLog(live, earlier?.object, upgraded ? undefined : replayedTo) ?? releasesIn(earlier?.object)[0];
    const [now] = releases;
    if (record === undefined || now === undefined || before === undefined) return [];
    // An app that was installed again reuses the numbers.
    const listed = releases.find(({ number, at }) => number === before.number && at === before.at);
    const name = plain(record.id.name);
    if (upgraded !== undefined && listed?.isSaved)
      return {
        advice: [
          `${name} STILL RUNS ON ITS NEWER DATABASE. If you have restored the earlier one and want it, run: ${rollbackCommand({ name, namespace }, listed.number)} --allow data:${upgraded}:version`,
        ],
      };
    if (listed !== undefined && originalOf(listed) === originalOf(now)) return [];
    if (listed && (await differOnlyInPassword(client, { ...record.id, namespace }, listed, now))) return [];
    const deploy = commandThatMigrates(record, now);
    return {
      warning: `the backup's data is from release ${before.number} of ${name}, but release ${now.number} stays deployed. If a migration lies between them, the app may fail on this data`,
      advice: [
        listed?.isSaved
          ? `To go back to the code of the restored data, run: ${rollbackCommand({ name, namespace }, listed.number)}`
          : `To go back to the code of the restored data, deploy the files of ${plain(before.at)} again, because that release is no longer kept`,
        ...(deploy ? [`To keep the code, and run its migrations on the restored data, run: ${deploy}`] : []),
      ],
    };
  });
  return (await Promise.all(found)).flat();
}

function upgradedService(saved: DeploymentRecord | undefined, { services }: DeploymentRecord): string | undefined {
  const majorOf = (one: RecordedService) => one.description.major ?? Number.NaN;
  const found = services.find((one) =>
    saved?.services.some((old) => old.name === one.name && majorOf(old) < majorOf(one)),
  );
  return found && plain(found.name);
}

/** Undefined if the app has no one-shot step that a deploy runs again. */
function commandThatMigrates({ id, owner, objects }: DeploymentRecord, { completed = [] }: Release) {
  const hasStep = completed.length > 0 || objects.some(({ kind, isOrphan }) => kind === "Job" && !isOrphan);
  if (id.type !== "compose" || !hasStep) return undefined;
  return owner.type === "source"
    ? `wherry source sync ${plain(owner.name)}`
    : `wherry deploy --name ${plain(id.name)} --saved-files -n ${plain(id.namespace)}`;
}
