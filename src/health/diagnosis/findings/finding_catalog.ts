/**
 * The catalog of findings, which are the problems that `wherry doctor` and alerts can report. The keys are public IDs
 * that scripts match, so they must not be renamed. `finding_places.ts` says where each is shown.
 *
 * docs/reference/findings.md is generated from these tables, so run `bun scripts/finding_docs.ts` after a change. The
 * texts are Markdown, with links relative to that page. They use these terms:
 * - Source: a Git repository that the cluster deploys from.
 * - Holder: the node with the writable data of a replicated volume.
 * - Pool: the btrfs file system in which a node stores replicated volumes.
 */

export interface FindingEntry {
  /** Free text, because the severity may depend on the circumstances. */
  readonly severity: string;
  readonly condition: string;
  readonly remedy: string;
}

function entry(severity: string, condition: string, remedy: string): FindingEntry {
  return { severity, condition, remedy };
}

const whyCommand = "`wherry why NAME`";
const showSourceCommand = "`wherry source show NAME`";
const retryBackupRemedy = "Fix the cause. `wherry backup schedule --volumes` then starts a backup at once";

// biome-ignore format: one row for each finding
const apps = {
  AppDown: entry("high", "An app is [down](../guides/troubleshooting.md#app-health). The alert fires if no pod is ready, or all keep crashing", whyCommand),
  AppDegraded: entry("medium", "An app is degraded. The alert fires if it has fewer ready pods than desired, or its new version does not start", whyCommand),
  AppUnreachable: entry("high; medium if some requests still work", "Only an alert: the pods are ready, but a domain does not answer, a port is closed or taken, or a certificate cannot be issued", whyCommand),
  RequestsFail: entry("medium", "[Visitors get errors](requests.md#the-alert), although the app's check passes. Its `id` is `AppDegraded`, and its alert is `AppUnreachable`; `ignore` also takes this name", whyCommand),
  DomainDown: entry("high; low if nothing runs in its namespace", "A domain leads to no app, for example because its service was renamed", "Point the route at a service, or delete it"),
  ManifestFails: entry("high", "A file in a server's [manifests directory](../kubernetes/guides/manifests-directory.md) cannot be applied", "Correct or remove the file"),
  ManifestsDiffer: entry("medium", "Two servers have different versions of a file in their manifests directories", "Copy the right version, or keep the file on one server"),
  ManifestWarning: entry("low", "The API accepted a file of the manifests directory with a warning", "Follow the warning"),
  PodDown: entry("medium; high if it serves a site", "Only an alert: a pod without a controller is not ready", whyCommand),
  JobFailed: entry("medium", "A Job failed. For a CronJob, only the most recent finished Job counts", whyCommand),
  PodFails: entry("medium", "A pod is failing. It appears in JSON, and if the apps could not be checked", whyCommand),
  PodsFail: entry("medium", "More than five pods are failing", "`wherry status --watch`"),
  DomainAnswers400: entry("low", "An app answers the check of a domain with status 400", "Add the domain to the app's allowed hosts, or check another path with `--probe`"),
  ServiceWithoutEndpoints: entry("medium", "A published Service selects no pod", "Correct its selector"),
  PortOpen: entry("high", "An earlier release has [opened the port](../guides/compose.md#private-ports) of a database, a cache or a search engine to every host, or one that leads around a password or an allow-list", "Run the command that it shows, or write `0.0.0.0:` before the port"),
  PlainHttp: entry("low", "A domain has a certificate from Wherry, but [does not redirect HTTP to HTTPS](../guides/domains.md#https)", "Run the command that it shows"),
  ConnectionRefused: entry("medium", "An app's [limits](../guides/people-and-jobs.md#an-apps-limits) have refused a connection in the last hour", "An admin runs the `wherry access allow` command that it shows"),
  ReachesLinkLocal: entry("low", "An app that an earlier version deployed can connect to [link-local addresses](../security-model.md#link-local-addresses), such as a cloud's metadata service", "`wherry access allow APP --no-link-local`, or `--link-local` to keep them"),
  RefusalsUnknown: entry("low", "A node of an app with limits did not say which connections they have refused", "`wherry status`"),
  NoMemoryCeiling: entry("low", "A service is exempt from [the memory ceiling](../guides/memory.md#the-ceiling), because it was above it", "Limit it with `--memory`"),
  RouteClosed: entry("high", "An Ingress is [closed](../kubernetes/reference/ingress-annotations.md#closed-routes)", "Change its annotations"),
  AccessControlLost: entry("high", "[Another controller](../guides/traefik.md#if-you-install-traefik) serves an Ingress, and ignores its access control", "Set its class to `wherry`"),
  ClosedToIPv6: entry("low", "Pods or published ports get no IPv6, because it would bypass your firewall rules", "See [IPv6](../guides/ipv6.md#your-own-firewall-rules)"),
  ImageUnsupported: entry("medium", "An app from a [built-in template](../guides/templates.md#the-built-in-templates) uses an image that gets no more security fixes", "Run the `wherry deploy` command that it shows"),
  DebuggingMayBeOn: entry("medium", "A version before 0.7.0 has built a Python or Java app without a Dockerfile, and did not turn its [debugging](../guides/no-dockerfile.md#debugging) off", "Deploy its code again"),
  NoAlerts: entry("low", "[Alerts](../guides/monitoring.md#alerts) have no receiver or no heartbeat", "`wherry alerts set`"),
  AppsNotChecked: entry("low", "The apps could not be read", "`wherry auth can-i --list`"),
  SourceFails: entry("medium", "A [Git source](../guides/git-sources.md#states) cannot be read, or its commit cannot be built or applied", showSourceCommand),
  SourceWaits: entry("medium", "A source's commit has hazards", "Push another commit, or run `wherry source approve`"),
  SourceDegraded: entry("medium", "A source's commit is applied, but its rollout, pods or Jobs fail", "Revert the commit"),
  SourceRolledBack: entry("medium", "A source's commit failed, and [was rolled back](../guides/releases.md#automatic-rollback)", "Push a fix"),
  ReleaseRolledBack: entry("medium", "In the last day, an app's newest release failed, and [was rolled back](../guides/releases.md#automatic-rollback). Only in `status` and alerts", "Deploy a fix"),
  ReleaseFailed: entry("medium", "In the last day, an app's newest release failed, and could not be rolled back. Only in `status` and alerts", "Deploy a fix, or `wherry rollback APP`"),
  ReleaseInterrupted: entry("medium", "A deploy was interrupted during or after its release command, so the previous version may run on migrated data. Only in `status` and alerts", "Run the deploy again"),
  UpdateFailed: entry("medium", "An [automatic update](../guides/updates.md) has failed. High if it still runs in production. Only in `status` and alerts", "Wait for a newer image, or pin the tag. In production, `wherry rollback APP --with-data`"),
  UpdateSkipped: entry("medium", "An automatic update could not be rehearsed or deployed. Only in `status` and alerts", "Remove the cause that it names"),
  UpdateCheckFails: entry("medium", "A registry has failed an app's checks for updates for 20 hours. Only in `status` and alerts", "Check the tag and the registry's login"),
  PasswordChangeUnfinished: entry("high", "A [change of a database's password](../guides/databases.md#change-the-password) has not finished, so the app may be unable to log in", "`wherry db password APP`"),
  RollbackUnfinished: entry("high", "An app is stopped, because its [rollback with data](../guides/rehearsals.md#roll-back-with-the-data) has not finished", "`wherry rollback APP --with-data`"),
  SourceOverridden: entry("medium", "A source's app is stopped or deleted, or a setting outranks Git", showSourceCommand),
  CommitStatusFails: entry("low", "A source cannot report commit statuses", "`wherry source show NAME`"),
  SourceDrifted: entry("low", "Objects differ from their source", "`wherry source sync NAME`"),
};

