import { sha256 } from "@noble/hashes/sha2.js";
import { bytesToHex } from "@noble/hashes/utils.js";
import { isRecord } from "../lib/record.ts";
import { ComposeError } from "./compose_error.ts";
import type { Context } from "./context.ts";
import { filesToKind, filesToObject } from "./files_as_objects.ts";
import { objectName } from "./names.ts";
import type { FileSpec, ServiceSpec, VolumeSpec } from "./service_spec.ts";
import type { Tree } from "./short_syntax.ts";
import { storageClassOf } from "./storage_class.ts";
import { bytes } from "./units.ts";

type Fields = Readonly<Record<string, unknown>>;

export interface PodVolumes {
  readonly volumes: readonly Fields[];
  readonly mounts: readonly Fields[];
  readonly digests: readonly string[];
  /** The node whose directories the pod mounts. The pod must run there. */
  readonly node: string | undefined;
  /** One pod at a time may have it. */
  readonly isSingle: boolean;
}

/** Parts of the machine itself, which are the same on each. */
const hostPaths =
  /^\/(?:dev|proc|run|sys|var\/run|lib\/modules|usr\/src|etc\/(?:localtime|timezone|machine-id))(?:\/|$)|^\/$/;
/** Claims of folders take what they need; another storage class wants a size. */
const claimSize = "10Gi";

export async function podVolumes(context: Context, service: string, spec: ServiceSpec): Promise<PodVolumes> {
  const found = new Collected();
  const name = context.names.get(service) ?? service;
  for (const volume of spec.volumes ?? []) await mount(context, found, { service, name }, volume);
  for (const path of spec.tmpfs ?? []) {
    const [target = "", options = ""] = path.split(":");
    const size = /size=(\w+)/.exec(options)?.[1];
    found.add({ emptyDir: memory(size, service) }, { mountPath: target });
  }
  if (spec.shm_size !== undefined) found.add({ emptyDir: memory(spec.shm_size, service) }, { mountPath: "/dev/shm" });
  for (const kind of ["configs", "secrets"] as const)
    for (const file of spec[kind] ?? []) await mountFile(context, found, { service, kind }, file);
  return found;
}

class Collected implements PodVolumes {
  readonly volumes: Fields[] = [];
  readonly mounts: Fields[] = [];
  readonly digests: string[] = [];
  node: string | undefined;
  isSingle = false;

  next = () => `v${this.volumes.length}`;

  add(source: Fields, mountOf: Fields): void {
    const same = this.volumes.find(
      (one) => JSON.stringify({ ...one, name: "" }) === JSON.stringify({ name: "", ...source }),
    );
    const name = same === undefined ? this.next() : String(same.name);
    if (same === undefined) this.volumes.push({ name, ...source });
    this.mounts.push({ name, ...mountOf });
  }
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
  const mountOf = { mountPath: target, ...(readOnly === true ? { readOnly } : {}) };
  if (type === "tmpfs") return found.add({ emptyDir: memory(volume.tmpfs?.size, serviceNames.service) }, mountOf);
  if (type === "bind") return bind(context, found, serviceNames, volume, mountOf);
  const subPath = inner?.subpath === undefined ? {} : { subPath: inner.subpath };
  if (source === undefined) {
    // Without a name it still outlives its container.
    const claim = objectName(`${serviceNames.name}${target}`);
    claimOf(context, claim, undefined);
    found.isSingle = true;
    return found.add({ persistentVolumeClaim: { claimName: claim } }, mountOf);
  }
  const described = context.project.volumes[source];
  if (described === undefined)
    throw new ComposeError(
      `services.${serviceNames.service}.volumes: the volume ${source} is not declared in the top-level volumes`,
    );
  const options = isRecord(described.driver_opts) ? described.driver_opts : {};
  const direct = ofDriver(options);
  if (direct !== undefined) return found.add(direct, { ...mountOf, ...subPath });
  const unread = Object.keys(options).filter((key) => !["size", "class", "failover"].includes(key));
  if (unread.length > 0)
    context.note(
      `volumes.${source}.driver_opts (${unread.join(", ")}) are ignored, because only NFS and bind options are supported: the volume becomes an empty PersistentVolumeClaim`,
    );
  const claim = objectName(String(described.name ?? source));
  if (described.external !== true) claimOf(context, claim, options.size, storageClassOf(source, options));
  found.isSingle = true;
  found.add({ persistentVolumeClaim: { claimName: claim } }, { ...mountOf, ...subPath });
}

/** The options of Docker's own driver are those of mount: a share, or a folder of the machine. */
function ofDriver({ type, o, device }: Tree): Fields | undefined {
  const options = String(o ?? "").split(",");
  const server = options.find((one) => one.startsWith("addr="))?.slice("addr=".length);
  if (/^nfs/.test(String(type)) && server !== undefined)
    return {
      nfs: { server, path: String(device).replace(/^:/, ""), ...(options.includes("ro") ? { readOnly: true } : {}) },
    };
  if (options.includes("bind")) return { hostPath: { path: String(device), type: "DirectoryOrCreate" } };
  return undefined;
}

