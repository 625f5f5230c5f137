import { useEffect } from "preact/hooks";
import type { PersistentVolumeClaim } from "../../../../kinds/core/persistent_volume_claim.ts";
import type { Observed } from "../../../../kinds/kind.ts";
import { formatBytes } from "../../../../lib/byte_size.ts";
import { composeProjectLabel } from "../../../../wherry_api/deploy/compose_label.ts";
import { describeLive } from "../../../../wherry_api/deploy/service_description.ts";
import { Card, TableHead } from "../../components.tsx";
import { useLiveObjects } from "../../hooks.ts";
import { lazyView } from "../../lazy.tsx";
import { pathOf } from "../../model/paths.ts";
import type { Project } from "../../model/projects.ts";
import { backupRating, lacksBackup, replicaRating, usesVolume } from "../../model/volumes.ts";
import { useBackups } from "../data/backups.tsx";
import { ListingNotices, RatingBadge, useVolumes } from "../data/volumes.tsx";
import { DrillsCard } from "../forks/fork_cards.tsx";
import { BackupsCard, NoBackupNotice } from "./backups.tsx";
import { DatabaseCard } from "./database_card.tsx";
import { strings } from "./strings.ts";
import type { ProjectTabProps } from "./use_project.ts";

const SurvivalNotice = lazyView(async () => (await import("../forecast.tsx")).SurvivalNotice);

/** Returns the backups, and the app's volumes and writable bind mounts, each with the services that use it. */
export function useProjectData({ namespace, name, apps }: Project) {
  const listing = useVolumes(namespace, name);
  const claims = useLiveObjects<Observed<PersistentVolumeClaim>>(
    pathOf("v1", "persistentvolumeclaims", namespace),
  ).items;
  // Include all PVCs with the project's label, because the volume of a removed service still holds data.
  const projectClaims = claims.filter(({ metadata }) => metadata.labels?.[composeProjectLabel] === name);
  const volumes = listing.value?.items
    .map((volume) => ({ ...volume, users: apps.filter((app) => usesVolume(app, volume, claims)) }))
    .filter(
      ({ claim, users, isBindMount }) =>
        isBindMount || users.length > 0 || projectClaims.some(({ metadata }) => metadata.name === claim),
    );
  const backups = useBackups(30_000);
  // A volume's new backup must not be missing from the list of backups until its next poll.
  useEffect(backups.refresh, [volumes?.map((one) => one.lastGoodBackup).join("") ?? ""]);
  return { listing, volumes, backups };
}

export function DataTab({ project, nowMs }: ProjectTabProps) {
  const { listing, volumes, backups } = useProjectData(project);
  const { volume, service, size, backup } = strings.volumeColumns;
  const databases = project.apps
    .filter(({ kind }) => project.origin === "compose" && kind === "Deployment")
    .flatMap((app) =>
      app.template.containers.filter((one) => (describeLive(app, one, app.pods).engine ?? "redis") !== "redis"),
    );
  // If the notice says that nothing has a backup, the cards below do not repeat it.
  const isNeverSaved =
    volumes?.[0] !== undefined && volumes.every((one) => one.lastBackupResult === undefined && lacksBackup(one));
  const { backups: taken = [], problems = [] } = backups.value ?? {};
  const hasBackupNews = !isNeverSaved || taken.length + problems.length > 0;
  return (
    <>
      {!project.isFork && <NoBackupNotice project={project} overview={backups} volumes={volumes ?? []} />}
      <SurvivalNotice project={project} />
      <Card title={strings.volumes}>
        <ListingNotices listing={listing} />
        {volumes?.length === 0 && <p class="quiet">{strings.noVolumes}</p>}
        {volumes?.[0] && (
          <table>
            <TableHead names={[volume, service, size, ...(isNeverSaved ? [] : [backup])]} />
            <tbody>
              {volumes.map((one) => (
                <tr key={`${one.name} ${one.node}`}>
                  <td>
                    <b>{one.claim ?? one.name}</b> {one.replication && <RatingBadge {...replicaRating(one)} />}
                    {one.hold && <small class="problem">{one.hold.message}</small>}
                  </td>
                  <td data-name={service}>{one.users.map(({ name }) => name).join(", ") || "–"}</td>
                  <td data-name={size}>{one.usedBytes === undefined ? "–" : formatBytes(one.usedBytes)}</td>
                  {!isNeverSaved && (
                    <td data-name={backup}>
                      <RatingBadge {...backupRating(one, nowMs, backups.value)} />
                    </td>
                  )}
                </tr>
              ))}
            </tbody>
          </table>
        )}
      </Card>
      {databases.map(({ name }) => (
        <DatabaseCard
          key={name}
          target={{ namespace: project.namespace, app: project.id?.name ?? project.name, service: name }}
          mayTransfer={project.may.openShell === true}
          backups={backups.value?.backups}
          isNeverSaved={isNeverSaved}
        />
      ))}
      {!project.isFork && hasBackupNews && (
        <>
          <BackupsCard project={project} overview={backups} />
          <DrillsCard
            namespace={project.namespace}
            app={project.id?.name}
            nowMs={nowMs}
            canRun={backups.value?.schedule !== undefined}
          />
        </>
      )}
    </>
  );
}
