/** Records the mount that each bind mount is on, and finds those whose mount is missing. See DESIGN.md. */
import { createHash } from "node:crypto";
import * as z from "zod/mini";
import type { Pod } from "../../kinds/core/pod.ts";
import type { Observed } from "../../kinds/kind.ts";
import { tryParseJsonAs } from "../../lib/json/try_parse.ts";
import { isSystemPath, isWithin } from "../../wherry_api/storage/host_paths.ts";
import { describeMissingMount, MissingMount, missingMountAnnotation } from "../../wherry_api/storage/missing_mount.ts";
import type { PodFiles } from "../host.ts";
import type { KubeletRoot } from "../kubelet_root.ts";
import { mountedVolumes } from "./pod_volumes.ts";
import { VolumeError } from "./volume_error.ts";

export interface MountReader {
  readonly files: Pick<PodFiles, "resolve" | "isMounted" | "readFile" | "list">;
  readonly kubeletRoot: Pick<KubeletRoot, "path">;
  readonly nodeName: string;
}

export interface MountRecorder extends MountReader {
  readonly files: MountReader["files"] & Pick<PodFiles, "makeDirectory" | "writeDurably">;
}

const MountRecord = z.omit(MissingMount, { node: true });
const maxRecordBytes = 65_536;

const normalize = (path: string) => path.replace(/\/+/g, "/").replace(/(?<=.)\/$/, "");
const directoryOf = ({ kubeletRoot }: MountReader) => `${kubeletRoot.path}/bind-mounts`;

function recordFileOf(host: MountReader, path: string): string {
  const digest = createHash("sha256").update(normalize(path)).digest("hex");
  return `${directoryOf(host)}/${digest.slice(0, 32)}.json`;
}

async function readRecord({ files }: MountReader, file: string) {
  const bytes = await files.readFile(file, maxRecordBytes);
  return bytes && tryParseJsonAs(MountRecord, new TextDecoder().decode(bytes));
}

/** Returns the mount point of the file system that contains the path, which need not exist. */
export async function mountPointOf(files: Pick<PodFiles, "resolve" | "isMounted">, path: string): Promise<string> {
  const resolved = await files.resolve(path);
  for (let directory = resolved; directory.length > 1; directory = directory.slice(0, directory.lastIndexOf("/")))
    if (await files.isMounted(directory)) return directory;
  return "/";
}

export async function findMissingMount(host: MountReader, path: string): Promise<MissingMount | undefined> {
  const record = await readRecord(host, recordFileOf(host, path));
  if (record === undefined || isWithin(await mountPointOf(host.files, path), record.mountPoint)) return undefined;
  return { ...record, node: host.nodeName };
}

/** Returns the missing mounts of the recorded paths in `directory`, including the directory itself. */
export async function findMissingMountsIn(host: MountReader, directory: string): Promise<MissingMount[]> {
  const found: MissingMount[] = [];
  for (const name of await host.files.list(directoryOf(host))) {
    const record = name.endsWith(".json") ? await readRecord(host, `${directoryOf(host)}/${name}`) : undefined;
    if (record === undefined || !isWithin(record.path, normalize(directory))) continue;
    const missing = await findMissingMount(host, record.path);
    if (missing !== undefined) found.push(missing);
  }
  return found.sort((a, b) => a.path.localeCompare(b.path));
}

/** Records the path's present mount point. A missing mount is replaced only with `replacesMissing`. */
export async function recordMount(host: MountRecorder, path: string, { replacesMissing = false } = {}): Promise<void> {
  const file = recordFileOf(host, path);
  const recorded = (await readRecord(host, file))?.mountPoint ?? "/";
  const mountPoint = await mountPointOf(host.files, path);
  if (mountPoint === recorded || !(replacesMissing || isWithin(mountPoint, recorded))) return;
  await host.files.makeDirectory(directoryOf(host), 0o700);
  await host.files.writeDurably(file, new TextEncoder().encode(JSON.stringify({ path: normalize(path), mountPoint })));
}

function bindMountsOf(pod: Observed<Pod>): { readonly name: string; readonly path: string }[] {
  return mountedVolumes(pod).flatMap(({ name, hostPath }) =>
    hostPath === undefined || isSystemPath(normalize(hostPath.path)) ? [] : { name, path: hostPath.path },
  );
}

export async function recordMountsOfPod(host: MountRecorder, pod: Observed<Pod>): Promise<void> {
  for (const { path } of bindMountsOf(pod)) await recordMount(host, path);
}

/** Throws VolumeError if the mount of one of the pod's host paths is missing, or cannot be checked. */
export async function throwIfMountsMissing(host: MountReader, pod: Observed<Pod>): Promise<void> {
  for (const { name, path } of bindMountsOf(pod)) {
    const missing = await findMissingMount(host, path).catch((error: unknown) => {
      throw new VolumeError(name, error instanceof Error ? error.message : String(error), error);
    });
    if (missing === undefined) continue;
    const annotations = { [missingMountAnnotation]: JSON.stringify(missing) };
    throw Object.assign(new VolumeError(name, describeMissingMount(missing)), { annotations });
  }
}
