/** Converts a Compose bind mount to a hostPath volume, a copy of the files in a Secret, or a PVC. */
import { sha256 } from "@noble/hashes/sha2.js";
import { bytesToHex } from "@noble/hashes/utils.js";
import { objectName } from "../project/names.ts";
import { placedNodeOf } from "../project/placement.ts";
import type { VolumeSpec } from "../project/service_spec.ts";
import type { ConversionContext, LocalFile, MountSource } from "../service/context.ts";
import { warnIfUsesDockerDns } from "../service/docker_dns.ts";
import { slowDigest } from "../service/environment.ts";
import { digestOfFiles, filesToSecret } from "../service/files_as_objects.ts";
import { isSystemPath } from "../service/mounts.ts";
import type { Fields, MountCollector } from "./collected.ts";
import { addClaim } from "./docker_volumes.ts";
import { anonymousVolumeIdentity, cleanPath, pathIdentity, type ServiceNames, uniqueObjectName } from "./identity.ts";

/** Files that exist only so that Git keeps an empty data directory. */
export const placeholderFilePattern = /(^|\/)\.(gitkeep|keep|gitignore)$/;

/**
 * Converts a bind mount to one of three things:
 * - A path on a server, mounted in place, if the deploy runs on that server or has found the path there.
 * - The app's files, copied into a Secret.
 * - The app's data, in a PVC, if the directory is empty or missing.
 *
 * A mount keeps the kind that it got first (`context.earlier`). If it is too large to copy, the planner rejects it.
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
    context.note`DockerSocket: ${where} shows the server's containers, but without the names, labels and networks that Compose gives them`;
  if (isSystemPath(source)) return collector.add({ hostPath: { path: source } }, mountFields);
  const localNode = await context.directories.nodeName();
  // Versions before 0.3.0 mounted everything below /usr/src in this form, and another form would restart those
  // services.
  if (
    source.startsWith("/usr/src/") &&
    (localNode !== undefined || !source.startsWith(`${context.project.directory}/`))
  ) {
    collector.pod.needsExclusiveAccess ||= readOnly !== true;
    return collector.add({ hostPath: { path: source } }, mountFields);
  }
  const isOutside = identity.type === "path" && identity.source.startsWith("/");
  const outside = isOutside ? { node: placedNodeOf(context.specs.get(service)) } : undefined;
  const localSource =
    inlineContent !== undefined && localNode === undefined
      ? undefined
      : await context.directories.read(source, outside);
  const mountCopy = (copied: readonly LocalFile[]) => {
    const name = copiedFilesObjectName(context, source);
    const isPrivate = copied.some(({ mode }) => (mode & 0o077) === 0);
    collector.recordMount(volume, identity, { type: "copy" });
    const copy = filesToSecret(context, { name, volumeName: collector.nextVolumeName(), isPrivate }, copied);
    return collector.mountCopiedFiles(copy, target);
  };
  if (localSource === undefined && inlineContent !== undefined)
    return mountCopy([
      { path: "", mode: inlineContent.startsWith("#!") ? 0o700 : 0o600, bytes: Buffer.from(inlineContent) },
    ]);
  const files = localSource?.files === "tooLarge" ? undefined : localSource?.files;
  const wasCopied =
    identity.type === "path" &&
    context.earlier.copiedMounts.includes(`${names.name}:${identity.source}:${cleanPath(target)}`);
  for (const file of files ?? []) warnIfUsesDockerDns(context, where, file.bytes);
  const isFile = localSource?.kind === "file";
  if (localSource === undefined && options?.create_host_path === false) context.reject(`${where} does not exist`);
  // Treat a writable binary file as application data, such as an SQLite database.
  const isApplicationData = readOnly !== true && files?.some((one) => one.bytes.includes(0)) === true;
  // The source is a socket, a pipe or a symbolic link.
  const isSpecialFile = isFile && files?.length === 0;
  const mayMove = collector.mayRunOnOtherNodes || context.failsOver;
  const mustMountInPlace = !isFile || isSpecialFile || files === undefined || isApplicationData || !mayMove;
  // A writable mount leaves its copy, because a copy is read-only.
  const staysCopy = wasCopied && readOnly === true && files !== undefined && files.length > 0;
  const place = placeOf(localSource, source, localNode);
  if (place !== undefined && mustMountInPlace && !staysCopy) {
    collector.pod.node = place.node;
    collector.pod.needsExclusiveAccess ||= readOnly !== true;
    // Record a read-only file's digest, so that a changed file restarts the pod. A restart is needed because editors
    // save by replacing the file, and the mount would keep showing the old file. Writable files get no digest, because
    // the container itself changes them.
    const content = isFile && readOnly === true ? files?.[0]?.bytes : undefined;
    if (content !== undefined) collector.pod.digests.push(await slowDigest(content, target));
    const type = isSpecialFile ? {} : { type: isFile ? "File" : "DirectoryOrCreate" };
    const isConfiguration =
      files !== undefined && files.length > 0 && (isFile ? !isApplicationData : readOnly === true);
    const digest = isConfiguration ? await serverFilesDigest(files, target) : undefined;
    collector.recordMount(volume, identity, { type: "hostPath", path: place.path, node: place.node }, { digest });
    return collector.add({ hostPath: { path: place.path, ...type } }, mountFields);
  }
  const hasContent = files?.some(({ path }) => wasCopied || !placeholderFilePattern.test(path)) === true;
  const isWritten = [...context.specs.values()].some(({ volumes }) =>
    volumes?.some((one) => one.source === source && one.read_only !== true),
  );
  const staysData =
    !isFile && isWritten && identity.type === "path" && context.earlier.dataSources.includes(identity.source);
  if (staysData && (hasContent || localSource?.files === "tooLarge"))
    context.note`BindStaysVolume: ${where} stays the volume that holds the app's data, so the files of this directory are not deployed`;
  if (files !== undefined && hasContent && !staysData) {
    if (readOnly !== true)
      context.note`BindCopied: ${where} is copied to the cluster with its current content, and is mounted read-only`;
    if (files.some(({ mode }) => (mode & 0o004) === 0))
      context.note`BindOwnedByRoot: ${where} is copied to the cluster, so it is owned by root and readable by all users of the container`;
    return mountCopy(files);
  }
  if (isFile) return collector.recordMount(volume, identity, { type: "none" }, { omitsFiles: true });
  const claim = claimForSource(context, names, volume);
  addClaim(context, claim.name);
  collector.pod.needsExclusiveAccess = true;
  const backing = { type: "claim", name: claim.name } as const;
  collector.recordMount(volume, claim.isSeparate ? anonymousVolumeIdentity(names, target) : identity, backing, {
    omitsFiles: localSource?.files === "tooLarge" && !staysData,
  });
  collector.add({ persistentVolumeClaim: { claimName: claim.name } }, mountFields);
}

/** Returns the server and the path at which a source can be mounted in place. */
export function placeOf(source: MountSource | undefined, path: string, localNode: string | undefined) {
  if (source?.keptAs !== undefined) return source.keptAs === "copy" ? undefined : source.keptAs;
  return localNode === undefined ? undefined : { node: localNode, path };
}

