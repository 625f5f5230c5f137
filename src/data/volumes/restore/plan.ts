/**
 * Plans the restore of a group of volumes and host paths that the same pods use. Decides whether each member of the
 * group is created, replaced or kept, or rejects the restore. These functions do no I/O.
 *
 * `saved` is an item as it is in the backup, and `live` is the same item in the running cluster.
 */
import { BackupError, OverridableError } from "../../backup/backup_error.ts";
import type { BackupContents, ChosenSnapshot, MissingData } from "./contents.ts";
import { memberDisplayName, type RestoreGroupMember } from "./members.ts";

export interface DataRestoreOptions {
  /** Replace data that exists. */
  readonly inPlace?: boolean | undefined;
  /** Restore some members of a group even if the other members keep their current, newer data. */
  readonly allowMixed?: boolean | undefined;
  /** Re-create a workload even if another workload now writes to its data. */
  readonly allowSecondWriter?: boolean | undefined;
  /** Restore into a namespace even if it was deleted and re-created, and other users now have access to it. */
  readonly allowNewUsers?: boolean | undefined;
  /** Start a workload even if its data is neither in the cluster nor in the backup. */
  readonly allowEmpty?: boolean | undefined;
  /** Allow another cluster's backup to replace data. */
  readonly fromOtherCluster?: boolean | undefined;
  /** Restore only this file or directory of a volume. */
  readonly path?: string | undefined;
}

/**
 * A member with its chosen snapshot (`data`), or the reason why it has none (`missing`). A member that exists only in
 * the cluster has neither.
 */
export interface ChosenMember extends RestoreGroupMember {
  readonly data?: ChosenSnapshot | undefined;
  readonly missing?: MissingData | undefined;
}

/**
 * Whether the cluster has the member's data. "unfinished" means that the data comes from an interrupted restore, and
 * that no pod has used it yet.
 */
export type Presence = "absent" | "unfinished" | "present";

export interface PlannedMember extends ChosenMember {
  /**
   * What the restore does with the member. "keep" leaves the existing data in place. "none" means that the backup has
   * no data to restore.
   */
  readonly action: "create" | "replace" | "keep" | "none";
  readonly warnings: readonly string[];
}

export const willBeWritten = ({ action }: PlannedMember): boolean => action === "create" || action === "replace";

export function chooseSnapshots(members: readonly RestoreGroupMember[], contents: BackupContents): ChosenMember[] {
  const { chosen, missing } = contents.chooseForGroup(members.flatMap(({ saved }) => saved ?? []));
  return members.map((member) => {
    const id = member.saved?.id ?? "";
    return { ...member, data: chosen.get(id), missing: missing.get(id) };
  });
}

/**
 * Decides the action for each member, and throws if the restore must not run. `otherClusterUid` is set if the backup is
 * from a different cluster.
 */
export function planGroup<T extends ChosenMember & { readonly presence: Presence }>(
  members: readonly T[],
  options: DataRestoreOptions,
  otherClusterUid: string | undefined,
): (T & PlannedMember)[] {
  const { inPlace = false, allowMixed = false, fromOtherCluster = false, path } = options;
  // There is nothing to restore for a member in three cases:
  // - The backup has no data for it.
  // - Its data is present in the cluster.
  // - It is a host path (it has no `claimName`) that is empty both now and in the backup.
  const hasNothingToRestore = ({ claimName, data, presence }: T) =>
    data === undefined || presence === "present" || (presence === "absent" && claimName === undefined && data.isEmpty);
  const isInUse = members.some(({ data, presence, live }) => data && (presence === "present" || live !== undefined));
  const isGroupIntact = !inPlace && isInUse && members.every(hasNothingToRestore);
  const actionOf = ({ data, presence }: T): PlannedMember["action"] => {
    if (data === undefined) return "none";
    if (presence !== "present" && !isGroupIntact) return "create";
    return inPlace ? "replace" : "keep";
  };
  const planned = members.map((member) => ({ ...member, action: actionOf(member), warnings: [] as string[] }));
  const membersToWrite = planned.filter(willBeWritten);
  // Reject the restore if a host path has no data in either the cluster or the backup, because its pod would start on
  // an empty directory. A PVC needs no such check, because a pod waits for a PVC that has no data.
  const pathWithoutData = planned.find(
    ({ claimName, missing, presence, live }) =>
      claimName === undefined &&
      missing?.isIntentional === false &&
      presence === "absent" &&
      (!live || membersToWrite.length > 0),
  );
  if (pathWithoutData !== undefined && !options.allowEmpty && !allowMixed)
    throw new BackupError(
      `the ${memberDisplayName(pathWithoutData)} is missing or empty, and has NO DATA in the backup, because ${pathWithoutData.missing?.reason}. Nothing was restored. Put its files back, or use another backup. To start its workload without them, restore the namespace with --allow-empty`,
    );
  if (membersToWrite.length === 0) return planned;
  const replaced = planned.filter(({ action }) => action === "replace");
  if (otherClusterUid !== undefined && replaced.length > 0 && !fromOtherCluster)
    throw new OverridableError(
      "fromOtherCluster",
      `this backup is of ANOTHER CLUSTER (${otherClusterUid}), and would replace the data of ${formatMemberList(replaced)}, so nothing was restored. Use a backup of this cluster, or restore with --new-name. If you mean to replace the data, add --from-other-cluster`,
    );

  const keptMembers = planned.filter((member) => member.presence === "present" && !willBeWritten(member));
  const blockingMembers =
    allowMixed || path !== undefined ? [] : keptMembers.filter((member) => !isLeftOutOnPurpose(member));
  if (blockingMembers.length > 0) throw mixedDataError(membersToWrite, blockingMembers);
  for (const member of membersToWrite) member.warnings.push(...(member.data?.warnings ?? []));
  if (keptMembers.length > 0)
    membersToWrite[0]?.warnings.push(
      `its workload also uses ${formatMemberList(keptMembers)}, whose present data is kept and may not match`,
    );
  return planned;
}

/** Whether the user has chosen to leave the member out of backups. Such a member does not block a restore. */
function isLeftOutOnPurpose({ saved, live, missing }: ChosenMember): boolean {
  if (saved !== undefined) return missing?.isIntentional === true;
  return live === undefined || live.coverage.action === "excluded" || live.coverage.action === "on-request";
}

const formatMemberList = (members: readonly RestoreGroupMember[]): string => members.map(memberDisplayName).join(", ");

function mixedDataError(
  membersToWrite: readonly PlannedMember[],
  blockingMembers: readonly PlannedMember[],
): BackupError {
  const withoutBackup = blockingMembers.filter(({ action }) => action === "none");
  const causes = withoutBackup.map(
    (member) =>
      `${memberDisplayName(member)} has no data in the backup, because ${member.missing?.reason ?? "it was not in use then"}. `,
  );
  const nextStep =
    withoutBackup.length === 0
      ? "To restore all of them, add --in-place"
      : "Use another backup, or restore with --new-name";
  return new OverridableError(
    "allowMixed",
    `a workload uses ${formatMemberList(membersToWrite)} together with ${formatMemberList(blockingMembers)}, and would start on data of different times, so nothing was restored. ${causes.join("")}${nextStep}. If they need not match, add --allow-mixed`,
  );
}