// biome-ignore format: one row for each finding
const cluster = {
  RelayFails: entry("high; medium if visitors still get through, or nothing is published", "A server has no link to the relay, one of its ports is closed, or it does not pass a domain that answers at home", "`wherry relay status`"),
  PublishedNotServed: entry("medium", "A domain or a port is published through the relay, but its app no longer serves it", "Give it back to the app, or run `wherry relay withdraw NAME`"),
  RelayNameOutdated: entry("high", "A published name under sslip.io contains the address of a former relay", "Run the command that `wherry relay status` prints"),
  ApiAway: entry("high", "The API server does not respond", "Read its log, and start it"),
  MemberLost: entry("high", "A server or witness is unreachable", "Start it, or [remove it](../guides/high-availability.md#remove-or-replace-a-server)"),
  MemberDiskFull: entry("high", "A server cannot write, because its store's disk is full", "[Free space](../guides/high-availability.md#disk-failures)"),
  EvenMembers: entry("medium", "The number of voting members is even. With two, one failure loses quorum", "Add a server or a witness"),
  NodeNotReady: entry("high", "A node is down or not ready", "`wherry why node/NAME`"),
  NodeCordoned: entry("low", "A node is cordoned", "`wherry uncordon NAME`"),
  PodStuckOnLostNode: entry("medium; high for a StatefulSet", "Pods stay `Terminating` on an unreachable node", "Start the node, or [release its pods](../guides/high-availability.md#a-lost-node)"),
  ImageNotCopied: entry("medium", "An app's image cannot be copied to a server", "Check that server's disk space and Docker. The copy is retried"),
  PodsCutOff: entry("high", "A node has a network problem that affects its pods", "Follow the Node's `NetworkProblem` condition"),
  PodTrafficUnencrypted: entry("high; low if you chose `--pod-network`, or if only one address is public", "Nodes exchange pod traffic at public addresses, without WireGuard", "[Check the handshake, and switch to WireGuard](../guides/high-availability.md#servers-at-public-addresses)"),
  BackupsNotShared: entry("high", "A server lacks the backup directory, or has another one at that path", "Mount the same share on every server, or back up to an S3 bucket"),
  NoBtrfs: entry("low", "One of several servers cannot store replicated volumes", "Install btrfs-progs"),
  NoWatchdog: entry("low", "One of several servers has no watchdog for automatic failover", "Use a kernel with the softdog module"),
  ClockOff: entry("high", "A node's clock is wrong", "`timedatectl set-ntp true`"),
  DiskFull: entry("medium; high below 10% (at most 10 GiB), or with `DiskPressure`", "A disk has less than 20% free space (at most 20 GiB)", "`wherry images prune`"),
  DiskFills: entry("medium; high under 3 days", "A disk will be full within 14 days. In a node's first two hours, only less than a day counts", "Find what grows"),
  NoInodes: entry("medium; high below 5%", "A disk has less than 10% free inodes", "`wherry images prune`"),
  DiskPressure: entry("high", "A node's disk is nearly full", "`wherry why node/NAME`"),
  VisitorsWaitForMemory: entry("medium", "A node has waited for memory in 10 of the last 15 minutes, outside builds, and requests to its apps take over half a second", "Stop or [limit](../guides/memory.md#limit-an-app) one of the apps that it names, or add memory"),
  MemoryPressure: entry("high", "A node is low on memory", "`wherry top pods -A --sort-by=memory`"),
  CertificateEnds: entry("medium", "A certificate in a Secret, or the cluster's CA, is in the last quarter of its lifetime, at most 21 days before it expires. One that you renew yourself is reported at least a week ahead", "[Renew it](../guides/tls.md)"),
  CertificateInvalid: entry("high", "Such a certificate has expired or is not yet valid", "Renew it, or correct the clock"),
};

