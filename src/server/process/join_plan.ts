/** Decides what `wherry join` must do on this host. It changes nothing. See installation/DESIGN.md. */
import { isSamePath } from "../../cluster/installation/local_node.ts";
import { readInstallationRecord } from "../../cluster/installation/record.ts";
import {
  readDataDirPointer,
  readService,
  type ServiceKind,
  type Settings,
} from "../../cluster/installation/service.ts";
import { containsNode } from "../../cluster/installation/service_setup.ts";
import type { Disk } from "../../env/disk.ts";
import { parseJoinToken } from "../../wherry_api/cluster/bootstrap_token.ts";
import { ConfigError } from "../config/settings.ts";
import { ownCaHash } from "../members/token_flag.ts";
import { isTransientSetting } from "./installation.ts";

export interface JoiningHost {
  readonly disk: Disk;
  readonly kind: ServiceKind;
  readonly executable: string;
  readonly resolvePath: (path: string) => string;
  readonly isServiceActive: boolean;
}

export interface JoinPlan {
  readonly dataDir: string;
  readonly serviceSettings: Settings;
  /** True if an earlier join has finished, so that only the service may be left to start. */
  readonly hasJoined: boolean;
}

/** `given` are the command's own settings. Throws ConfigError if this host must not join. */
export async function planJoin(host: JoiningHost, given: Settings): Promise<JoinPlan> {
  const { disk, kind } = host;
  const token = parseJoinToken(given.token ?? "");
  if (given.server === undefined || token === undefined)
    throw new ConfigError(
      `${given.server === undefined ? "--server is missing" : given.token === undefined ? "--token is missing" : "--token is not a join token"}. ` +
        'To get the whole command, run "wherry token create" on a server of the cluster',
    );
  const service = await readService(disk, kind);
  if (service === undefined || host.resolvePath(service.executable) !== host.executable)
    throw new ConfigError(
      `${kind.unit} ${service === undefined ? "is not installed" : `runs ${service.executable}, not this executable`}. ` +
        `Install the package, or join in the foreground: run "wherry ${kind.command}" with --server and --token`,
    );
  const configuredDir = service.settings["data-dir"] ?? (await readDataDirPointer(disk, kind));
  const serviceDir = configuredDir ?? kind.defaultDataDir;
  const dataDir = given["data-dir"] ?? serviceDir;
  const hasNode = await containsNode(disk, dataDir);
  const isOtherDir = !isSamePath(dataDir, serviceDir);
  const hasOtherNode = isOtherDir && (await containsNode(disk, serviceDir));
  if (hasOtherNode || (hasNode && (await ownCaHash(dataDir, disk)) !== token.caSha256))
    throw new ConfigError(
      `this host already has a cluster in ${hasOtherNode ? serviceDir : dataDir}, and its apps and data cannot be merged into another one. ` +
        'To grow that cluster, run "wherry token create" here, and join the other hosts to it. ' +
        'If you do not need it ("wherry status" shows its apps), remove it with "wherry uninstall --keep-program", and join again',
    );
  if (isOtherDir && configuredDir !== undefined)
    throw new ConfigError(
      `--data-dir is ${dataDir}, but ${kind.unit} uses ${serviceDir}. Omit the flag, or change ${kind.environmentFile} and ${kind.pointerFile}`,
    );
  const hasJoined = hasNode && (await readInstallationRecord(disk, dataDir))?.isSetupPending !== true;
  if (!hasJoined && host.isServiceActive)
    throw new ConfigError(`${kind.unit} is running, but has not joined. Stop it first: systemctl stop ${kind.unit}`);
  const current: Settings = { ...service.settings, "data-dir": serviceDir };
  const changed = Object.keys(given).find((name) => !isTransientSetting(name) && given[name] !== current[name]);
  if (hasJoined && changed !== undefined)
    throw new ConfigError(
      `this host has already joined, so --${changed} cannot apply. Set it in ${kind.environmentFile}, and restart ${kind.unit}`,
    );
  return { dataDir, serviceSettings: service.settings, hasJoined };
}
