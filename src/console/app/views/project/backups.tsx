/** The parts of an app's page that are about its backups. */

import type { BackupListing } from "../../../../wherry_api/storage/backup_listing.ts";
import type { BackupsOverview, VolumeSummary } from "../../../../wherry_api/storage/data_api.ts";
import { Card, Failure, useShowMore } from "../../components.tsx";
import { linkTo, type Polled } from "../../hooks.ts";
import type { Project } from "../../model/projects.ts";
import { lacksBackup } from "../../model/volumes.ts";
import { Notice, useAction } from "../../ui/index.ts";
import { localTime, typeOf } from "../data/backups.tsx";
import { sendDataRequest } from "../data/requests.ts";
import { ServerText } from "../server_text.tsx";
import { strings } from "./strings.ts";

const { backups: texts } = strings;
const backupsLink = linkTo("data", "backups");
const scheduleLink = linkTo("data", "backups", "schedule");

interface BackupProps {
  readonly project: Project;
  readonly overview: Polled<BackupListing>;
}

/** Renders nothing unless some of the project's data has never been backed up. */
export function NoBackupNotice({
  project,
  overview,
  volumes,
}: BackupProps & { readonly volumes: readonly VolumeSummary[] }) {
  const { run, isBusy, failure } = useAction();
  const unsaved = volumes.filter(lacksBackup);
  if (unsaved.length === 0) return null;
  const backUp = async () => {
    if (await run(() => sendDataRequest("POST", "backups"))) location.hash = backupsLink;
  };
  const link = (href: string, title: string) => (
    <a class="button primary" href={href}>
      {title}
    </a>
  );
  const nextStep = ({ schedule, running, problems }: BackupsOverview) => {
    if (schedule === undefined) return link(scheduleLink, texts.setUp);
    if (!schedule.volumes || (!schedule.bindMounts && unsaved.some(({ isBindMount }) => isBindMount)))
      return link(scheduleLink, texts.include);
    if (running || problems.length > 0) return link(backupsLink, running ? texts.seeProgress : texts.seeWhy);
    return (
      <button type="button" class="primary" disabled={isBusy} onClick={backUp}>
        {texts.backUpNow}
      </button>
    );
  };
  const names = unsaved.map(({ claim, name }) => claim ?? name);
  return (
    <Notice tone="warning">
      <p>
        <b>{texts.missing(project.name)}</b> {texts.risk(names)} {overview.failure?.status === 403 && texts.askToSetUp}
      </p>
      {overview.value && nextStep(overview.value)}
      <Failure failure={failure} />
    </Notice>
  );
}

export function BackupsCard({ project: { namespace, name, apps }, overview: { value, failure } }: BackupProps) {
  // An app that was deleted and deployed again has backups that are older than its services.
  // If the server knows no namespace's oldest backup, any backup may have the app's data.
  const reach = value?.reach ?? {};
  const times = [reach[namespace] ?? [], apps.map(({ createdAt }) => createdAt)].flat().sort();
  const [since = ""] = Object.keys(reach).length === 0 ? [] : times;
  // A backup for a fork may have another app's data, and an extra one the mistake that a restore should undo.
  const usable = (value?.backups ?? []).filter(({ created, fork, releaseOf }) =>
    fork === undefined ? created >= since : releaseOf === namespace,
  );
  const regular = usable.filter(({ isExtra }) => !isExtra);
  const fullBackups = regular.length > 0 ? regular : usable;
  const [backups, showMoreButton] = useShowMore(fullBackups, 3);
  const drills = (value?.failedDrills ?? []).filter((one) => one.namespace === namespace && (one.app ?? name) === name);
  return (
    <Card title={texts.title} actions={value?.schedule && <a href={backupsLink}>{texts.manage}</a>}>
      {failure?.status === 403 ? <p>{texts.askToRestore}</p> : <Failure failure={failure} />}
      {[...(value?.problems ?? []), ...drills.map(({ text }) => text)].map((problem) => (
        <Notice key={problem} tone="warning">
          <ServerText text={problem} />
        </Notice>
      ))}
      {value?.problems.length === 0 && !value.running && fullBackups.length === 0 && <p>{texts.none}</p>}
      <ul class="entries">
        {backups.map((backup) => (
          <li key={backup.name}>
            <span>
              {localTime(backup.created)} <small>{typeOf(backup)}</small>{" "}
              {!backup.hasVolumeData && <small>{texts.withoutData}</small>}
            </span>
            <a class="button" href={linkTo("data", "backups", backup.name, namespace, name)}>
              {texts.restore}
            </a>
          </li>
        ))}
      </ul>
      {showMoreButton}
    </Card>
  );
}
