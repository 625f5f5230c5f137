/** Assembles the kubelet's support for CSI (Container Storage Interface) drivers. */
import type { Client } from "../../client/client.ts";
import type { EventRecorder } from "../../client/events.ts";
import type { Clock } from "../../env/clock.ts";
import type { Log } from "../../env/log.ts";
import { attachedVolumeName } from "../../kinds/storage/csi_names.ts";
import type { PodFiles } from "../host.ts";
import type { KubeletRoot } from "../kubelet_root.ts";
import type { StoragePlugin } from "../volumes/storage_plugin.ts";
import { Attachments } from "./attachments.ts";
import { CsiDrivers, type CsiDriversOptions } from "./csi_drivers.ts";
import { CsiStorage } from "./csi_storage.ts";
import type { PluginSockets } from "./plugin_sockets.ts";
import { VolumeDataFiles } from "./volume_data.ts";

export interface CsiOptions {
  readonly client: Client;
  readonly clock: Clock;
  readonly log: Log;
  readonly events: Pick<EventRecorder, "report">;
  readonly nodeName: string;
  readonly kubeletRoot: KubeletRoot;
  readonly files: PodFiles;
  readonly plugins: PluginSockets;
  readonly devices?: CsiDriversOptions["devices"];
}

export interface Csi {
  readonly storage: StoragePlugin;
  /**
   * Registers drivers until `signal` is aborted. Aborting does not unmount any volume. The kubelet root directory must
   * exist. Never throws.
   */
  run(signal: AbortSignal): Promise<void>;
}

export function createCsi(options: CsiOptions): Csi {
  const { files, kubeletRoot } = options;
  const dataFiles = new VolumeDataFiles(files);
  const listInitialVolumesInUse = async () => {
    const all = await dataFiles.listAll(kubeletRoot.podsDir);
    return all.flatMap(({ data }) =>
      data.isAttachable ? [attachedVolumeName(data.driverName, data.volumeHandle)] : [],
    );
  };
  const attachments = new Attachments({ ...options, listInitialVolumesInUse });
  const drivers = new CsiDrivers({ ...options, afterSync: () => attachments.reportVolumesInUse() });
  return {
    storage: new CsiStorage({ ...options, dataFiles, drivers, attachments }),
    run: (signal) => drivers.run(signal),
  };
}
