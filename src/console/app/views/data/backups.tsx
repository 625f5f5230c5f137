import { formatFileSize } from "../../../../lib/byte_size.ts";
import { ageOf, humanDuration } from "../../../../lib/duration.ts";
import type { BackupListing, ListedBackup } from "../../../../wherry_api/storage/backup_listing.ts";
import { dataPath, type ScheduleSummary } from "../../../../wherry_api/storage/data_api.ts";
import { Card, Command, Failure, Stat, TableHead, useShowMore } from "../../components.tsx";
import { linkTo, usePolled } from "../../hooks.ts";
import { backupsTone, clusterRestoreCommand, keyFileNameFor } from "../../model/backups.ts";
import { Empty, Icon, Notice, useAction } from "../../ui/index.ts";
import type { ViewProps } from "../../view_props.ts";
import { AllDrillsCard } from "../forks/fork_cards.tsx";
import { ServerText } from "../server_text.tsx";
import { JobCards, useJobs } from "./jobs.tsx";
import { sendDataRequest } from "./requests.ts";
import { strings } from "./strings.ts";

const text = strings.backups;
const scheduleLink = linkTo("data", "backups", "schedule");

export const useBackups = (everyMs: number) => usePolled<BackupListing>(`${dataPath}/backups`, everyMs);

export const localTime = (time: string) =>
  new Date(time).toLocaleString(undefined, { dateStyle: "medium", timeStyle: "medium" });

export function Backups({ nowMs }: ViewProps) {
  const { value: overview, failure, refresh } = useBackups(10_000);
  const jobsState = useJobs(["backup", "restore"], refresh);
  const action = useAction();
  if (overview === undefined)
    return failure === undefined ? <p class="loading">{strings.loading}</p> : <Failure failure={failure} />;
  const { schedule, due, running, warnings, backups, failedDrills = [] } = overview;
  const problems = [...overview.problems, ...failedDrills.map(({ text }) => text)];
  const notices = (
    <>
      {[...problems, ...warnings].map((notice, index) => (
        <Notice key={notice} tone={index < problems.length ? "bad" : "warning"}>
          <ServerText text={notice} />
        </Notice>
      ))}
      <JobCards jobs={jobsState.jobs} nowMs={nowMs} />
    </>
  );
  const isBusy = action.isBusy || jobsState.jobs.some(({ kind, state }) => kind === "backup" && state === "running");
  const backUpButton = (
    <button
      type="button"
      class="primary"
      disabled={isBusy}
      onClick={() => action.run(() => sendDataRequest("POST", "backups").then(jobsState.refresh))}
    >
      <Icon name="backup" />
      {text.backUpNow}
    </button>
  );
  if (schedule === undefined && overview.builtInDirectory !== undefined)
    return (
      <>
        <div class="bar">
          {backUpButton}
          <a class="button" href={scheduleLink}>
            {text.setUp}
          </a>
        </div>
        <Failure failure={action.failure} />
        {notices}
        {backups.length > 0 && <BackupTable backups={backups} />}
      </>
    );
  if (schedule === undefined)
    return (
      <>
        {notices}
        <Empty icon="backup" title={text.emptyTitle}>
          <p>{text.emptyText}</p>
          <a class="button primary" href={scheduleLink}>
            {text.setUp}
          </a>
        </Empty>
      </>
    );
  const tone = backupsTone(overview);
  const lastBackupTime = backups.find(({ fork }) => fork === undefined)?.created ?? overview.last;
  const msUntilNextBackup = Date.parse(due ?? "") - nowMs;
  return (
    <>
      <dl class="facts">
        <Stat name={text.state} tone={tone}>
          {running && tone === "info" ? text.backingUp : text.states[tone]}
        </Stat>
        <Stat name={text.lastBackup}>
          {lastBackupTime === undefined
            ? text.never
            : strings.ago(ageOf(lastBackupTime, Math.max(nowMs, Date.parse(lastBackupTime))))}
        </Stat>
        <Stat name={text.nextBackup}>
          {msUntilNextBackup > 0 ? strings.inDuration(humanDuration(msUntilNextBackup)) : text.dueNow}
        </Stat>
      </dl>
      <div class="bar">
        {backUpButton}
        <a class="button" href={scheduleLink}>
          {text.changeSchedule}
        </a>
        <span class="quiet destination">
          {text.summary(strings.schedule.intervals[schedule.schedule] ?? schedule.schedule, schedule.to)}
        </span>
      </div>
      <Failure failure={action.failure} />
      {notices}
      {running && <Notice tone="info">{text.running(localTime(running.since), running.progress)}</Notice>}
      {backups.length > 0 && <BackupTable backups={backups} />}
      {backups.length === 0 && problems.length === 0 && !running && (
        <Notice tone="info">{text.firstBackupPending}</Notice>
      )}
      <AllDrillsCard nowMs={nowMs} />
      <ClusterRestore schedule={schedule} />
    </>
  );
}

