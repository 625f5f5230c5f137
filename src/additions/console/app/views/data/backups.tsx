import { formatFileSize } from "../../../../../lib/byte_size.ts";
import { ageOf, humanDuration } from "../../../../../lib/duration.ts";
import { type BackupsOverview, dataPath, type ScheduleSummary } from "../../../../wherry_api/storage/data_api.ts";
import { Card, Command, Failure, Stat, TableHead, useShowMore } from "../../components.tsx";
import { linkTo, usePolled } from "../../hooks.ts";
import { backupsTone, clusterRestoreCommand } from "../../model/backups.ts";
import { Empty, Icon, Notice, useAction } from "../../ui/index.ts";
import type { ViewProps } from "../../view_props.ts";
import { JobCards, useJobs } from "./jobs.tsx";
import { send } from "./requests.ts";
import { strings } from "./strings.ts";

const text = strings.backups;
const scheduleLink = linkTo("data", "backups", "schedule");

export const useBackups = (everyMs: number) => usePolled<BackupsOverview>(`${dataPath}/backups`, everyMs);

export const localTime = (time: string) =>
  new Date(time).toLocaleString(undefined, { dateStyle: "medium", timeStyle: "medium" });

export function Backups({ nowMs }: ViewProps) {
  const { value: overview, failure, refresh } = useBackups(10_000);
  const jobsState = useJobs(["backup", "restore"], refresh);
  const action = useAction();
  if (overview === undefined)
    return failure === undefined ? <p class="loading">{strings.loading}</p> : <Failure failure={failure} />;
  const { schedule, due, problems, warnings, backups } = overview;
  const notices = (
    <>
      {[...problems, ...warnings].map((notice, index) => (
        <Notice key={notice} tone={index < problems.length ? "bad" : "warning"}>
          {notice}
        </Notice>
      ))}
      <JobCards jobs={jobsState.jobs} nowMs={nowMs} />
    </>
  );
  if (schedule === undefined)
    return (
      <>
        {notices}
        <Empty icon="backup" title={text.none}>
          <p>{text.noneText}</p>
          <a class="button primary" href={scheduleLink}>
            {text.setUp}
          </a>
        </Empty>
      </>
    );
  const tone = backupsTone(overview);
  const last = backups[0]?.created ?? overview.last;
  const dueMs = Date.parse(due ?? "") - nowMs;
  const isBusy = action.isBusy || jobsState.jobs.some(({ kind, state }) => kind === "backup" && state === "running");
  return (
    <>
      <dl class="facts">
        <Stat name={text.state} tone={tone}>
          {text.states[tone]}
        </Stat>
        <Stat name={text.last}>
          {last === undefined ? text.never : strings.ago(ageOf(last, Math.max(nowMs, Date.parse(last))))}
        </Stat>
        <Stat name={text.next}>{dueMs > 0 ? strings.within(humanDuration(dueMs)) : text.due}</Stat>
      </dl>
      <div class="bar">
        <button
          type="button"
          class="primary"
          disabled={isBusy}
          onClick={() => action.run(() => send("POST", "backups").then(jobsState.refresh))}
        >
          <Icon name="backup" />
          {text.now}
        </button>
        <a class="button" href={scheduleLink}>
          {text.change}
        </a>
        <span class="quiet destination">
          {text.summary(strings.schedule.intervals[schedule.schedule] ?? schedule.schedule, schedule.to)}
        </span>
      </div>
      <Failure failure={action.failure} />
      {notices}
      {backups.length > 0 && <BackupTable backups={backups} />}
      {backups.length === 0 && problems.length === 0 && <Notice tone="info">{text.first}</Notice>}
      <ClusterRestore schedule={schedule} />
    </>
  );
}

function BackupTable({ backups }: Pick<BackupsOverview, "backups">) {
  const [visibleBackups, showMoreButton] = useShowMore(backups, 15);
  const keptBeyondPolicy = backups.filter(({ keptBecause }) => keptBecause !== undefined);
  const [, type, contents, archive] = text.columns;
  return (
    <Card title={text.title}>
      <table class="data">
        <TableHead names={text.columns} />
        <tbody>
          {visibleBackups.map(({ name, created, bytes, isScheduled, hasVolumeData, keptBecause }) => (
            <tr key={name}>
              <td>
                <time dateTime={created}>{localTime(created)}</time>
                {keptBecause && <small class="kept-reason">{text.kept(keptBecause)}</small>}
              </td>
              <td data-name={type}>{isScheduled ? text.scheduled : text.manual}</td>
              <td data-name={contents}>{hasVolumeData ? text.withVolumes : text.objectsOnly}</td>
              <td data-name={archive}>{formatFileSize(bytes)}</td>
              <td class="number">
                <a href={linkTo("data", "backups", name)}>{text.open}</a>
              </td>
            </tr>
          ))}
        </tbody>
      </table>
      {showMoreButton}
      {keptBeyondPolicy.length > 0 && (
        <>
          <p class="quiet">{text.keptNote}</p>
          <Command
            line={`wherry backup schedule --release ${keptBeyondPolicy.length === 1 ? keptBeyondPolicy[0]?.name : "FILE"}`}
          />
        </>
      )}
      {backups.some(({ isScheduled }) => !isScheduled) && <p class="quiet">{text.manualNote}</p>}
    </Card>
  );
}

function ClusterRestore({ schedule }: { readonly schedule: ScheduleSummary }) {
  return (
    <Card title={text.cluster}>
      <p>
        {schedule.s3 && `${text.clusterS3} `}
        {text.clusterText}
      </p>
      <Command line={clusterRestoreCommand(schedule, strings.key.fileName)} />
    </Card>
  );
}
