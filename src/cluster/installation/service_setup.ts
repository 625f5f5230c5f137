/**
 * Configures the host's systemd service to run a node, and undoes that configuration. The path of the node's data
 * directory is recorded in a "pointer file". See DESIGN.md for details.
 */
import type { Disk } from "../../env/disk.ts";
import { agentStateFile } from "../../wherry_api/cluster/agent_state.ts";
import { type DiskReader, readText } from "./files.ts";
import { isSamePath } from "./local_node.ts";
import {
  environmentVariableOf,
  nodeService,
  readDataDirPointer,
  type ServiceKind,
  type Settings,
  witnessService,
} from "./service.ts";
import { formatAssignment } from "./systemd_syntax.ts";

const savedSettingsHeading = "# Saved from the node's first start.";
const encode = (text: string) => new TextEncoder().encode(text);

/** Whether a server, an agent or a witness (a Raft member that only votes) has been set up in the directory. */
export async function containsNode(disk: DiskReader, dataDir: string): Promise<boolean> {
  for (const entry of ["store", "cluster-uid", agentStateFile, "witness"])
    if (await disk.exists(`${dataDir}/${entry}`)) return true;
  return false;
}

/** Whether a process belongs to the service. `cgroups` is the content of its /proc/PID/cgroup. */
export function isInSystemdService(cgroups: string, { unit }: ServiceKind): boolean {
  return cgroups.split("\n").some((line) => line.endsWith(`/${unit}`));
}

/**
 * Stops the service from creating a new cluster by accident, for example if the data disk is not mounted. Returns an
 * error message if the service must not start. Returns undefined if `dataDir` already contains a node, or if creating a
 * cluster is safe.
 */
export async function clusterCreationProblem(disk: DiskReader, dataDir: string): Promise<string | undefined> {
  if (await containsNode(disk, dataDir)) return undefined;
  const { pointerFile, defaultDataDir, environmentFile } = nodeService;
  const failure = `${dataDir} contains no node, and the service does not create a new cluster there`;
  const recordedDataDir = await readDataDirPointer(disk, nodeService);
  if (recordedDataDir !== undefined && isSamePath(recordedDataDir, dataDir))
    return (
      `${failure}, because this host has had a node or has tried to join a cluster. If the data is on another disk, ` +
      `mount it. Otherwise run "wherry join", or run "wherry restore". To create a new cluster, delete ${pointerFile}`
    );
  const otherDataDir = recordedDataDir ?? ((await containsNode(disk, defaultDataDir)) ? defaultDataDir : undefined);
  const createHint = `To create a new cluster, ${recordedDataDir === undefined ? 'run "wherry up" once' : `delete ${pointerFile}`}`;
  if (otherDataDir !== undefined)
    return `${failure}, because this host's node is in ${otherDataDir}. Set ${formatAssignment("WHERRY_DATA_DIR", otherDataDir)} in ${environmentFile}. ${createHint}`;
  if ((await disk.exists(witnessService.pointerFile)) || (await containsNode(disk, witnessService.defaultDataDir)))
    return `${failure}, because this host is a witness. Run "systemctl disable --now wherry", and enable wherry-witness instead. ${createHint}`;
  return undefined;
}

export async function writeDataDirPointer(disk: Disk, kind: ServiceKind, dataDir: string): Promise<void> {
  if ((await readDataDirPointer(disk, kind)) === dataDir) return;
  await disk.makeDirectory(kind.pointerFile.slice(0, kind.pointerFile.lastIndexOf("/")));
  await disk.writeFileAtomic(kind.pointerFile, encode(`${dataDir}\n`));
}

/** Appends the settings to the service's environment file, where they override earlier lines. */
export async function saveSettings(disk: Disk, { environmentFile }: ServiceKind, settings: Settings): Promise<void> {
  const oldText = ((await readText(disk, environmentFile)) ?? "").replace(/(?<=[^\n])$/, "\n");
  const lines = Object.entries(settings).map(([name, value]) => formatAssignment(environmentVariableOf(name), value));
  await disk.writeFileAtomic(environmentFile, encode(`${oldText}${savedSettingsHeading}\n${lines.join("\n")}\n`));
}

/**
 * Disables an uninstalled node's settings in the environment file, so that a later installation does not inherit them.
 * Lines with secrets are deleted, and other settings are commented out, except for `keptSettings`. The whole file is
 * deleted if Wherry created it and nothing would remain.
 */
export async function disableSettings(
  disk: Disk,
  { environmentFile }: ServiceKind,
  keptSettings: readonly string[],
): Promise<"unchanged" | "commented" | "deleted"> {
  const oldText = await readText(disk, environmentFile);
  if (oldText === undefined) return "unchanged";
  const shouldDisable = (line: string) => {
    const name = /^\s*(WHERRY_\w+)\s*=/.exec(line)?.[1];
    return name !== undefined && !keptSettings.map(environmentVariableOf).includes(name);
  };
  const lines = oldText.split("\n");
  if (!lines.some(shouldDisable)) return "unchanged";
  if (
    lines[0] === savedSettingsHeading &&
    lines.every((line) => shouldDisable(line) || line === savedSettingsHeading || line === "")
  ) {
    await disk.remove(environmentFile);
    return "deleted";
  }
  const newLines = lines
    .filter((line) => !/^\s*WHERRY_(TOKEN|\w+_SECRET|\w+_PASSPHRASE)\s*=/.test(line))
    .map((line) => (shouldDisable(line) ? `#${line}` : line));
  await disk.writeFileAtomic(environmentFile, encode(newLines.join("\n")));
  return "commented";
}