/** Returns the value of `Mount.digest`. */
export const serverFilesDigest = (files: readonly LocalFile[], mountPath: string): Promise<string> =>
  slowDigest(digestOfFiles(files), cleanPath(mountPath));

export function propagationOf(
  { specs, note }: ConversionContext,
  service: string,
  { bind: bindOptions, target }: VolumeSpec,
): Fields {
  const mode = bindOptions?.propagation ?? "";
  if (!/shared|slave/.test(mode)) return {};
  if (mode.endsWith("shared") && specs.get(service)?.privileged === true) return { mountPropagation: "Bidirectional" };
  if (mode.endsWith("shared"))
    note`MountPropagation: services.${service}.volumes: mounts below ${target} reach the host only with privileged: true`;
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
    context.note`BindSplit: ${where} is mounted at ${first.target} and ${target}, which get separate volumes: use a named volume`;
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
 * Returns the name of the Secret for copied files. The name is derived from the path within the project,
 * so that services that mount the same files share one object.
 */
function copiedFilesObjectName({ project: { name, directory } }: ConversionContext, path: string): string {
  const relativePath = path.startsWith(`${directory}/`) ? path.slice(directory.length + 1) : path;
  const digest = bytesToHex(sha256(new TextEncoder().encode(relativePath))).slice(0, 6);
  return `${objectName(`${name}-${relativePath.slice(relativePath.lastIndexOf("/") + 1)}`).slice(0, 50)}-${digest}`;
}
