/** Converts a Compose bind mount to a hostPath volume, a copy of the files in a ConfigMap or Secret, or a PVC. */
import { sha256 } from "@noble/hashes/sha2.js";
import { bytesToHex } from "@noble/hashes/utils.js";
import type { ConversionContext } from "../context.ts";
import { warnIfUsesDockerDns } from "../docker_dns.ts";
import { slowDigest } from "../environment.ts";
import { filesToVolume } from "../files_as_objects.ts";
import { isSystemPath } from "../mounts.ts";
import { objectName } from "../names.ts";
import type { VolumeSpec } from "../service_spec.ts";
import type { Fields, MountCollector } from "./collected.ts";
import { addClaim } from "./docker_volumes.ts";
import { anonymousVolumeIdentity, pathIdentity, type ServiceNames, uniqueObjectName } from "./identity.ts";

/**
 * Converts a bind mount. The result depends on where the deploy command runs:
 * - On a cluster node, the source is usually mounted in place with a hostPath volume.
 * - On any other host, small files are copied to the cluster, and an empty or large directory is replaced by a PVC.
 */
export async function mountBind(
  context: ConversionContext,
  collector: MountCollector,
  names: ServiceNames,
  volume: VolumeSpec,
  mountFields: Fields,
): Promise<void> {
  const { service } = names;
  const { source = "", target, read_only: readOnly, bind: options, content: inlineContent } = volume;
  // Identifies the mounted data across deploys, independently of how the cluster stores it.
  const identity = pathIdentity(context, source);
  const where = `services.${service}.volumes: ${source}`;
  if (source.endsWith("/docker.sock"))
    context.note(
      `${where} shows the node's containers, but without the names, labels and networks that Compose gives them`,
    );
  if (isSystemPath(source)) return collector.add({ hostPath: { path: source } }, mountFields);
  const localNode = await context.directories.nodeName();
  // Earlier releases mounted everything below /usr/src in this form, and another form would restart those services.
  if (
    source.startsWith("/usr/src/") &&
    (localNode !== undefined || !source.startsWith(`${context.project.directory}/`))
  ) {
    collector.pod.needsExclusiveAccess ||= readOnly !== true;
    return collector.add({ hostPath: { path: source } }, mountFields);
  }
  const localSource =
    inlineContent !== undefined && localNode === undefined ? undefined : await context.directories.read(source);
  if (localSource === undefined && inlineContent !== undefined) {
    const file = { path: "", mode: inlineContent.startsWith("#!") ? 0o700 : 0o600, bytes: Buffer.from(inlineContent) };
    collector.recordMount(volume, identity, { type: "copy" });
    // The inline content may contain secrets from interpolated variables. The file's owner-only mode makes
    // `filesToVolume` store it in a Secret instead of a ConfigMap.
    return collector.mountCopiedFiles(
      filesToVolume(context, copiedFilesObjectName(context, source), collector.nextVolumeName(), [file]),
      target,
    );
  }
  const files = localSource?.files === "tooLarge" ? undefined : localSource?.files;
  for (const file of files ?? []) warnIfUsesDockerDns(context, where, file.bytes);
  const isFile = localSource?.kind === "file";
  if (localSource === undefined && options?.create_host_path === false) context.reject(`${where} does not exist`);
  // Treat a writable binary file as application data, such as an SQLite database.
  const isApplicationData = readOnly !== true && files?.some((one) => one.bytes.includes(0)) === true;
  // The source is a socket, a pipe or a symbolic link.
  const isSpecialFile = isFile && files?.length === 0;
  const mustMountInPlace =
    !isFile || isSpecialFile || files === undefined || isApplicationData || !collector.mayRunOnOtherNodes;
  if (localNode !== undefined && mustMountInPlace) {
    collector.pod.node = localNode;
    collector.pod.needsExclusiveAccess ||= readOnly !== true;
    // Record a read-only file's digest, so that a changed file restarts the pod. A restart is needed because editors
    // save by replacing the file, and the mount would keep showing the old file. Writable files get no digest, because
    // the container itself changes them.
    const content = isFile && readOnly === true ? files?.[0]?.bytes : undefined;
    if (content !== undefined) collector.pod.digests.push(await slowDigest(content, target));
    const type = isSpecialFile ? {} : { type: isFile ? "File" : "DirectoryOrCreate" };
    collector.recordMount(volume, identity, { type: "hostPath", path: source, node: localNode });
    return collector.add({ hostPath: { path: source, ...type } }, mountFields);
  }
  if (files !== undefined && files.length > 0) {
    if (readOnly !== true)
      context.note(`${where} is copied to the cluster with its current content, and is mounted read-only`);
    if (files.some(({ mode }) => (mode & 0o004) === 0))
      context.note(
        `${where} is copied to the cluster, so it is owned by root and readable by all users of the container`,
      );
    collector.recordMount(volume, identity, { type: "copy" });
    return collector.mountCopiedFiles(
      filesToVolume(context, copiedFilesObjectName(context, source), collector.nextVolumeName(), files),
      target,
    );
  }
  if (localSource?.kind === "file") {
    collector.recordMount(volume, identity, { type: "none" }, { omitsFiles: true });
    return context.note(`${where} is too large to copy to the cluster, and is not mounted: add it to the image`);
  }
  const claim = claimForSource(context, names, volume);
  addClaim(context, claim.name);
  collector.pod.needsExclusiveAccess = true;
  const backing = { type: "claim", name: claim.name } as const;
  collector.recordMount(volume, claim.isSeparate ? anonymousVolumeIdentity(names, target) : identity, backing, {
    omitsFiles: localSource?.files === "tooLarge",
  });
  collector.add({ persistentVolumeClaim: { claimName: claim.name } }, mountFields);
}