// biome-ignore format: one row for each finding
const backups = {
  NoBackup: entry("high; medium with several servers, unless they have ended the built-in backups", "No backup is off this server", "[Schedule them](../guides/backup-and-restore.md#scheduled-backups)"),
  BackupFailed: entry("high", "A scheduled backup failed or is overdue, or earlier backups have vanished from its destination", "`wherry backup schedule` shows the cause"),
  BackupsPaused: entry("high", "A restored cluster takes no backups, because the original may still run", "`wherry backup adopt` if it replaces the original. If you only practise, `wherry backup schedule --off`"),
  VolumeBackupFailed: entry("high; low without a schedule", "A backup did not save a volume, a bind mount or a host path", retryBackupRemedy),
  VolumeBackupOverdue: entry("high", "The schedule has not saved such an item in time", retryBackupRemedy),
  VolumeBackupInconsistent: entry("medium; low without a schedule", "A volume was saved while its pods could write, or without the rest of its group", "Use [a replicated volume or a dump](../guides/backup-and-restore.md#databases)"),
  BackupIncomplete: entry("medium; high for a dump", "A dump or an image was not saved, or another step of the backup failed", retryBackupRemedy),
  BackupCheckFailed: entry("high", "The scheduled check could not read the data back", "`wherry backup verify FILE`. If the data is damaged, schedule backups to a new destination"),
  BackupCheckOverdue: entry("medium", "That check has not run for two days of backups", "`wherry backup verify FILE`"),
  ContinuousBackupBehind: entry("high", "A database with `--continuous-backup` has not stored its log for five minutes", "Fix the cause that it names. If the buffer fills first, the log has a gap until the next base backup"),
  ContinuousBackupHasNoBase: entry("high", "Such a database's log has had no consistent base backup for an hour", "Fix the backup's problem, for example by raising `wherry.io/backup-freeze-limit`"),
  ContinuousBackupDamaged: entry("medium", "A segment of such a log has vanished from the destination, is unreadable, or was stored twice with different contents", "Check the destination's disk, and what else writes to it. `wherry backup verify DESTINATION` reads the whole log, and shows the periods that remain"),
  DrillFailed: entry("high", "An app did not come back in its last [restore drill](../guides/drills.md)", "Fix the cause, take a backup, and run `wherry backup drill APP`"),
  DrillSkipped: entry("medium", "An app's last drill was skipped, for example because there was no room", "Make room, and run `wherry backup drill APP`"),
  DrillNotProven: entry("medium", "An app's last drill found that its backup lacks something that a restore needs", "Include the part that it names, take a backup, and run `wherry backup drill APP`"),
  DrillNeedsOutside: entry("low", "A drill of an earlier release found that an app needs another host to start", "`wherry backup drill APP --allow-egress HOST`"),
  VolumesNotBackedUp: entry("medium; low after `--no-volumes`", "The schedule does not save volume data", "`wherry backup schedule --volumes`"),
  BindMountsNotBackedUp: entry("medium", "The schedule is from an earlier release, and leaves bind mounts out", "`wherry backup schedule --bind-mounts`, or `--no-bind-mounts`"),
  MountsNotBackedUp: entry("medium", "A mount is in Wherry's or Docker's data directory, is the backup's destination, or links to a system path", "Mount another directory, or name it in `wherry.io/backup-skip-mounts`"),
  HostPathsNotBackedUp: entry("low", "A pod writes to a host path that backups leave out", "Name it in `wherry.io/backup-mounts` or `wherry.io/backup-skip-mounts`"),
  StorageNotBackedUp: entry("low", "Backups cannot read an NFS, CSI or block volume", "Back it up in another way, and annotate its claim with `wherry.io/backup=false`"),
  ResticMissing: entry("high; low if no schedule saves volumes", "A node with volumes cannot run restic", "Install restic on that node"),
};

