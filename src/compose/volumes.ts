import { sha256 } from "@noble/hashes/sha2.js";
import { bytesToHex } from "@noble/hashes/utils.js";
import { type ContainerSettings, tmpfsOption } from "../kinds/core/pod/compose_settings.ts";
import { isRecord } from "../lib/record.ts";
import { ComposeError } from "./compose_error.ts";
import type { Context } from "./context.ts";
import { slowDigest } from "./environment.ts";
import { type FileVolume, filesToKind, filesToObject } from "./files_as_objects.ts";
import { isCdiDevice } from "./host_access.ts";
import type { Backing, DataIdentity, Mount } from "./mounts.ts";
import { objectName } from "./names.ts";
import { resolvePath } from "./project.ts";
import type { FileSpec, ServiceSpec, VolumeSpec } from "./service_spec.ts";
import type { Tree } from "./short_syntax.ts";
import { storageClassOf } from "./storage_class.ts";
import { byteCount, bytes } from "./units.ts";

type Fields = Readonly<Record<string, unknown>>;

/** Parts of the machine itself, which are the same on each. */
const hostPaths =
  /^\/(?:dev|proc|run|sys|var\/run|lib\/modules|usr\/src|etc\/(?:localtime|timezone|machine-id))(?:\/|$)|^\/$/;
/** Claims of folders take what they need; another storage class wants a size. */
const claimSize = "10Gi";

const cleanPath = (path: string) => resolvePath("/", path, "~");

/** The volumes of one pod, which all of its containers add to. */
export class PodVolumes {
  readonly volumes: Fields[] = [];
  readonly digests: string[] = [];
  /** The node whose files the pod mounts. The pod must run there. */
  node: string | undefined;
  /** Only one pod at a time may use them. */
  isSingle = false;
}

/** The mounts of one container. */
class Collected {
  readonly pod: PodVolumes;
  readonly mounts: Fields[] = [];
  readonly data: Mount[] = [];
  readonly fill: string[] = [];
  readonly tmpfs: Record<string, string[]> = {};
  readonly devices: Record<string, string> = {};
  /** The service is meant to run on more than one node, so a mere file must not tie it to this one. */
  isMobile = false;
  /** The file chooses its nodes. */
  isPlaced = false;

  constructor(pod: PodVolumes) {
    this.pod = pod;
  }

  next = () => `v${this.pod.volumes.length}`;

  add(source: Fields, mountOf: Fields): void {
    const same = this.pod.volumes.find(
      (one) => !source.emptyDir && JSON.stringify({ ...one, name: "" }) === JSON.stringify({ name: "", ...source }),
    );
    const name = same === undefined ? this.next() : String(same.name);
    if (same === undefined) this.pod.volumes.push({ name, ...source });
    this.mounts.push({ name, ...mountOf });
  }

  report(
    { target, read_only: readOnly, volume }: VolumeSpec,
    identity: DataIdentity,
    backing: Backing,
    omitsFiles = false,
  ): void {
    this.data.push({
      path: cleanPath(target),
      ...(volume?.subpath === undefined || identity.type !== "volume" ? {} : { subPath: volume.subpath }),
      isWritable: readOnly !== true && backing.type !== "copy" && backing.type !== "none",
      identity,
      backing,
      ...(omitsFiles ? { omitsFiles } : {}),
    });
  }

  async addCopy({ volume, subPath, digest }: FileVolume, mountPath: string): Promise<void> {
    this.pod.volumes.push(volume);
    this.mounts.push({ name: volume.name, mountPath, ...(subPath === undefined ? {} : { subPath }), readOnly: true });
    this.pod.digests.push(volume.secret === undefined ? digest : await slowDigest(digest, mountPath));
  }
}

