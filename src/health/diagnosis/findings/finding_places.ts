/**
 * The one table of where each finding is shown. A row is a check: one or a few functions that produce findings.
 *
 * Each place reads its own inputs, and so runs the checks itself. It collects their results in a `FindingsFor`, which
 * does not compile unless it has every check whose row names that place. Pure.
 */

import type { Finding } from "../finding.ts";
import type { FindingId } from "./finding_catalog.ts";

export type Place =
  /** `wherry status` for the whole cluster. */
  | "status"
  /** `wherry status APP`, the app's page in the console, and the status that an invited user gets. */
  | "appStatus"
  | "doctor"
  | "alerts"
  /** The console's overview. It imports only this file's types, because its bundle has no room for the table. */
  | "console";

interface Row {
  readonly shownIn: readonly Place[];
  /** The findings that the check can produce. */
  readonly ids: readonly FindingId[];
  /** Those of `ids` that raise no alert, although the others do. */
  readonly withoutAlert?: readonly FindingId[];
}

// biome-ignore format: the IDs of a row fill its lines
export const findingPlaces = {
  // Apps
  apps: {
    shownIn: ["status", "appStatus", "doctor", "console"],
    ids: [
      "AppDown", "AppDegraded", "RequestsFail", "JobFailed", "DomainDown", "DomainAnswers400", "PortOpen",
      "ServiceWithoutEndpoints",
    ],
  },
  /** Alerts judge the same health, but with IDs that stay the same during an outage (`alert_findings.ts`). */
  appAlerts: {
    shownIn: ["alerts"],
    ids: [
      "AppDown", "AppDegraded", "AppUnreachable", "RequestsFail", "PodDown", "JobFailed", "DomainDown",
      "SavedDataExpires",
    ],
  },
  /** No alerts, because `appAlerts` reports the pods' app. */
  pods: { shownIn: ["doctor", "console"], ids: ["PodFails", "PodsFail"] },
  accessControl: { shownIn: ["status", "appStatus", "doctor", "console"], ids: ["AccessControlLost"] },
  appLimits: {
    shownIn: ["status", "appStatus", "doctor"],
    ids: ["ConnectionRefused", "RefusalsUnknown", "NoMemoryCeiling"],
  },
  closedRoutes: { shownIn: ["doctor", "console"], ids: ["RouteClosed"] },
  plainHttp: { shownIn: ["doctor"], ids: ["PlainHttp"] },
  linkLocal: { shownIn: ["doctor"], ids: ["ReachesLinkLocal"] },
  savedFiles: { shownIn: ["doctor"], ids: ["ImageUnsupported", "DebuggingMayBeOn"] },

  // Deploys
  releases: {
    shownIn: ["status", "appStatus", "alerts", "console"],
    ids: ["ReleaseRolledBack", "ReleaseFailed", "ReleaseInterrupted", "RollbackUnfinished"],
  },
  passwordChanges: {
    shownIn: ["status", "appStatus", "doctor", "alerts", "console"],
    ids: ["PasswordChangeUnfinished"],
  },
  unfinishedRollbacks: { shownIn: ["doctor"], ids: ["RollbackUnfinished"] },
  updates: {
    shownIn: ["status", "appStatus", "alerts", "console"],
    ids: ["UpdateFailed", "UpdateSkipped", "UpdateCheckFails"],
  },
  sources: {
    shownIn: ["status", "appStatus", "doctor", "alerts", "console"],
    ids: [
      "SourceFails", "SourceWaits", "SourceDegraded", "SourceRolledBack", "SourceOverridden", "SourceDrifted",
      "CommitStatusFails",
    ],
  },
  manifests: {
    shownIn: ["status", "doctor", "alerts"],
    ids: ["ManifestFails", "ManifestsDiffer", "ManifestWarning"],
    withoutAlert: ["ManifestsDiffer", "ManifestWarning"],
  },

  // Servers and nodes. `status` describes the members, the nodes and the backups in lines of its own.
  members: { shownIn: ["doctor", "alerts", "console"], ids: ["MemberLost", "MemberDiskFull", "EvenMembers"] },
  nodes: {
    shownIn: ["doctor", "alerts", "console"],
    ids: ["NodeNotReady", "NodeCordoned", "PodsCutOff", "DiskPressure", "MemoryPressure"],
  },
  imageCopies: { shownIn: ["status", "doctor", "alerts", "console"], ids: ["ImageNotCopied"] },
  publicPairs: { shownIn: ["doctor", "alerts", "console"], ids: ["PodTrafficUnencrypted"] },
  relay: { shownIn: ["status", "doctor", "alerts", "console"], ids: ["RelayFails", "PublishedNotServed", "RelayNameOutdated"] },
  stuckPods: { shownIn: ["doctor", "alerts", "console"], ids: ["PodStuckOnLostNode"] },
  clocks: { shownIn: ["doctor", "alerts", "console"], ids: ["ClockOff"] },
  certificates: { shownIn: ["doctor", "alerts", "console"], ids: ["CertificateEnds", "CertificateInvalid"] },
  disks: {
    shownIn: ["status", "doctor", "alerts", "console"],
    ids: ["DiskFull", "NoInodes", "DiskFills"],
    withoutAlert: ["DiskFills"],
  },
  memoryWaits: { shownIn: ["doctor", "console"], ids: ["VisitorsWaitForMemory"] },
  ipv6: { shownIn: ["doctor"], ids: ["ClosedToIPv6"] },
  nodeChecks: {
    shownIn: ["doctor"],
    ids: ["PodsCutOff", "PodTrafficUnencrypted", "BackupsNotShared", "NoBtrfs", "NoWatchdog"],
  },
  alertSetup: { shownIn: ["doctor"], ids: ["NoAlerts"] },
  /** What `doctor` could not read. */
  unread: { shownIn: ["doctor"], ids: ["ApiAway", "AppsNotChecked"] },

  // Data. Of `volumes` and `protection`, `status` leaves out the findings of low severity.
  backups: { shownIn: ["doctor", "alerts", "console"], ids: ["NoBackup", "BackupFailed", "BackupsPaused"] },
  continuousBackups: {
    shownIn: ["status", "appStatus", "doctor", "alerts", "console"],
    ids: ["ContinuousBackupBehind", "ContinuousBackupHasNoBase", "ContinuousBackupDamaged"],
  },
  drills: {
    shownIn: ["status", "doctor", "alerts", "console"],
    ids: ["DrillFailed", "DrillSkipped", "DrillNotProven", "DrillNeedsOutside"],
  },
  claims: { shownIn: ["doctor", "alerts", "console"], ids: ["ClaimUnbound"] },
  volumes: {
    shownIn: ["status", "doctor", "alerts", "console"],
    ids: ["VolumeOnLostNode", "VolumeOnRemovedNode", "VolumeDirectoryMissing", "VolumeHeld"],
  },
  protection: {
    shownIn: ["status", "doctor", "alerts", "console"],
    ids: [
      "VolumeBackupFailed", "VolumeBackupOverdue", "VolumeBackupInconsistent", "BackupIncomplete", "BackupCheckFailed",
      "BackupCheckOverdue", "VolumesNotBackedUp", "BindMountsNotBackedUp", "MountsNotBackedUp", "HostPathsNotBackedUp",
      "StorageNotBackedUp", "ResticMissing", "VolumeOnLostNode", "VolumesOnDifferentNodes", "VolumeNoStandby",
      "VolumeBehind", "StandbyCannotRun", "FailoverNotArmed", "VolumeFrozen", "LostWritesKept", "AppUnprotected",
      "VolumePromotionStuck", "VolumeConflict", "ReplicaRecordUnreadable", "VolumeNearlyFull", "VolumeDataKept",
      "VolumeDataStranded", "PoolNearlyFull", "PoolUnavailable", "PoolDamaged",
    ],
  },
  failovers: { shownIn: ["status", "alerts", "console"], ids: ["FailedOver"] },
  trash: { shownIn: ["doctor"], ids: ["TrashKeepsData"] },

  // The host on which the command runs, also before an installation
  host: {
    shownIn: ["doctor"],
    ids: [
      "DockerAway", "DockerOld", "NoLiveRestore", "DockerShimsNotShared", "DockerHeapDefault", "ProgramMissing",
      "GitMissing", "BuildxMissing", "NotAtBoot", "PortTaken", "AddressesTaken", "FirewallActive", "DiskFull",
      "NoInodes", "MemoryShort", "SwapFull", "HugePagesAlways", "InotifyShort", "ClockFree", "TokenNotUsed",
    ],
  },
  agent: { shownIn: ["doctor"], ids: ["AgentServerUnreachable", "NodeNotReady"] },
} as const satisfies Record<string, Row>;

type Table = typeof findingPlaces;

export type Check = keyof Table;

/** The result of each check that a place shows. */
export type FindingsFor<P extends Place> = {
  readonly [C in Check as P extends Table[C]["shownIn"][number] ? C : never]: readonly Finding[];
};

/** The console's checks that the server runs for it. */
export type ServerFindings = Pick<
  FindingsFor<"console">,
  "accessControl" | "releases" | "passwordChanges" | "updates" | "failovers" | "relay"
>;

const rows: Readonly<Record<string, Row>> = findingPlaces;

function shows(row: Row | undefined, place: Place, id: FindingId): boolean {
  if (!row?.shownIn.includes(place)) return false;
  return place !== "alerts" || !row.withoutAlert?.includes(id);
}

/** Joins the results in the order of `found`, and leaves out what the table does not show in that place. */
export function findingsShownIn<P extends Place>(place: P, found: FindingsFor<P>): Finding[] {
  const results: [string, readonly Finding[]][] = Object.entries(found);
  return results.flatMap(([check, findings]) => findings.filter(({ id }) => shows(rows[check], place, id)));
}

export function isShownIn(place: Place, id: FindingId): boolean {
  return Object.values(rows).some((row) => row.ids.includes(id) && shows(row, place, id));
}