// biome-ignore format: one row for each finding
const volumes = {
  ClaimUnbound: entry("medium", "Pods are waiting for a volume", "Read [the claim's events](../kubernetes/reference/volumes.md#events)"),
  VolumeOnLostNode: entry("high; medium if no pod uses it", "A volume's node is unreachable, or the holder of a replicated volume has lost Docker or the data. A replicated volume waits for a failover, a move or a promotion", "Start the node, or [recover the volume](../guides/what-survives.md#a-dead-server)"),
  VolumeOnRemovedNode: entry("high; medium if no pod uses it", "A volume's node is no longer in the cluster", "[Adopt its directory](../kubernetes/guides/volumes.md#adopt-a-directory), or [recover it](../guides/what-survives.md#a-dead-server)"),
  VolumeDirectoryMissing: entry("high", "A pod cannot start, because its local volume's directory does not exist, or its bind mount's disk is not mounted", "Mount the disk (`mount -a`), adopt the directory that has the data, or restore a backup. `mkdir` gives the pod an **empty** volume"),
  VolumeHeld: entry("high; medium if no pod uses it", "A volume has been [held](../kubernetes/reference/volumes.md#held-volumes) for ten minutes", "Repeat the interrupted command, which `wherry why` prints"),
  VolumesOnDifferentNodes: entry("high", "Volumes that a pod uses together are on different nodes, so it cannot be scheduled", "`wherry volume move CLAIM --to NODE`"),
  TrashKeepsData: entry("low; medium if both apply", "[Data that never expires](../guides/what-survives.md#the-trash) is large, or on a disk that is short", "Bring it back, or run `wherry volume purge --id ID`"),
};