/** Adds the service's volumes to `pod`. */
export async function mountsOf(
  context: Context,
  pod: PodVolumes,
  service: string,
  spec: ServiceSpec,
): Promise<{
  readonly mounts: readonly Fields[];
  readonly settings: ContainerSettings;
  readonly data: readonly Mount[];
}> {
  const found = new Collected(pod);
  const volumes = volumesOf(context, service, []);
  const hasClass = ({ source = "" }: VolumeSpec) => {
    const options = context.project.volumes[source]?.driver_opts;
    return isRecord(options) && options.class !== undefined;
  };
  const { deploy, scale } = spec;
  found.isPlaced = deploy?.mode === "global" || deploy?.placement !== undefined;
  found.isMobile =
    found.isPlaced || (deploy?.replicas ?? scale ?? 1) > 1 || volumes.some(({ volume }) => hasClass(volume));
  for (const { from, volume } of volumes)
    await mount(context, found, { service: from, name: context.names.get(from) ?? from }, volume);
  for (const entry of spec.tmpfs ?? []) {
    const [target = "", options = ""] = entry.split(":");
    mountTmpfs(context, found, service, target, options.split(",").filter(Boolean));
  }
  const shmBytes = byteCount(spec.shm_size ?? 0, `services.${service}.shm_size`);
  if (shmBytes > 0) mountTmpfs(context, found, service, "/dev/shm", [`size=${shmBytes}`, "mode=1777"]);
  for (const { source, target = source, permissions } of spec.devices ?? []) {
    if (isCdiDevice(source)) continue;
    if (!source.startsWith("/")) {
      context.note(`services.${service}.devices: ${source} is not supported and is ignored: give the device's path`);
      continue;
    }
    // A hostPath without a type would create a directory in place of a device that is unplugged.
    const isDirectory = /^\/dev\/(dri|snd|dvb|input|net|vfio|bus\/usb(\/\d+)?)\/?$/.test(source);
    const isBlock =
      /^\/dev\/(disk\/|mapper\/(?!control)|(sd|vd|xvd|hd)[a-z]|(sr|md|loop|mmcblk|nbd|dm-)\d|nvme\d+n)/.test(source);
    const type = isDirectory ? "Directory" : isBlock ? "BlockDevice" : "CharDevice";
    found.add({ hostPath: { path: source, type } }, { mountPath: target });
    found.devices[target] = permissions;
    pod.node ??= found.isPlaced ? undefined : await context.directories.node();
  }
  for (const kind of ["configs", "secrets"] as const)
    for (const file of spec[kind] ?? []) await mountFile(context, found, { service, kind }, file);
  const { mounts, data, fill, tmpfs, devices } = found;
  const settings = Object.entries({ fill, tmpfs, devices }).filter(([, value]) => Object.keys(value).length > 0);
  return { mounts, data, settings: Object.fromEntries(settings) };
}

/** The service's volumes and those of its `volumes_from`, each with the service that declares it. */
function volumesOf(context: Context, service: string, path: readonly string[]): { from: string; volume: VolumeSpec }[] {
  const { volumes = [], volumes_from: others = [] } = context.specs.get(service) ?? {};
  const where = `services.${service}.volumes_from`;
  const inherited = others.flatMap((entry) => {
    const [other = "", mode] = entry.replace(/^service:/, "").split(":");
    if (other === "container") {
      context.reject(`${where}: ${entry} is not part of the project, so its data would be missing. List its volumes`);
      return [];
    }
    if (!context.specs.has(other)) throw new ComposeError(`${where}: there is no service ${other}`);
    if (path.includes(other)) throw new ComposeError(`${where} forms a cycle: ${[...path, other].join(", ")}`);
    const shared = volumesOf(context, other, [...path, service]);
    if (shared.length === 0)
      context.reject(
        `${where}: ${other} lists no volumes, and those of its image cannot be shared. List them in ${other}`,
      );
    else context.note(`${where} shares the volumes that ${other} lists, but not other VOLUMEs of its image`);
    return shared.map(({ from, volume }) => ({
      from,
      volume: mode === "ro" ? { ...volume, read_only: true } : volume,
    }));
  });
  const all = [...inherited, ...volumes.map((volume) => ({ from: service, volume }))];
  return [...new Map(all.map((one) => [one.volume.target, one])).values()];
}

function mountTmpfs(context: Context, found: Collected, service: string, target: string, options: readonly string[]) {
  for (const option of options.filter((one) => !tmpfsOption.test(one)))
    context.note(`services.${service}.tmpfs: the option ${option} is not supported and is ignored`);
  const size = options.map((option) => /^size=(\d+[kmg]?)$/i.exec(option)?.[1]).find(Boolean);
  found.add({ emptyDir: memory(size, service) }, { mountPath: target });
  found.tmpfs[target] = options.filter((option) => tmpfsOption.test(option));
}

