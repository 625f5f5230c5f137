/** Finds the node on this host, for commands that read or change its files. */
import type { DiskReader } from "./files.ts";
import { type InstallationRecord, readInstallationRecord } from "./record.ts";
import { nodeService, readDataDirPointer, readService, type ServiceKind, type Settings } from "./service.ts";

export const defaultDockerHost = "unix:///var/run/docker.sock";

/** The host's disk and environment, as used by `findLocalNode`. `CliEnv` satisfies this interface. */
export interface LocalHost {
  readonly disk: DiskReader;
  readonly environment: Readonly<Record<string, string | undefined>>;
  /** Returns the data directory of the node that is running on this host, if any. */
  runningNodeDataDir?(): Promise<string | undefined>;
}

export interface InstalledNode {
  /** Where the node's data is, or would be. The directory may not exist. */
  readonly dataDir: string;
  readonly dockerHost: string;
  /** The node's settings by flag name, such as `settings["write-kubeconfig"]`. A setting at its default is absent. */
  readonly settings: Settings;
  /** The contents of installation.json, in which the node records its role and settings when it starts. */
  readonly record: InstallationRecord | undefined;
  /** Whether the host's systemd service runs this node. */
  readonly isService: boolean;
}

/** The flags of the current command, which override all other sources of settings. `dataDir` is an absolute path. */
export interface NodeFlags {
  readonly dataDir?: string | undefined;
  readonly dockerHost?: string | undefined;
}

/**
 * Finds this host's node from flags, environment variables, the running process and the systemd service. DESIGN.md
 * gives the order of precedence. To find the host's witness (a Raft member that only votes) instead, pass
 * `witnessService` as `kind`.
 */
export async function findLocalNode(
  host: LocalHost,
  flags: NodeFlags = {},
  kind: ServiceKind = nodeService,
): Promise<InstalledNode> {
  const { disk, environment } = host;
  const service = await readService(disk, kind);
  const serviceDataDir = service?.settings["data-dir"] ?? (await readDataDirPointer(disk, kind)) ?? kind.defaultDataDir;
  const dataDir =
    flags.dataDir ??
    (environment.WHERRY_DATA_DIR || (kind === nodeService && (await host.runningNodeDataDir?.())) || serviceDataDir);
  const isService = service !== undefined && isSamePath(dataDir, serviceDataDir);
  const record = await readInstallationRecord(disk, dataDir);
  const settings = { ...(isService ? service.settings : {}), ...record?.settings };
  const dockerHost =
    flags.dockerHost ??
    (environment.WHERRY_DOCKER_HOST ||
      settings["docker-host"] ||
      // Use the shell's DOCKER_HOST only if no node is recorded in installation.json. A recorded node that has no
      // docker-host setting uses the default socket, whatever the shell says.
      (record?.role === undefined && environment.DOCKER_HOST) ||
      defaultDockerHost);
  return { dataDir, dockerHost, settings, record, isService };
}

export function isSamePath(a: string, b: string): boolean {
  const normalize = (path: string) => path.replace(/\/+/g, "/").replace(/\/$/, "");
  return normalize(a) === normalize(b);
}
