import type { PersistentVolumeClaim } from "../../../../kinds/core/persistent_volume_claim.ts";
import type { Observed } from "../../../../kinds/kind.ts";
import { formatBytes } from "../../../../lib/byte_size.ts";
import { type DataList, dataPath, type VolumeSummary } from "../../../../wherry_api/storage/data_api.ts";
import { Failure, TableHead, useShowMore } from "../../components.tsx";
import { ForkBadge } from "../../fork_badge.tsx";
import { linkTo, type Polled, useLiveObjects, usePolled } from "../../hooks.ts";
import { type ListedApp, listedApps } from "../../model/listed_apps.ts";
import { pathOf } from "../../model/paths.ts";
import { backupRating, lacksBackup, type Rating, replicaRating, usesVolume } from "../../model/volumes.ts";
import { Badge, Empty, Notice } from "../../ui/index.ts";
import type { ViewProps } from "../../view_props.ts";
import type { AppTabProps } from "../app/tab_props.ts";
import { useBackups } from "./backups.tsx";
import { strings } from "./strings.ts";

const text = strings.volumes;

export const useVolumes = (namespace = "", project = "") =>
  usePolled<DataList<VolumeSummary>>(`${dataPath}/volumes?${new URLSearchParams({ namespace, project })}`, 30_000);

export function Volumes({ namespace, cluster, nowMs }: ViewProps) {
  const listing = useVolumes(namespace);
  const claims = useLiveObjects<Observed<PersistentVolumeClaim>>(
    pathOf("v1", "persistentvolumeclaims", namespace),
  ).items;
  const apps = listedApps(cluster.apps);
  const appsOf = (volume: VolumeSummary) =>
    apps.filter(({ services }) => services.some((one) => usesVolume(one, volume, claims)));
  return (
    <>
      <ListingNotices listing={listing} />
      {listing.value && (
        <VolumeTable volumes={listing.value.items} appsOf={appsOf} emptyText={text.emptyText} nowMs={nowMs} />
      )}
      {listing.value?.isFiltered && <p class="quiet">{strings.filteredByPermission}</p>}
    </>
  );
}

export function VolumesTab({ app, claims, nowMs }: AppTabProps) {
  const listing = useVolumes(app.namespace);
  const volumes = listing.value?.items.filter((volume) => usesVolume(app, volume, claims));
  return (
    <>
      <ListingNotices listing={listing} />
      {volumes && <VolumeTable volumes={volumes} emptyText={text.appHasNoVolumes} nowMs={nowMs} />}
    </>
  );
}

export function ListingNotices({ listing: { value, failure } }: { readonly listing: Polled<DataList<unknown>> }) {
  return (
    <>
      <Failure failure={failure} />
      {value === undefined && failure === undefined && <p class="loading">{strings.loading}</p>}
      {value?.warnings.map((warning) => (
        <Notice key={warning} tone="warning">
          {warning}
        </Notice>
      ))}
    </>
  );
}

interface VolumeTableProps {
  readonly volumes: readonly VolumeSummary[];
  /** Returns the apps that use a volume. If omitted, the table has no App column. */
  readonly appsOf?: (volume: VolumeSummary) => readonly ListedApp[];
  /** The text to show if there are no volumes. */
  readonly emptyText: string;
  readonly nowMs: number;
}

/**
 * Shows a table of volumes and their status. If an operation such as a restore currently blocks pods from using a
 * volume, the row also shows the reason (`volume.hold`).
 */
export function VolumeTable({ volumes, appsOf, emptyText, nowMs }: VolumeTableProps) {
  const [visibleVolumes, showMoreButton] = useShowMore(volumes, 100);
  const backups = useBackups(30_000).value;
  if (volumes.length === 0)
    return (
      <Empty icon="volume" title={text.emptyTitle}>
        <p>{emptyText}</p>
      </Empty>
    );
  const [, appHeader, usedHeader, nodeHeader, replicaHeader, backupHeader] = text.columns;
  const neverBackedUpCount = volumes.filter(lacksBackup).length;
  return (
    <>
      {neverBackedUpCount > 0 && (
        <Notice tone="warning">
          {text.neverBackedUp(neverBackedUpCount)} <a href={linkTo("data", "backups")}>{text.openBackups}</a>
        </Notice>
      )}
      <table class="data">
        <TableHead names={text.columns.filter((name) => appsOf !== undefined || name !== appHeader)} />
        <tbody>
          {visibleVolumes.map((volume) => (
            <tr key={volume.name}>
              <td>
                <b>{volume.claim ?? volume.name}</b>{" "}
                {volume.phase !== "Bound" && <Badge tone="warning">{volume.phase}</Badge>}
                <small>
                  {volume.namespace} <ForkBadge namespace={volume.namespace} />
                </small>
                {volume.hold && <small class="problem">{volume.hold.message}</small>}
              </td>
              {appsOf && (
                <td data-name={appHeader}>
                  {appsOf(volume).map((each) => (
                    <a key={each.key} class="address" href={linkTo(...each.route)}>
                      {each.name}
                    </a>
                  ))}
                </td>
              )}
              <td data-name={usedHeader}>
                {volume.usedBytes === undefined ? "–" : formatBytes(volume.usedBytes)}
                {volume.capacity && <small>{text.ofCapacity(volume.capacity)}</small>}
              </td>
              <td data-name={nodeHeader}>{volume.node}</td>
              <td data-name={replicaHeader}>
                <div>
                  <RatingBadge {...replicaRating(volume)} />
                  {volume.replication?.reason && <small>{volume.replication.reason}</small>}
                </div>
              </td>
              <td data-name={backupHeader}>
                <RatingBadge {...backupRating(volume, nowMs, backups)} />
              </td>
            </tr>
          ))}
        </tbody>
      </table>
      {showMoreButton}
    </>
  );
}

export const RatingBadge = ({ tone, text }: Rating) => <Badge tone={tone}>{text}</Badge>;
