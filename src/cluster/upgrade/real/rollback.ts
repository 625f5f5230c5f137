/** Rolls one node back to its previous executable without contacting the cluster. */
import { storedFormats } from "../../../client/stored_formats.ts";
import { realDisk } from "../../../env/real/fs/disk.ts";
import { isOlderRelease } from "../../../lib/version.ts";
import { agentStateFile } from "../../../wherry_api/cluster/agent_state.ts";
import { readInstallationRecord } from "../../installation/record.ts";
import { whyVersionIsTooOld } from "../data_version.ts";
import { versionOf, whyNotReplaceable } from "./executable.ts";
import { UpgradeFiles } from "./files.ts";

/**
 * Stages the previous executable for installation, and returns its version. Throws if that executable is missing, or is
 * too old for the stored data.
 */
export async function stagePrevious(files: UpgradeFiles, dataDir: string, currentVersion: string): Promise<string> {
  const previousVersion = (await files.previousVersion(currentVersion))?.version;
  if (previousVersion === undefined)
    throw new Error(
      `there is nothing to roll back: ${dataDir} has no executable that wherry upgrade replaced with ${currentVersion}`,
    );
  await throwIfTooOld(files, dataDir, currentVersion);
  await files.discardStaged();
  const stagedVersion = (await files.stage(undefined)).version;
  if (stagedVersion !== previousVersion)
    throw new Error(`the saved executable is ${stagedVersion}, not ${previousVersion}; install it manually`);
  return previousVersion;
}

async function throwIfTooOld(files: UpgradeFiles, dataDir: string, version: string): Promise<void> {
  const { version: previous = version, backup } = (await files.previousVersion(version)) ?? {};
  const tooOldReason = await whyVersionIsTooOld(realDisk, dataDir, previous);
  const backupHint =
    backup === undefined ? "" : `. The backup from before the upgrade is ${backup.path} on ${backup.node}`;
  if (tooOldReason !== undefined) throw new Error(tooOldReason + backupHint);
  // Only control-plane servers record which storage formats the cluster has used. An agent (worker node) must therefore
  // assume that every format is in use.
  const [unsupportedFormat] =
    Object.entries(storedFormats).find(([, release]) => isOlderRelease(previous, release)) ?? [];
  if (unsupportedFormat !== undefined && (await realDisk.exists(`${dataDir}/${agentStateFile}`)))
    throw new Error(
      `Wherry ${previous} does not understand ${unsupportedFormat}, and an agent cannot tell whether the cluster uses it; roll back the cluster with "wherry upgrade --rollback"`,
    );
}

interface RollbackOptions {
  readonly dataDir: string;
  readonly version: string;
  readonly executable: string;
  /** Reported to the cluster as the result of the upgrade on this node. */
  readonly reason: string;
}

/** Installs the executable that `stagePrevious` staged. */
export async function installPrevious(files: UpgradeFiles, { dataDir, version, executable, reason }: RollbackOptions) {
  // Check again, because the server may have started to use a newer storage format since `stagePrevious` ran.
  await throwIfTooOld(files, dataDir, version);
  // Stage the previous executable again (`undefined` selects it), because the staged file may be gone. Before an
  // automatic rollback, the previous version runs as a trial. During the trial, the leader may send a "discard"
  // request, and versions before 0.6.0 respond by deleting the staged file.
  await files.stage(undefined);
  await files.install(executable, version);
  // Ignore cleanup errors, such as a full disk, because the rollback has already succeeded.
  await files.discardStaged().catch(() => undefined);
  const attempt = await files.readAttempt();
  if (attempt !== undefined)
    await files.saveAttempt({ ...attempt, phase: "failed", error: reason }).catch(() => undefined);
}

export interface LocalRollbackResult {
  readonly executable: string;
  readonly from: string;
  readonly to: string;
}

/** Implements `wherry upgrade --rollback --local`. A running node keeps its version until it is restarted. */
export async function rollBackLocally(
  dataDir: string,
  lock: (directory: string) => Promise<() => Promise<void>>,
): Promise<LocalRollbackResult> {
  const files = new UpgradeFiles(dataDir);
  const executable = (await readInstallationRecord(realDisk, dataDir))?.executable;
  if (executable === undefined)
    throw new Error(`cannot read a node's installation record in ${dataDir}; run this as root, or set --data-dir`);
  if (!(await realDisk.exists(files.directory)))
    throw new Error(`there is nothing to roll back: wherry upgrade has not changed the node in ${dataDir}`);
  const blocker = await whyNotReplaceable(executable);
  if (blocker !== undefined) throw new Error(blocker);
  const unlock = await lock(files.directory).catch((cause: unknown) => {
    throw new Error("cannot lock the node, which may be trying another version; wait for that, or stop it", { cause });
  });
  try {
    // The installed executable may be too broken to report its version.
    const from = await versionOf(executable).catch(
      async () => (await readInstallationRecord(realDisk, dataDir))?.version ?? "",
    );
    const to = await stagePrevious(files, dataDir, from);
    const reason = 'a user ran "wherry upgrade --rollback --local"';
    await installPrevious(files, { dataDir, version: from, executable, reason });
    return { executable, from, to };
  } finally {
    await unlock();
  }
}