export function typeOf({ releaseOf, fork, isScheduled, isExtra, isBuiltIn }: ListedBackup): string {
  if (releaseOf !== undefined) return text.beforeDeploy(releaseOf);
  if (fork !== undefined) return text.forFork(fork);
  if (isExtra) return text.extra;
  // A manual backup among the built-in ones is named, and expires, like a nightly one.
  if (isBuiltIn) return text.builtInType;
  return isScheduled ? text.scheduled : text.manual;
}

function BackupRow({ backup }: { readonly backup: ListedBackup }) {
  const { name, created, bytes, hasVolumeData, isIncomplete, keptBecause, fork } = backup;
  const [, typeHeader, contentsHeader, sizeHeader] = text.columns;
  return (
    <tr>
      <td>
        <time dateTime={created}>{localTime(created)}</time>
        {keptBecause && <small class="kept-reason">{text.keptBecause(keptBecause)}</small>}
      </td>
      <td data-name={typeHeader}>{typeOf(backup)}</td>
      <td data-name={contentsHeader}>
        {fork ? text.oneApp : hasVolumeData ? text.withVolumes : text.objectsOnly}
        {isIncomplete && <small class="kept-reason">{text.incomplete}</small>}
      </td>
      <td data-name={sizeHeader}>{formatFileSize(bytes)}</td>
      <td class="number">
        <a href={linkTo("data", "backups", name)}>{text.browseAndRestore}</a>
      </td>
    </tr>
  );
}

function BackupTable({ backups }: Pick<BackupListing, "backups">) {
  const [visibleBackups, showMoreButton] = useShowMore(backups, 15);
  const keptPastRetention = backups.filter(({ keptBecause }) => keptBecause !== undefined);
  return (
    <Card title={text.title}>
      <table class="data">
        <TableHead names={text.columns} />
        <tbody>
          {visibleBackups.map((backup) => (
            <BackupRow key={backup.name} backup={backup} />
          ))}
        </tbody>
      </table>
      {showMoreButton}
      {keptPastRetention.length > 0 && (
        <>
          <p class="quiet">{text.deleteKeptHint}</p>
          <Command
            line={`wherry backup schedule --release ${keptPastRetention.length === 1 ? keptPastRetention[0]?.name : "FILE"}`}
          />
        </>
      )}
      {backups.some(({ isScheduled, fork }) => !isScheduled && !fork) && <p class="quiet">{text.manualNote}</p>}
    </Card>
  );
}

function ClusterRestore({ schedule }: { readonly schedule: ScheduleSummary }) {
  return (
    <Card title={text.clusterRestoreTitle}>
      <p>
        {schedule.s3 && `${text.clusterRestoreS3Hint} `}
        {text.clusterRestoreText}
      </p>
      <Command line={clusterRestoreCommand(schedule, keyFileNameFor(strings.key.fileName, schedule.recipients?.[0]))} />
    </Card>
  );
}
