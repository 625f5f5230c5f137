/** Collects all mounts of one container, by dispatching each entry to the module for its type. */

import { isRecord } from "../../../lib/record.ts";
import type { ContainerSettings } from "../../../wherry_api/deploy/compose_settings.ts";
import type { ServiceSpec, VolumeSpec } from "../project/service_spec.ts";
import type { ConversionContext } from "../service/context.ts";
import type { Mount } from "../service/mounts.ts";
import { ComposeError } from "../syntax/compose_error.ts";
import { byteCount } from "../syntax/units.ts";
import { mountBind, propagationOf } from "./binds.ts";
import { type Fields, MountCollector, type PodVolumes } from "./collected.ts";
import { mountConfigOrSecret } from "./configs.ts";
import { mountDevices } from "./devices.ts";
import { mountVolume } from "./docker_volumes.ts";
import type { ServiceNames } from "./identity.ts";
import { mountTmpfs } from "./tmpfs.ts";

/**
 * Adds the service's volumes to `pod`. Returns:
 * - `mounts`: the container's `volumeMounts`.
 * - `settings`: mount options that a pod spec cannot express, which Wherry's node applies itself.
 * - `mountRecords`: what data each mount holds, and how it is stored.
 */
export async function collectMounts(
  context: ConversionContext,
  pod: PodVolumes,
  service: string,
  spec: ServiceSpec,
): Promise<{
  readonly mounts: readonly Fields[];
  readonly settings: ContainerSettings;
  readonly mountRecords: readonly Mount[];
}> {
  const collector = new MountCollector(pod);
  const volumes = volumesOf(context, service, []);
  const hasStorageClass = ({ source = "" }: VolumeSpec) => {
    const options = context.project.volumes[source]?.driver_opts;
    return isRecord(options) && options.class !== undefined;
  };
  const { deploy, scale } = spec;
  collector.hasPlacement = deploy?.mode === "global" || deploy?.placement !== undefined;
  collector.mayRunOnOtherNodes =
    collector.hasPlacement ||
    (deploy?.replicas ?? scale ?? 1) > 1 ||
    volumes.some(({ volume }) => hasStorageClass(volume));
  for (const { from, volume } of volumes)
    await mountByType(context, collector, { service: from, name: context.objectNames.get(from) ?? from }, volume);
  for (const entry of spec.tmpfs ?? []) {
    const [target = "", options = ""] = entry.split(":");
    mountTmpfs(context, collector, service, target, options.split(",").filter(Boolean));
  }
  const shmBytes = byteCount(spec.shm_size ?? 0, `services.${service}.shm_size`);
  if (shmBytes > 0) mountTmpfs(context, collector, service, "/dev/shm", [`size=${shmBytes}`, "mode=1777"]);
  await mountDevices(context, collector, service, spec);
  for (const kind of ["configs", "secrets"] as const)
    for (const file of spec[kind] ?? []) await mountConfigOrSecret(context, collector, { service, kind }, file);
  // The `fill` setting lists the mount paths whose volumes the node must first populate with the image's files.
  const { mounts, mountRecords, pathsToFillFromImage, tmpfs, devices } = collector;
  const settings = Object.entries({ fill: pathsToFillFromImage, tmpfs, devices }).filter(
    ([, value]) => Object.keys(value).length > 0,
  );
  return { mounts, mountRecords, settings: Object.fromEntries(settings) };
}

/**
 * Returns the service's own volumes and the volumes it inherits through `volumes_from`. `from` is the service that
 * declares each volume.
 */
function volumesOf(
  context: ConversionContext,
  service: string,
  visitedServices: readonly string[],
): { from: string; volume: VolumeSpec }[] {
  const { volumes = [], volumes_from: volumesFrom = [] } = context.specs.get(service) ?? {};
  const fieldPath = `services.${service}.volumes_from`;
  const inherited = volumesFrom.flatMap((entry) => {
    const [other = "", mode] = entry.replace(/^service:/, "").split(":");
    if (other === "container") {
      context.reject(
        `${fieldPath}: ${entry} is not part of the project, so its data would be missing. List its volumes`,
      );
      return [];
    }
    if (!context.specs.has(other)) throw ComposeError.at(fieldPath, `: there is no service ${other}`);
    if (visitedServices.includes(other))
      throw ComposeError.at(fieldPath, ` forms a cycle: ${[...visitedServices, other].join(", ")}`);
    const shared = volumesOf(context, other, [...visitedServices, service]);
    if (shared.length === 0)
      context.reject(
        `${fieldPath}: ${other} lists no volumes, and those of its image cannot be shared. List them in ${other}`,
      );
    // The owner of a Dockerfile app has not written this field.
    else if (context.project.dockerfile === undefined)
      context.note`ImageVolumesNotShared: ${fieldPath} shares the volumes that ${other} lists, but not other VOLUMEs of its image`;
    return shared.map(({ from, volume }) => ({
      from,
      volume: mode === "ro" ? { ...volume, read_only: true } : volume,
    }));
  });
  const all = [...inherited, ...volumes.map((volume) => ({ from: service, volume }))];
  return [...new Map(all.map((one) => [one.volume.target, one])).values()];
}

async function mountByType(
  context: ConversionContext,
  collector: MountCollector,
  serviceNames: ServiceNames,
  volume: VolumeSpec,
): Promise<void> {
  const { type, target, read_only: readOnly } = volume;
  const { service } = serviceNames;
  const mountFields = { mountPath: target, ...(readOnly === true ? { readOnly } : {}) };
  if (type === "tmpfs") {
    const { size, mode } = volume.tmpfs ?? {};
    return mountTmpfs(context, collector, service, target, [
      ...(size === undefined ? [] : [`size=${byteCount(size, `services.${service}`)}`]),
      ...(mode === undefined ? [] : [`mode=${mode.toString(8)}`]),
      ...(readOnly === true ? ["ro"] : []),
    ]);
  }
  if (type === "bind")
    return mountBind(context, collector, serviceNames, volume, {
      ...mountFields,
      ...propagationOf(context, service, volume),
    });
  return mountVolume(context, collector, serviceNames, volume, mountFields);
}
