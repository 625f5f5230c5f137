/**
 * Keeps `wherry up` and `wherry witness` consistent with the host's systemd service. If you run one of these commands
 * from a shell, it inherits the service's settings. On the first such run, the command also saves its own settings for
 * the service. A "pointer" file records which data directory the service uses. See installation/DESIGN.md.
 */

import { readText } from "../../cluster/installation/files.ts";
import { isSamePath } from "../../cluster/installation/local_node.ts";
import { readInstallationRecord, updateInstallationRecord } from "../../cluster/installation/record.ts";
import {
  readDataDirPointer,
  readService,
  type ServiceKind,
  type Settings,
  type SystemdService,
} from "../../cluster/installation/service.ts";
import {
  clusterCreationProblem,
  containsNode,
  isInSystemdService,
  saveSettings,
  writeDataDirPointer,
} from "../../cluster/installation/service_setup.ts";
import type { Disk } from "../../env/disk.ts";
import { describeError, type Log } from "../../env/log.ts";
import { flagAndEnvSettings, givenSettings, type ServerCommand, type SettingSources } from "../config/settings.ts";
import { isTransientSetting } from "./installation.ts";

export interface SetupOptions {
  readonly disk: Disk;
  readonly kind: ServiceKind;
  readonly command: ServerCommand;
  readonly sources: SettingSources;
  readonly executable: string;
  /** Makes a path absolute, and follows symbolic links if it exists. */
  readonly resolvePath: (path: string) => string;
}

interface StartOptions {
  readonly dataDir: string;
  readonly server: string | undefined;
}

export interface NodeSetup {
  /** The service's settings, which a start from a shell inherits. */
  readonly inherited: SettingSources["inherited"];
  /** Returns the reason why the node must not start, or undefined if it may. Creates no files. */
  findStartProblem(
    start: StartOptions & { readonly agent?: boolean; readonly restoreArguments?: unknown },
  ): Promise<string | undefined>;
  /** Call this with the data directory locked, before the node joins or creates a cluster. Never throws. */
  beforeStart(start: StartOptions, log: Log): Promise<void>;
  /** Call this once the node belongs to a cluster. Never throws. */
  afterStart(start: StartOptions, log: Log): Promise<void>;
}

const without = (settings: Settings, isExcluded: (name: string) => boolean): Settings =>
  Object.fromEntries(Object.entries(settings).filter(([name]) => !isExcluded(name)));

function inheritedFrom(service: SystemdService, dataDir: string, commandSettings: Settings): Settings {
  // Transient settings, such as --server and --token, apply to a single start. They belong together, so they must all
  // come from one source: if the command sets any of them, it inherits none from the service.
  const replacesTransient = Object.keys(commandSettings).some(isTransientSetting);
  return {
    ...without(service.explicitSettings, (name) => replacesTransient && isTransientSetting(name)),
    "data-dir": dataDir,
  };
}

/**
 * Reads the service's configuration, and decides whether this start sets up the service. Throws ConfigError if the
 * settings cannot be read.
 */
export async function readNodeSetup(options: SetupOptions): Promise<NodeSetup> {
  const { disk, kind, command, sources, executable, resolvePath } = options;
  const commandSettings = givenSettings(command, sources);
  const isStartedBySystemd = isInSystemdService((await readText(disk, "/proc/self/cgroup")) ?? "", kind);
  const service = await readService(disk, kind);
  const configuredServiceDir = service?.settings["data-dir"] ?? (await readDataDirPointer(disk, kind));
  const serviceDir = configuredServiceDir ?? kind.defaultDataDir;
  const dataDir = commandSettings["data-dir"] ?? serviceDir;
  const usesServiceDir = service !== undefined && isSamePath(dataDir, serviceDir);
  const hasNode = (directory: string) => containsNode(disk, directory).catch(() => true);
  // Treat a directory as unused if an earlier first start failed there and left `isSetupPending` set. This start can
  // then finish setting up the service.
  const isUnused = async (directory: string) =>
    !(await hasNode(directory)) ||
    (await readInstallationRecord(disk, directory).catch(() => undefined))?.isSetupPending === true;
  // The first start from a shell sets up the service, unless the service already belongs to another node or runs a
  // different executable.
  const setsUpService =
    !isStartedBySystemd &&
    service !== undefined &&
    (usesServiceDir || configuredServiceDir === undefined) &&
    resolvePath(service.executable) === executable &&
    (await isUnused(serviceDir)) &&
    (await isUnused(dataDir));
  let isFinished = false;

  const saveSettingsForService = async ({ settings, environmentFiles }: SystemdService, log: Log) => {
    const { DOCKER_HOST: dockerHost } = sources.environment;
    const flags: Record<string, string> = { ...flagAndEnvSettings(command, sources) };
    if (flags.config !== undefined) flags.config = resolvePath(flags.config);
    if (dockerHost && kind.command === "up" && !commandSettings["docker-host"] && !settings["docker-host"])
      flags["docker-host"] = dockerHost;
    const unsavedSettings = without(flags, (name) => isTransientSetting(name) || settings[name] === flags[name]);
    const names = Object.keys(unsavedSettings).join(",");
    if (names === "") return;
    if (!environmentFiles.includes(kind.environmentFile))
      return log.warn(`add these settings to ${kind.unit}, which does not read ${kind.environmentFile}`, { names });
    await saveSettings(disk, kind, unsavedSettings);
    log.info(`saved this start's settings for ${kind.unit}`, { names, file: kind.environmentFile });
  };
  const runOrWarn = (log: Log, work: () => Promise<unknown>) =>
    work().then(
      () => undefined,
      (error: unknown) => log.warn(`cannot set up ${kind.unit} for this node`, { error: describeError(error) }),
    );

  return {
    inherited:
      usesServiceDir && !isStartedBySystemd
        ? { source: kind.unit, values: inheritedFrom(service, dataDir, commandSettings) }
        : undefined,
    findStartProblem: async (start) =>
      isStartedBySystemd && !start.agent && start.server === undefined && start.restoreArguments === undefined
        ? clusterCreationProblem(disk, start.dataDir)
        : undefined,
    beforeStart: async (start, log) => {
      if (setsUpService)
        await runOrWarn(log, () =>
          updateInstallationRecord(disk, start.dataDir, (record) => ({ ...record, isSetupPending: true })),
        );
      // Write the pointer file before joining. If the join fails, that file stops the service from creating a new
      // cluster.
      if ((isStartedBySystemd || setsUpService) && start.server !== undefined && !(await hasNode(serviceDir)))
        await runOrWarn(
          log,
          async () => (await disk.exists(kind.pointerFile)) || writeDataDirPointer(disk, kind, start.dataDir),
        );
    },
    afterStart: (start, log) =>
      runOrWarn(log, async () => {
        if (isFinished || !(isStartedBySystemd || setsUpService)) return;
        isFinished = true;
        await writeDataDirPointer(disk, kind, start.dataDir);
        if (setsUpService) await saveSettingsForService(service, log);
        const files = [...((await readService(disk, kind))?.files ?? []), kind.pointerFile];
        await updateInstallationRecord(disk, start.dataDir, ({ isSetupPending: _, ...record }) => ({
          ...record,
          files,
        }));
      }),
  };
}