export function propagationOf(
  { specs, note }: ConversionContext,
  service: string,
  { bind: bindOptions, target }: VolumeSpec,
): Fields {
  const mode = bindOptions?.propagation ?? "";
  if (!/shared|slave/.test(mode)) return {};
  if (mode.endsWith("shared") && specs.get(service)?.privileged === true) return { mountPropagation: "Bidirectional" };
  if (mode.endsWith("shared"))
    note(`services.${service}.volumes: mounts below ${target} reach the host only with privileged: true`);
  return { mountPropagation: "HostToContainer" };
}

/**
 * Chooses the PVC that replaces a bind-mounted directory. All services that mount the directory share one PVC, which is
 * named after the first of these services.
 */
function claimForSource(context: ConversionContext, { service }: ServiceNames, { source = "", target }: VolumeSpec) {
  const where = `services.${service}.volumes: ${source}`;
  const binds = [...context.specs].flatMap(([mountingService, { volumes = [] }]) =>
    volumes
      .filter((one) => one.type === "bind" && !isSystemPath(one.source ?? ""))
      .map((one) => ({ owner: mountingService, path: one.source ?? "", target: one.target })),
  );
  for (const { owner: mountingService, path } of binds)
    if (mountingService !== service && (path.startsWith(`${source}/`) || source.startsWith(`${path}/`)))
      context.reject(
        `${where} is shared with ${mountingService}, which mounts ${path}, but each service would get a separate volume. Use a named volume, or apply the file on the server`,
      );
  const sameSourceBinds = binds.filter(({ path }) => path === source);
  const [first = { owner: service, target }] = sameSourceBinds;
  // If only one service mounts the directory, but at several paths, each path gets its own PVC. Projects that are
  // already deployed have such separate PVCs, and must keep them.
  const isSeparate =
    first.target !== target && sameSourceBinds.every(({ owner: mountingService }) => mountingService === service);
  if (isSeparate)
    context.note(
      `${where} is mounted at ${first.target} and ${target}, which get separate volumes: use a named volume`,
    );
  const path = isSeparate ? target : first.target;
  const name = uniqueObjectName(
    context,
    "volume",
    `${context.objectNames.get(first.owner)}${path}`,
    `${path} of ${first.owner}`,
  );
  return { name, isSeparate };
}

/**
 * Returns the name of the ConfigMap or Secret for copied files. The name is derived from the path within the project,
 * so that services that mount the same files share one object.
 */
function copiedFilesObjectName({ project: { name, directory } }: ConversionContext, path: string): string {
  const relativePath = path.startsWith(`${directory}/`) ? path.slice(directory.length + 1) : path;
  const digest = bytesToHex(sha256(new TextEncoder().encode(relativePath))).slice(0, 6);
  return `${objectName(`${name}-${relativePath.slice(relativePath.lastIndexOf("/") + 1)}`).slice(0, 50)}-${digest}`;
}