// biome-ignore format: one row for each finding
const replication = {
  VolumeNoStandby: entry("medium", "A volume is `Alone`, and the cluster has several servers", "Join or start another server that has btrfs-progs"),
  VolumeBehind: entry("medium", "The copy is older than a minute or than `maxLoss`, or still incomplete after 30 minutes", "Fix the cause in the message. Copying resumes automatically"),
  StandbyCannotRun: entry("medium", "The copy is current, but the volume's pods [would not start on the standby](replication.md#would-it-start-there)", "Remove the obstacle that the message names"),
  FailoverNotArmed: entry("medium", "Automatic failover is turned on, but the volume [would not fail over](replication.md#automatic-failover)", "See the message, or the events in `wherry describe pv NAME`"),
  VolumeFrozen: entry("high", "The pods are frozen, during a failover or because the cluster has no quorum", "Wait for the failover, or start the unreachable servers"),
  FailedOver: entry("medium", "Volumes have failed over within the last hour. Only `status` and alerts report it", "Check whether the app lacks its last writes. The former holder's data is kept"),
  LostWritesKept: entry("medium", "A former holder has returned with writes that a failover or a promotion has lost", "[Read them in a fork](../guides/high-availability.md#get-lost-writes-back), and then delete the kept data"),
  AppUnprotected: entry("medium", "The standby of an app with [`--sync-writes`](../guides/sync-writes.md) may lack confirmed writes, so the app does not fail over", "Start the standby, or wait until it has caught up"),
  VolumePromotionStuck: entry("high", "The new holder cannot finish taking over", "Fix the cause in the message or in that node's log"),
  VolumeConflict: entry("high", "The cluster's record disagrees with the pools", "[Choose a copy](replication.md#conflicts)"),
  ReplicaRecordUnreadable: entry("high", "The annotation `wherry.io/replica` was edited, or is from a later release", "Undo the edit, or upgrade"),
  VolumeNearlyFull: entry("medium", "A volume uses 90% of its size", "Raise the claim's request, or delete files"),
  SavedDataExpires: entry("medium; high if some was not saved", "Only an alert: a service runs without [data that it wrote outside its volumes](../guides/files-outside-volumes.md), and the saved copy will expire", "`wherry files NAME`, with `--to`, `--restore` or `--dismiss`"),
  VolumeDataKept: entry("low", "A node keeps data that a promotion, rollback or restore has replaced", "Copy what you need from the path in `wherry volume copies CLAIM`, then add `--delete-kept`"),
  VolumeDataStranded: entry("medium", "A former holder cannot set its data aside, usually because of a nested subvolume", "Copy what you need from the path in the message, then remove the subvolume"),
  PoolNearlyFull: entry("high", "The pool has little free space, and cannot grow", "Delete snapshots or kept data, or free space on the disk"),
  PoolUnavailable: entry("high", "The pool cannot be mounted", "Mount its disk, or see that node's log"),
  PoolDamaged: entry("high", "A [scrub](replication.md#scrubbing) could not read a part of the pool", "Check the disk. A copy is sent again; restore a volume's own file from a backup"),
};

// biome-ignore format: one row for each finding
const host = {
  DockerAway: entry("high", "Docker does not respond", "Install or start Docker"),
  DockerOld: entry("high", "Docker is older than 20.10", "Upgrade Docker"),
  NoLiveRestore: entry("medium", "Docker runs without `live-restore`", "Set it in `/etc/docker/daemon.json`"),
  DockerShimsNotShared: entry("low", "Docker runs a shim process for each container", "Upgrade to Docker 24 or later"),
  DockerHeapDefault: entry("low", "Before installing: dockerd and containerd use Go's default garbage collection", "`wherry doctor --before-install --fix`"),
  ProgramMissing: entry("high", "A [required command](requirements.md#software) is not installed", "Install it"),
  GitMissing: entry("medium", "The cluster has Git sources, but this server lacks `git`", "Install it"),
  BuildxMissing: entry("low", "This node cannot [build images](../guides/deploy.md), because it lacks Docker's buildx plugin", "Install `docker-buildx`"),
  NotAtBoot: entry("high", "A systemd unit is not enabled", "`systemctl enable UNIT`"),
  PortTaken: entry("medium; high for Wherry's own port", "Another process listens on a port that Wherry, a Service or a pod uses", "Stop or move that process"),
  AddressesTaken: entry("high", "Before installing: a route overlaps the pod or Service range", "Choose [another range](requirements.md#address-ranges)"),
  FirewallActive: entry("low", "Before installing: the host has a firewall", "Open [the ports](requirements.md#ports)"),
  MemoryShort: entry("medium; high below 5%", "Less than 10% of memory is available, counting free swap on disk", "`wherry top pods -A --sort-by=memory`"),
  SwapFull: entry("medium", "At least 80% of swap is in use, and the free swap on disk is less than a quarter of the memory", "`wherry top pods -A --sort-by=memory`"),
  HugePagesAlways: entry("low", "Transparent huge pages are always on, on a host with little memory", "Run the printed command"),
  InotifyShort: entry("medium; high from 95%", "70% of the inotify instances are in use", "Raise the limit"),
  ClockFree: entry("medium", "The clock is not synchronized", "`timedatectl set-ntp true`"),
  AgentServerUnreachable: entry("low; high if it reaches none", "This agent cannot use a server", "Check that server and the network"),
  TokenNotUsed: entry("low", "The node has joined, and ignores its `--token`", "Remove the setting"),
};

/** All findings, grouped by the headings of the reference page. */
export const findingCatalog = {
  Apps: apps,
  "Servers and nodes": cluster,
  Backups: backups,
  Volumes: volumes,
  "Replicated volumes": replication,
  "The local host": host,
};

type Catalog = typeof findingCatalog;

export type FindingId = { [Topic in keyof Catalog]: keyof Catalog[Topic] }[keyof Catalog];
