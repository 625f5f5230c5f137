/**
 * Converts named and anonymous Docker volumes to PVCs. A volume with NFS or bind driver options becomes an NFS or
 * hostPath volume instead.
 */
import { isRecord } from "../../../lib/record.ts";
import type { VolumeSpec } from "../project/service_spec.ts";
import type { ConversionContext } from "../service/context.ts";
import type { Backing } from "../service/mounts.ts";
import { ComposeError } from "../syntax/compose_error.ts";
import type { YamlMapping } from "../syntax/short_syntax.ts";
import { storageClassOf } from "../syntax/storage_class.ts";
import { sizeQuantity } from "../syntax/units.ts";
import type { Fields, MountCollector } from "./collected.ts";
import {
  anonymousVolumeIdentity,
  cleanPath,
  explicitNameOrKey,
  isExternal,
  type ServiceNames,
  uniqueObjectName,
} from "./identity.ts";

/**
 * The size that a PVC requests if the Compose file gives none. Local volumes use only the space that they need, but
 * other storage classes allocate the full size.
 */
export const defaultClaimSize = "10Gi";

export async function mountVolume(
  context: ConversionContext,
  collector: MountCollector,
  serviceNames: ServiceNames,
  volume: VolumeSpec,
  mountFields: Fields,
): Promise<void> {
  const { source, target, read_only: readOnly, volume: volumeOptions } = volume;
  const { service } = serviceNames;
  // As in Docker, have the node fill the volume with the image's files at this path.
  if (volumeOptions?.nocopy !== true && volumeOptions?.subpath === undefined)
    collector.pathsToFillFromImage.push(target);
  const subPath = volumeOptions?.subpath === undefined ? {} : { subPath: volumeOptions.subpath };
  if (source === undefined) {
    // An anonymous volume outlives its container, as a named volume does, so it gets a PVC too.
    const claim = uniqueObjectName(context, "volume", `${serviceNames.name}${target}`, `${target} of ${service}`);
    addClaim(context, claim);
    const { deploy, scale } = context.specs.get(service) ?? {};
    collector.recordMount(volume, anonymousVolumeIdentity(serviceNames, target), { type: "claim", name: claim });
    if ((deploy?.replicas ?? scale ?? 1) > 1)
      context.note`ReplicasShareVolume: services.${service}.volumes: unlike in Docker, all replicas share the volume at ${target}`;
    collector.pod.needsExclusiveAccess = true;
    return collector.add({ persistentVolumeClaim: { claimName: claim } }, mountFields);
  }
  const definition = context.project.volumes[source];
  if (definition === undefined)
    throw ComposeError.at(
      `services.${serviceNames.service}.volumes`,
      `: the volume ${source} is not declared in the top-level volumes`,
    );
  const options = isRecord(definition.driver_opts) ? definition.driver_opts : {};
  const dockerName = explicitNameOrKey(
    definition,
    isExternal(definition) ? source : `${context.project.name}_${source}`,
  );
  const identity = { type: "volume", name: dockerName } as const;
  const nfsOrHostPath = await volumeFromDriverOptions(context, collector, source, options);
  if (nfsOrHostPath !== undefined) {
    // Only one pod at a time may use a writable volume. The exception is an NFS share whose service may run on several
    // nodes, because the replicas are meant to use that share together.
    collector.pod.needsExclusiveAccess ||=
      readOnly !== true && (nfsOrHostPath.backing.type === "hostPath" || !collector.mayRunOnOtherNodes);
    collector.recordMount(volume, identity, nfsOrHostPath.backing);
    return collector.add(nfsOrHostPath.source, { ...mountFields, ...subPath });
  }
  const unsupportedOptions = Object.keys(options).filter((key) => !["size", "class", "failover"].includes(key));
  const consequence = "the service would get an empty local volume instead";
  if (unsupportedOptions.length > 0)
    context.reject(
      `volumes.${source}.driver_opts (${unsupportedOptions.join(", ")}): only NFS and bind options are supported, so ${consequence}. Mount the storage on the host and bind-mount it, or remove the options`,
    );
  else if (!["local", "default"].includes(String(definition.driver ?? "local")))
    context.reject(
      `volumes.${source}.driver: ${String(definition.driver)} is not supported, so ${consequence}. Use a CSI driver with driver_opts.class, or remove the key`,
    );
  const claim = uniqueObjectName(context, "volume", explicitNameOrKey(definition, source));
  if (!isExternal(definition)) addClaim(context, claim, options.size, storageClassOf(source, options));
  collector.pod.needsExclusiveAccess = true;
  collector.recordMount(volume, identity, {
    type: "claim",
    name: claim,
    ...(isExternal(definition) ? { isExternal: true } : {}),
  });
  collector.add({ persistentVolumeClaim: { claimName: claim } }, { ...mountFields, ...subPath });
}

/** Converts the mount(8) options of Docker's local driver to an NFS or hostPath volume. Undefined for other options. */
async function volumeFromDriverOptions(
  { directories, project, reject }: ConversionContext,
  collector: MountCollector,
  volume: string,
  { type, o, device }: YamlMapping,
): Promise<{ readonly source: Fields; readonly backing: Backing } | undefined> {
  const options = String(o ?? "").split(",");
  const server = options.find((one) => one.startsWith("addr="))?.slice("addr=".length);
  if (/^nfs/.test(String(type)) && server !== undefined) {
    const share = { server, path: String(device).replace(/^:/, "") };
    const nfs = { ...share, ...(options.includes("ro") ? { readOnly: true } : {}) };
    return { source: { nfs }, backing: { type: "nfs", ...share } };
  }
  if (!options.includes("bind")) return undefined;
  const path = String(device ?? "");
  const where = `volumes.${volume}.driver_opts.device`;
  const localNode = await directories.nodeName();
  const pinnedNode = collector.hasPlacement ? undefined : localNode;
  // A read error does not prove that the directory is missing, because the current user may just lack permission to
  // read it. The node then checks for the directory when it mounts the volume.
  const isMissing = async () => (await directories.read(path).catch(() => null)) === undefined;
  if (!path.startsWith("/")) reject(`${where} is "${path}", but bind options need a directory. Set it to a path`);
  else if (localNode === undefined && project.relativePaths?.has(path) === true)
    reject(`${where} is relative, but the file is not applied on a node. Give the absolute path on the node`);
  else if (pinnedNode !== undefined && (await isMissing()))
    reject(
      `${where}: ${path} does not exist on ${pinnedNode}. Mount its disk or create it. If it is on another node, apply the file there`,
    );
  collector.pod.node ??= pinnedNode;
  // Use the hostPath type "Directory", which never creates the directory, because a missing directory may mean that its
  // disk is not mounted. (Ordinary bind mounts use "DirectoryOrCreate".)
  const backing = {
    type: "hostPath",
    path: cleanPath(path),
    ...(pinnedNode === undefined ? {} : { node: pinnedNode }),
  } as const;
  return { source: { hostPath: { path, type: "Directory" } }, backing };
}

export function addClaim(
  { addObject, labels }: ConversionContext,
  name: string,
  size?: unknown,
  storageClassName?: string,
): void {
  const storage = size === undefined ? defaultClaimSize : sizeQuantity(String(size), `volumes.${name}`);
  addObject({
    apiVersion: "v1",
    kind: "PersistentVolumeClaim",
    metadata: { name, labels },
    spec: {
      accessModes: ["ReadWriteOnce"],
      resources: { requests: { storage } },
      ...(storageClassName === undefined ? {} : { storageClassName }),
    },
  });
}