const memory = (size: string | undefined, service: string): Fields => ({
  medium: "Memory",
  ...(size === undefined ? {} : { sizeLimit: bytes(size, `services.${service}`) }),
});

interface ServiceNames {
  readonly service: string;
  readonly name: string;
}

async function mount(
  context: Context,
  found: Collected,
  serviceNames: ServiceNames,
  volume: VolumeSpec,
): Promise<void> {
  const { type, source, target, read_only: readOnly, volume: inner } = volume;
  const { service } = serviceNames;
  const mountOf = { mountPath: target, ...(readOnly === true ? { readOnly } : {}) };
  if (type === "tmpfs") {
    const { size, mode } = volume.tmpfs ?? {};
    return mountTmpfs(context, found, service, target, [
      ...(size === undefined ? [] : [`size=${byteCount(size, `services.${service}`)}`]),
      ...(mode === undefined ? [] : [`mode=${mode.toString(8)}`]),
      ...(readOnly === true ? ["ro"] : []),
    ]);
  }
  if (type === "bind")
    return bind(context, found, serviceNames, volume, { ...mountOf, ...propagationOf(context, service, volume) });
  if (inner?.nocopy !== true && inner?.subpath === undefined) found.fill.push(target);
  const subPath = inner?.subpath === undefined ? {} : { subPath: inner.subpath };
  if (source === undefined) {
    // Without a name it still outlives its container.
    const claim = nameFor(context, "volume", `${serviceNames.name}${target}`, `${target} of ${service}`);
    claimOf(context, claim);
    const { deploy, scale } = context.specs.get(service) ?? {};
    found.report(volume, anonymous(serviceNames, target), { type: "claim", name: claim });
    if ((deploy?.replicas ?? scale ?? 1) > 1)
      context.note(`services.${service}.volumes: unlike in Docker, all replicas share the volume at ${target}`);
    found.pod.isSingle = true;
    return found.add({ persistentVolumeClaim: { claimName: claim } }, mountOf);
  }
  const described = context.project.volumes[source];
  if (described === undefined)
    throw new ComposeError(
      `services.${serviceNames.service}.volumes: the volume ${source} is not declared in the top-level volumes`,
    );
  const options = isRecord(described.driver_opts) ? described.driver_opts : {};
  const dockerName = givenName(described, isExternal(described) ? source : `${context.project.name}_${source}`);
  const identity = { type: "volume", name: dockerName } as const;
  const direct = await ofDriver(context, found, source, options);
  if (direct !== undefined) {
    // Replicas on several nodes are what an NFS share is for.
    found.pod.isSingle ||= readOnly !== true && (direct.backing.type === "hostPath" || !found.isMobile);
    found.report(volume, identity, direct.backing);
    return found.add(direct.source, { ...mountOf, ...subPath });
  }
  const unread = Object.keys(options).filter((key) => !["size", "class", "failover"].includes(key));
  const instead = "the service would get an empty local volume instead";
  if (unread.length > 0)
    context.reject(
      `volumes.${source}.driver_opts (${unread.join(", ")}): only NFS and bind options are supported, so ${instead}. Mount the storage on the host and bind-mount it, or remove the options`,
    );
  else if (!["local", "default"].includes(String(described.driver ?? "local")))
    context.reject(
      `volumes.${source}.driver: ${String(described.driver)} is not supported, so ${instead}. Use a CSI driver with driver_opts.class, or remove the key`,
    );
  const claim = nameFor(context, "volume", givenName(described, source));
  if (!isExternal(described)) claimOf(context, claim, options.size, storageClassOf(source, options));
  found.pod.isSingle = true;
  found.report(volume, identity, {
    type: "claim",
    name: claim,
    ...(isExternal(described) ? { isExternal: true } : {}),
  });
  found.add({ persistentVolumeClaim: { claimName: claim } }, { ...mountOf, ...subPath });
}

const anonymous = ({ name }: ServiceNames, target: string): DataIdentity => ({
  type: "anonymous",
  service: name,
  path: cleanPath(target),
});