function claimOf({ add, labels }: Context, name: string, size: unknown, storageClassName?: string): void {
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
 * A path of this machine. What belongs to every machine is taken from the pod's own. A file is carried along. A folder stays where it is when this
 * machine is a node; from another machine its files are carried along while they are few, and an empty one becomes a claim.
 */
async function bind(
  context: Context,
  found: Collected,
  { service, name }: ServiceNames,
  { source = "", target, read_only: readOnly }: VolumeSpec,
  mountOf: Fields,
): Promise<void> {
  if (hostPaths.test(source)) return found.add({ hostPath: { path: source } }, mountOf);
  const node = await context.directories.node();
  const local = await context.directories.read(source);
  const files = local?.files === "large" ? undefined : local?.files;
  // A file that is no text and may be written to is a program's data, as a database in one file is.
  const isData = node !== undefined && readOnly !== true && files?.some((one) => one.bytes.includes(0)) === true;
  if (local?.kind === "file" && files !== undefined && !isData) {
    const copied = filesToObject(context, copiedName(context, source), found.next(), files);
    found.volumes.push(copied.volume);
    found.mounts.push({ name: copied.volume.name, mountPath: target, subPath: copied.subPath, readOnly: true });
    found.digests.push(copied.digest);
    return;
  }
  if (node !== undefined) {
    found.node = node;
    found.isSingle ||= readOnly !== true;
    const type = local?.kind === "file" ? "File" : "DirectoryOrCreate";
    return found.add({ hostPath: { path: source, type } }, mountOf);
  }
  const where = `services.${service}.volumes: ${source}`;
  if (files !== undefined && files.length > 0) {
    const copied = filesToObject(context, copiedName(context, source), found.next(), files);
    found.volumes.push(copied.volume);
    found.mounts.push({ name: copied.volume.name, mountPath: target, readOnly: true });
    found.digests.push(copied.digest);
    if (readOnly !== true)
      context.note(`${where} is copied to the cluster with its current content, and is mounted read-only`);
    return;
  }
  if (local?.kind === "file")
    return context.note(`${where} is too large to copy to the cluster, and is not mounted: add it to the image`);
  if (local?.files === "large")
    context.note(`${where} is too large to copy to the cluster, so its volume starts empty: fill it with wherry cp`);
  const claim = objectName(`${name}${target}`);
  claimOf(context, claim, undefined);
  found.isSingle = true;
  found.add({ persistentVolumeClaim: { claimName: claim } }, mountOf);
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
  { source, target, mode }: FileSpec,
): Promise<void> {
  const where = `${kind}.${source}`;
  const described = context.project[kind][source];
  if (described === undefined) throw new ComposeError(`services.${service}.${kind}: ${where} is not declared`);
  const isSecret = kind === "secrets";
  const path = target === undefined ? (isSecret ? `/run/secrets/${source}` : `/${source}`) : target;
  const mountPath = path.startsWith("/") ? path : isSecret ? `/run/secrets/${path}` : `/${path}`;
  const name = objectName(String(described.name ?? source));
  if (described.external === true) {
    // Its only key, or one that is called as it is.
    const volume = isSecret ? { secret: { secretName: name } } : { configMap: { name } };
    return found.add(volume, { mountPath, subPath: source, readOnly: true });
  }
  const content = await contentOf(context, described, where);
  const files = [{ path: "", mode: mode ?? 0o444, bytes: content }];
  const copied = filesToKind(context, { name, volumeName: found.next(), isSecret }, files);
  found.volumes.push(copied.volume);
  found.mounts.push({ name: copied.volume.name, mountPath, subPath: copied.subPath, readOnly: true });
  found.digests.push(copied.digest);
}

async function contentOf({ project, directories }: Context, described: Tree, where: string): Promise<Uint8Array> {
  const { file, environment, content } = described;
  const text = (words: string) => new TextEncoder().encode(words);
  if (typeof content === "string") return text(content);
  if (typeof environment === "string") {
    const value = project.environment[environment];
    if (value === undefined) throw new ComposeError(`${where}: the variable ${environment} is not set`);
    return text(value);
  }
  const found = typeof file === "string" ? await directories.read(file) : undefined;
  const only = found?.kind === "file" && found.files !== "large" ? found.files[0] : undefined;
  if (found?.files === "large") throw new ComposeError(`${where}: ${String(file)} is too large to copy to the cluster`);
  if (only === undefined) throw new ComposeError(`${where}: file ${String(file)} does not exist`);
  return only.bytes;
}
