/** Converts a Compose service's `devices` to hostPath mounts. */

import type { ServiceSpec } from "../project/service_spec.ts";
import type { ConversionContext } from "../service/context.ts";
import { isCdiDevice } from "../service/host_access.ts";
import type { MountCollector } from "./collected.ts";

export async function mountDevices(
  context: ConversionContext,
  collector: MountCollector,
  service: string,
  { devices }: ServiceSpec,
) {
  for (const { source, target = source, permissions } of devices ?? []) {
    if (isCdiDevice(source)) continue;
    if (!source.startsWith("/")) {
      context.note`IgnoredDevice: services.${service}.devices: ${source} is not supported and is ignored: give the device's path`;
      continue;
    }
    // Always set the hostPath type. Without a type, a directory would be created at the path of an unplugged device.
    const isDirectory = /^\/dev\/(dri|snd|dvb|input|net|vfio|bus\/usb(\/\d+)?)\/?$/.test(source);
    const isBlock =
      /^\/dev\/(disk\/|mapper\/(?!control)|(sd|vd|xvd|hd)[a-z]|(sr|md|loop|mmcblk|nbd|dm-)\d|nvme\d+n)/.test(source);
    const type = isDirectory ? "Directory" : isBlock ? "BlockDevice" : "CharDevice";
    collector.add({ hostPath: { path: source, type } }, { mountPath: target });
    collector.devices[target] = permissions;
    // Pin the pod to the local node, which has the device, unless the Compose file sets the placement.
    collector.pod.node ??= collector.hasPlacement ? undefined : await context.directories.nodeName();
  }
}