/** A path of the project is identified relative to it, so that it is the same in every checkout. */
function pathIdentity({ project: { directory, relativePaths } }: Context, path: string): DataIdentity {
  if (relativePaths?.has(path) !== true && !`${path}/`.startsWith(`${directory}/`))
    return { type: "path", source: path };
  const [from = [], to = []] = [directory, path].map((one) => one.split("/").filter(Boolean));
  const differs = from.findIndex((part, at) => part !== to[at]);
  const common = differs < 0 ? from.length : differs;
  const up = from.slice(common).map(() => "..");
  return { type: "path", source: [...(up.length === 0 ? ["."] : up), ...to.slice(common)].join("/") };
}

const isExternal = ({ external }: Tree) => isRecord(external) || String(external) === "true";
/** Older files write `external: {name: NAME}`. */
export const givenName = ({ external, name }: Tree, key: string) =>
  String((isRecord(external) && external.name) || name || key);

/** The object name for `text`. Rejects if another origin has it too, as db_data and db-data would. */
function nameFor({ origins, reject }: Context, kind: string, text: string, origin = text): string {
  const name = objectName(text);
  const other = origins.get(`${kind}/${name}`) ?? origin;
  if (other !== origin)
    reject(`the ${kind}s ${other} and ${origin} would both be named ${name}, and share their data. Rename one of them`);
  origins.set(`${kind}/${name}`, other);
  return name;
}

export function noteDockerDns({ note }: Context, where: string, content: string | Uint8Array): void {
  if (Buffer.from(content).includes("127.0.0.11"))
    note(
      `${where} refers to Docker's DNS server 127.0.0.11, which pods do not have. Replace it with kube-dns.kube-system, or with the server in the pod's /etc/resolv.conf`,
    );
}

function propagationOf({ specs, note }: Context, service: string, { bind, target }: VolumeSpec): Fields {
  const mode = bind?.propagation ?? "";
  if (!/shared|slave/.test(mode)) return {};
  if (mode.endsWith("shared") && specs.get(service)?.privileged === true) return { mountPropagation: "Bidirectional" };
  if (mode.endsWith("shared"))
    note(`services.${service}.volumes: mounts below ${target} reach the host only with privileged: true`);
  return { mountPropagation: "HostToContainer" };
}

/** The options of Docker's local driver are those of mount(8): an NFS share, or a directory of the host. */
async function ofDriver(
  { directories, project, reject }: Context,
  found: Collected,
  volume: string,
  { type, o, device }: Tree,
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
  const here = await directories.node();
  const node = found.isPlaced ? undefined : here;
  // The directory may belong to another user. If it cannot be read, the node checks it.
  const isMissing = async () => (await directories.read(path).catch(() => null)) === undefined;
  if (!path.startsWith("/")) reject(`${where} is "${path}", but bind options need a directory. Set it to a path`);
  else if (here === undefined && project.relativePaths?.has(path) === true)
    reject(`${where} is relative, but the file is not applied on a node. Give the absolute path on the node`);
  else if (node !== undefined && (await isMissing()))
    reject(
      `${where}: ${path} does not exist on ${node}. Mount its disk or create it. If it is on another node, apply the file there`,
    );
  found.pod.node ??= node;
  // Unlike a bind mount, the directory is never created: its disk may not be mounted.
  const backing = { type: "hostPath", path: cleanPath(path), ...(node === undefined ? {} : { node }) } as const;
  return { source: { hostPath: { path, type: "Directory" } }, backing };
}

