/**
 * Previews and runs the restore of a namespace, a PVC, or a path inside a volume. A preview changes nothing. A "member"
 * of a restore plan is one PVC or host path, and the "origin" describes which cluster the backup came from.
 */

import { awaitPasswords } from "../../../apps/apply/databases/await_passwords.ts";
import { defaultTrialTimeoutMs } from "../../../apps/judge/rollback/follow_trial.ts";
import type { Client } from "../../../client/client.ts";
import { BackupError } from "../../../data/backup/backup_error.ts";
import { podsOfVolume } from "../../../data/volumes/hold/volume_pods.ts";
import type { RestoreContext, RestoreSource } from "../../../data/volumes/restore/context.ts";
import { memberDisplayName } from "../../../data/volumes/restore/members.ts";
import { type DataPlan, type PreparedMember, planDataRestore } from "../../../data/volumes/restore/plan_data.ts";
import type { BackupDataReader } from "../../../data/volumes/restore/restore_data.ts";
import {
  planNamespaceRestore,
  previewObjects,
  restoreNamespace,
} from "../../../data/volumes/restore/restore_namespace.ts";
import { describePlan, readBackupOrigin, runPlan, shownMembers } from "../../../data/volumes/restore/run_plan.ts";
import { isReplicated } from "../../../kinds/storage/replicated.ts";
import type { RestorePreview } from "../../../wherry_api/storage/data_api.ts";
import type { BackupContext } from "./context.ts";
import type { JobWork } from "./jobs.ts";
import type { RestoreRequest } from "./requests.ts";
import { createRestoreContext, openBackup, openVolumeData } from "./saved_backups.ts";

const originFieldsOf = ({ text, otherClusterUid }: Awaited<ReturnType<typeof readBackupOrigin>>) => ({
  origin: text,
  isOfThisCluster: otherClusterUid === undefined,
});

const openSource = async (context: BackupContext, request: RestoreRequest): Promise<RestoreSource> => ({
  ...(await openBackup(context, request)),
  until: request.at !== undefined ? Date.parse(request.at) : request.replaysLog ? "end" : "backup",
});

export async function previewRestore(context: BackupContext, request: RestoreRequest): Promise<RestorePreview> {
  const { client } = context;
  const source = await openSource(context, request);
  const dataReader = await openVolumeData(context, source);
  const describeMembers = (plan: DataPlan) =>
    Promise.all(shownMembers(plan).map((each) => describeMember(client, each)));
  if (request.claim !== undefined) {
    const { plan, origin } = await planClaimRestore(createRestoreContext(context), source, dataReader, request);
    return { ...originFieldsOf(origin), warnings: [], created: [], unchanged: [], claims: await describeMembers(plan) };
  }
  const options = { ...request, data: dataReader };
  const plan = await planNamespaceRestore(
    createRestoreContext(context),
    source.backup,
    request.namespace,
    undefined,
    options,
  );
  const { dataPlan, storage, origin, warnings } = plan;
  const members = dataPlan === undefined ? [] : await describeMembers(dataPlan);
  const claimsWithoutData = storage.claims
    .filter(({ metadata }) => !members.some(({ name }) => name === metadata.name))
    .map(({ metadata: { name } }) => ({ name, action: "none", pods: [], warnings: [] }) as const);
  const claims = [...members, ...claimsWithoutData];
  return { ...originFieldsOf(origin), warnings, ...(await previewObjects(client, plan)), claims };
}

/**
 * Returns a job that performs the restore. The backup is decrypted before the job starts, so that a wrong key is
 * reported immediately in the HTTP response.
 */
export async function prepareRestore(
  context: BackupContext,
  request: RestoreRequest,
): Promise<{ subject: string; work: JobWork }> {
  const { namespace, claim: claimName, newName, path } = request;
  const source = await openSource(context, request);
  const work: JobWork = async (output) => {
    output.showProgress({ text: "Reading the backup" });
    const dataReader = await openVolumeData(context, source, output);
    output.showProgress(undefined);
    const contextWithOutput = createRestoreContext(context, output);
    const checkLogins = async (target: string) => {
      const problems = await awaitPasswords({ ...context, signal: context.stopSignal }, target, defaultTrialTimeoutMs);
      for (const problem of problems) await output.warn(`error: the data is restored, but ${problem}`);
      return problems.length === 0;
    };
    if (claimName === undefined) {
      const options = { ...request, data: dataReader };
      const isComplete = await restoreNamespace(contextWithOutput, source.backup, namespace, undefined, options);
      return isComplete && (dataReader === undefined || checkLogins(newName ?? namespace));
    }
    const planned = await planClaimRestore(contextWithOutput, source, dataReader, request);
    for (const line of [planned.origin.text, ...describePlan(planned.plan)]) await output.warn(line);
    await runPlan(contextWithOutput, planned.data, planned.plan);
    return newName !== undefined || path !== undefined || checkLogins(namespace);
  };
  const target = claimName === undefined ? `namespace ${namespace}` : `volume ${namespace}/${claimName}`;
  return { subject: `${path ? `${path} in ` : ""}${target}${newName ? ` as ${newName}` : ""}`, work };
}

async function planClaimRestore(
  context: RestoreContext,
  { backup }: RestoreSource,
  data: BackupDataReader | undefined,
  request: RestoreRequest,
) {
  if (data === undefined)
    throw new BackupError(`the backup has no data for the claim ${request.namespace}/${request.claim}`);
  const origin = await readBackupOrigin(context.client, backup);
  return { data, origin, plan: await planDataRestore(context, data, request, origin.otherClusterUid) };
}

/** Describes how the restore would affect one PVC or host path. */
async function describeMember(client: Client, member: PreparedMember): Promise<RestorePreview["claims"][number]> {
  // `data` is the snapshot to restore, and `missing` says why there is none. `live` is the item as it exists in the
  // cluster now. `write` names the target node, and is set only if data will be written.
  const { claimName, action, data, missing, live, write } = member;
  const description = {
    name: claimName ?? memberDisplayName(member),
    action,
    pods: [],
    warnings: missing === undefined ? member.warnings : [missing.reason],
    ...(claimName === undefined && { isPath: true }),
    ...(write && data && { time: data.replay?.time ?? data.time, backup: data.backup }),
  };
  if (action !== "replace") return description;
  const volume = live?.volume;
  const pods = volume ? await podsOfVolume(client, volume) : (live?.workloads.flatMap(({ pod }) => pod ?? []) ?? []);
  const oldDataOutcomeText =
    volume !== undefined && isReplicated(volume)
      ? "is kept as a snapshot of the volume"
      : `goes to the trash of node ${write?.nodeName} for as long as you do not purge it`;
  return { ...description, pods: pods.map(({ metadata }) => metadata.name), oldData: oldDataOutcomeText };
}
