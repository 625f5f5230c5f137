/** Shows the backup schedule without its secrets, and sets it after checking that a backup can succeed. */
import { BackupError } from "../../backup/backup_error.ts";
import { backupProblem } from "../../backup/backup_problem.ts";
import { encryptBackup } from "../../backup/encryption.ts";
import { keyFileName, parseBackupName } from "../../backup/names.ts";
import { policyOf, retentionFields } from "../../backup/retention.ts";
import type { BackupSchedule } from "../../backup/schedule.ts";
import { abortAfter } from "../../env/clock.ts";
import { describeError } from "../../env/log.ts";
import { uuid } from "../../env/random.ts";
import { nodeOfVolume } from "../../inventory/volume_items.ts";
import { nodeKind } from "../../kinds/core/node.ts";
import { persistentVolumeKind } from "../../kinds/core/persistent_volume.ts";
import type { BackupsOverview, ScheduleSummary } from "../../kinds/storage/data_api.ts";
import { surveyOperation } from "../../volumes/backup/operations.ts";
import {
  findBackupState,
  findReplacedSchedule,
  findSchedule,
  setSchedule,
} from "../../volumes/backup/schedule_objects.ts";
import type { BackupContext } from "./context.ts";
import type { ScheduleRequest } from "./requests.ts";

const surveyTimeoutMs = 15_000;

export async function backupsOverview({ client, clock, destinations }: BackupContext): Promise<BackupsOverview> {
  const problems: string[] = [];
  const schedule = await findSchedule(client).catch((error: unknown) => {
    if (!(error instanceof BackupError)) throw error;
    problems.push(error.message);
    return undefined;
  });
  if (schedule === undefined) return { problems, warnings: [], backups: [] };
  const state = await findBackupState(client);
  const files = await destinations
    .use(schedule, (destination) => destination.list())
    .catch((error: unknown) => {
      problems.push(`The backups cannot be listed: ${describeError(error)}`);
      return [];
    });
  const late = state && backupProblem(state, clock.now());
  if (late !== undefined) problems.push(late);
  if (state?.volumeProblem) problems.push(`The last scheduled backup is incomplete: ${state.volumeProblem}`);
  if (state?.checkProblem) problems.push(`Volume data cannot be read back: ${state.checkProblem}`);
  const warnings = [
    ...(schedule.volumes ? [] : ["This schedule does not save the data in volumes."]),
    ...(state?.pruneProblem ? [`Old backups cannot be deleted: ${state.pruneProblem}`] : []),
  ];
  const names = new Set(files.map(({ name }) => name));
  const backups = files.toReversed().flatMap(({ name, bytes }) => {
    const { created, owner } = parseBackupName(name) ?? {};
    if (created === undefined) return [];
    return [{ name, bytes, created, isScheduled: owner !== undefined, hasVolumeData: names.has(keyFileName(name)) }];
  });
  return { schedule: summaryOf(schedule), due: state?.due, last: state?.last, problems, warnings, backups };
}

function summaryOf(stored: BackupSchedule): ScheduleSummary {
  const { schedule, to, volumes, seal, s3 } = stored;
  return {
    schedule,
    to,
    retention: policyOf(stored),
    volumes: Boolean(volumes),
    recipients: "recipients" in seal ? seal.recipients : undefined,
    s3: s3 && { endpoint: s3.endpoint, region: s3.region, accessKeyId: s3.accessKeyId },
  };
}

/** The schedule is unchanged unless the key is valid, restic is installed and the destination can be written. */
export async function changeSchedule(context: BackupContext, request: ScheduleRequest): Promise<void> {
  const { schedule, to, recipient } = request;
  const before = await findReplacedSchedule(context.client);
  const seal = recipient === undefined ? before?.seal : { recipients: [recipient] };
  if (seal === undefined) throw new BackupError("backups are encrypted, so a new schedule needs a key");
  const s3 = bucketAccess(request, before?.s3);
  if (recipient !== undefined) await Array.fromAsync(await encryptBackup(testContent(), { recipients: [recipient] }));
  if (request.volumes) await checkRestic(context);
  await context.destinations.use({ to, s3 }, async (destination) => {
    if (request.createDirectory && s3 === undefined) await context.disk.makeDirectory(to);
    await destination.list();
    const name = `wherry-write-test-${uuid(context.random)}`;
    await destination.write(name, testContent(), async (content) => void (await Array.fromAsync(content)));
    // A bucket may deny deletions, so that an intruder cannot destroy the backups.
    await destination.remove(name).catch(() => undefined);
  });
  const volumes = request.volumes && (before?.volumes || {});
  await setSchedule(context, before, { schedule, to, ...retentionFields(request.retention), volumes, seal, s3 });
}

async function* testContent(): AsyncGenerator<Uint8Array> {
  yield new TextEncoder().encode("Wherry wrote this file to test the destination. You can delete it.\n");
}

/** Stored credentials are used only with the endpoint that they were given for. */
function bucketAccess({ to, s3 }: ScheduleRequest, stored: BackupSchedule["s3"]): BackupSchedule["s3"] {
  if (to.startsWith("s3://") !== (s3 !== undefined))
    throw new BackupError(s3 ? `${to} is a directory, so it takes no S3 settings` : `${to} needs an endpoint and keys`);
  if (s3 === undefined) return undefined;
  const { secretAccessKey, ...given } = s3;
  const known = stored?.endpoint === given.endpoint ? stored : undefined;
  if (secretAccessKey !== undefined) return { ...known, ...given, secretAccessKey, sessionToken: undefined };
  if (known?.accessKeyId === given.accessKeyId) return { ...known, ...given };
  throw new BackupError("the secret access key is required for a new endpoint or access key ID");
}

/** Rejects if a node with volumes lacks restic, or if every node does. A backup reports unreachable nodes itself. */
export async function checkRestic({ client, caller, clock }: BackupContext): Promise<void> {
  const [nodes, volumes] = await Promise.all([client.listAll(nodeKind), client.listAll(persistentVolumeKind)]);
  const withData = new Set(volumes.items.map(nodeOfVolume));
  const { signal, cancel } = abortAfter(clock, surveyTimeoutMs);
  const surveys = nodes.items.map(async ({ metadata: { name } }) => {
    const survey = await caller.call(name, surveyOperation, { images: [] }, { signal }).catch(() => undefined);
    return survey?.resticProblem === undefined ? [] : [{ name, problem: survey.resticProblem }];
  });
  const lacking = (await Promise.all(surveys).finally(cancel)).flat();
  const needed = lacking.filter(({ name }) => withData.has(name) || lacking.length === nodes.items.length);
  if (needed.length === 0) return;
  const problems = needed.map(({ name, problem }) => `on node ${name}, ${problem}`).join("; ");
  throw new BackupError(`volumes cannot be backed up, so nothing was changed: ${problems}`);
}

export async function generateKey(): Promise<{ readonly identity: string; readonly recipient: string }> {
  const { generateIdentity, identityToRecipient } = await import("age-encryption");
  const identity = await generateIdentity();
  return { identity, recipient: await identityToRecipient(identity) };
}