function claimOf({ add, labels }: Context, name: string, size?: unknown, storageClassName?: string): void {
  const storage = size === undefined ? claimSize : bytes(String(size), `volumes.${name}`);
  add({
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

/**
 * On a node, files and directories are mounted where they are. From another host they are copied if they are small,
 * and an empty directory becomes a claim.
 */
async function bind(
  context: Context,
  found: Collected,
  names: ServiceNames,
  volume: VolumeSpec,
  mountOf: Fields,
): Promise<void> {
  const { service } = names;
  const { source = "", target, read_only: readOnly, bind: options, content: inline } = volume;
  const identity = pathIdentity(context, source);
  const where = `services.${service}.volumes: ${source}`;
  if (source.endsWith("/docker.sock"))
    context.note(
      `${where} shows the node's containers, but without the names, labels and networks that Compose gives them`,
    );
  if (hostPaths.test(source)) return found.add({ hostPath: { path: source } }, mountOf);
  const node = await context.directories.node();
  const local = inline !== undefined && node === undefined ? undefined : await context.directories.read(source);
  if (local === undefined && inline !== undefined) {
    const file = { path: "", mode: inline.startsWith("#!") ? 0o700 : 0o600, bytes: Buffer.from(inline) };
    found.report(volume, identity, { type: "copy" });
    // The text may contain variables' values, so the mode selects a Secret.
    return found.addCopy(filesToObject(context, copiedName(context, source), found.next(), [file]), target);
  }
  const files = local?.files === "large" ? undefined : local?.files;
  for (const file of files ?? []) noteDockerDns(context, where, file.bytes);
  const isFile = local?.kind === "file";
  if (local === undefined && options?.create_host_path === false) context.reject(`${where} does not exist`);
  // A writable file that is not text is a program's data, such as an SQLite database.
  const isData = readOnly !== true && files?.some((one) => one.bytes.includes(0)) === true;
  // A socket, a pipe or a symbolic link.
  const isSpecial = isFile && files?.length === 0;
  const mustStay = !isFile || isSpecial || files === undefined || isData || !found.isMobile;
  if (node !== undefined && mustStay) {
    found.pod.node = node;
    found.pod.isSingle ||= readOnly !== true;
    // An editor replaces the file, and the container would go on seeing the old one. A writable file changes by itself.
    const content = isFile && readOnly === true ? files?.[0]?.bytes : undefined;
    if (content !== undefined) found.pod.digests.push(await slowDigest(content, target));
    const type = isSpecial ? {} : { type: isFile ? "File" : "DirectoryOrCreate" };
    found.report(volume, identity, { type: "hostPath", path: source, node });
    return found.add({ hostPath: { path: source, ...type } }, mountOf);
  }
  if (files !== undefined && files.length > 0) {
    if (readOnly !== true)
      context.note(`${where} is copied to the cluster with its current content, and is mounted read-only`);
    if (files.some(({ mode }) => (mode & 0o004) === 0))
      context.note(
        `${where} is copied to the cluster, so it is owned by root and readable by all users of the container`,
      );
    found.report(volume, identity, { type: "copy" });
    return found.addCopy(filesToObject(context, copiedName(context, source), found.next(), files), target);
  }
  if (local?.kind === "file") {
    found.report(volume, identity, { type: "none" }, true);
    return context.note(`${where} is too large to copy to the cluster, and is not mounted: add it to the image`);
  }
  if (local?.files === "large")
    context.note(`${where} is too large to copy to the cluster, so its volume starts empty: fill it with wherry cp`);
  else
    context.note(
      `${where} is not mounted from the server, because the file is not applied there: a volume that starts empty replaces it`,
    );
  const claim = claimForSource(context, names, volume);
  claimOf(context, claim.name);
  found.pod.isSingle = true;
  const backing = { type: "claim", name: claim.name } as const;
  found.report(volume, claim.isSeparate ? anonymous(names, target) : identity, backing, local?.files === "large");
  found.add({ persistentVolumeClaim: { claimName: claim.name } }, mountOf);
}

/** The claim that replaces a directory. The services that mount it share the claim, named after the first. */
function claimForSource(context: Context, { service }: ServiceNames, { source = "", target }: VolumeSpec) {
  const where = `services.${service}.volumes: ${source}`;
  const binds = [...context.specs].flatMap(([owner, { volumes = [] }]) =>
    volumes
      .filter((one) => one.type === "bind" && !hostPaths.test(one.source ?? ""))
      .map((one) => ({ owner, path: one.source ?? "", target: one.target })),
  );
  for (const { owner, path } of binds)
    if (owner !== service && (path.startsWith(`${source}/`) || source.startsWith(`${path}/`)))
      context.reject(
        `${where} is shared with ${owner}, which mounts ${path}, but each service would get a separate volume. Use a named volume, or apply the file on the server`,
      );
  const same = binds.filter(({ path }) => path === source);
  const [first = { owner: service, target }] = same;
  // Stored projects have one claim for each path at which a single service mounts the directory.
  const isSeparate = first.target !== target && same.every(({ owner }) => owner === service);
  if (isSeparate)
    context.note(
      `${where} is mounted at ${first.target} and ${target}, which get separate volumes: use a named volume`,
    );
  const path = isSeparate ? target : first.target;
  const name = nameFor(context, "volume", `${context.names.get(first.owner)}${path}`, `${path} of ${first.owner}`);
  return { name, isSeparate };
}

/** After where it lies in the project: services that have the same files share one object. */
function copiedName({ project: { name, directory } }: Context, path: string): string {
  const own = path.startsWith(`${directory}/`) ? path.slice(directory.length + 1) : path;
  const digest = bytesToHex(sha256(new TextEncoder().encode(own))).slice(0, 6);
  return `${objectName(`${name}-${own.slice(own.lastIndexOf("/") + 1)}`).slice(0, 50)}-${digest}`;
}

/** A config or secret of the file, at its place in the container. */
async function mountFile(
  context: Context,
  found: Collected,
  { service, kind }: { readonly service: string; readonly kind: "configs" | "secrets" },
  { source, target, mode, uid = "0", gid = "0" }: FileSpec,
): Promise<void> {
  const where = `${kind}.${source}`;
  const described = context.project[kind][source];
  if (described === undefined) throw new ComposeError(`services.${service}.${kind}: ${where} is not declared`);
  const isSecret = kind === "secrets";
  const path = target === undefined ? (isSecret ? `/run/secrets/${source}` : `/${source}`) : target;
  const mountPath = path.startsWith("/") ? path : isSecret ? `/run/secrets/${path}` : `/${path}`;
  const name = nameFor(context, kind.slice(0, -1), givenName(described, source));
  if (isExternal(described)) {
    // Its only key, or one that is called as it is.
    const volume = isSecret ? { secret: { secretName: name } } : { configMap: { name } };
    return found.add(volume, { mountPath, subPath: source, readOnly: true });
  }
  const { file } = described;
  const local = typeof file === "string" ? await context.directories.read(file) : undefined;
  const only = local?.kind === "file" && local.files !== "large" ? local.files[0] : undefined;
  const isPublic = (bits: number) => (bits & 0o004) !== 0;
  // Compose mounts a file where it is, with its owner and mode. A copy is equivalent only if all users may read it.
  const needsOriginal = local !== undefined && (only === undefined || (!isPublic(only.mode) && !found.isMobile));
  if (typeof file === "string" && needsOriginal && (await context.directories.node()) !== undefined) {
    const names = { service, name: context.names.get(service) ?? service };
    const volume = { type: "bind", source: file, target: mountPath, read_only: true } as const;
    return bind(context, found, names, volume, { mountPath, readOnly: true });
  }
  if (typeof file === "string")
    found.report({ type: "bind", target: mountPath }, pathIdentity(context, file), { type: "copy" });
  if (local?.files === "large") throw new ComposeError(`${where}: ${String(file)} is too large to copy to the cluster`);
  const content = only?.bytes ?? inlineContent(context, described, where);
  noteDockerDns(context, where, content);
  const wanted = only?.mode ?? mode ?? 0o444;
  const hasOwner = only !== undefined || uid !== "0" || gid !== "0";
  const keepsMode = isPublic(wanted) || !hasOwner;
  if (!keepsMode || (only === undefined && hasOwner))
    context.note(`services.${service}.${kind}: ${source} is owned by root and readable by all users of the container`);
  if (only === undefined) context.note(`services.${service}.${kind}: unlike with Compose, ${source} is read-only`);
  const copy = filesToKind(context, { name, volumeName: found.next(), isSecret, keepsMode }, [
    { path: "", mode: wanted, bytes: content },
  ]);
  await found.addCopy(copy, mountPath);
}

function inlineContent({ project }: Context, { file, environment, content }: Tree, where: string): Uint8Array {
  if (typeof content === "string") return Buffer.from(content);
  if (typeof environment !== "string") throw new ComposeError(`${where}: file ${String(file)} does not exist`);
  const value = project.environment[environment];
  if (value === undefined) throw new ComposeError(`${where}: the variable ${environment} is not set`);
  return Buffer.from(value);
}
