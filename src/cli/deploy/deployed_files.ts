/** Finds the app's version of a mount's source: in its release, or on the server. Paths are those of the checkout. */
import { posix } from "node:path";
import type { LocalFile, MountSource } from "../../apps/compose/service/context.ts";
import { TreeFiles } from "../../apps/load/read/tree_files.ts";
import { DeployError } from "../../apps/model/api/context.ts";
import { type AppDefinition, toFileTree } from "../../apps/model/settings/definition.ts";
import { describeError } from "../../env/log.ts";
import { isWithin } from "../../wherry_api/storage/host_paths.ts";
import type { IgnoredFiles } from "../builds/ignored_files.ts";
import { absolutePath } from "../path.ts";
import type { LiveFile, ServiceMount } from "./live_files.ts";

export interface DeployedInput {
  readonly deployed: AppDefinition;
  readonly mounts: readonly ServiceMount[];
  readonly directory: string;
  readonly ignored: IgnoredFiles;
  readonly readLive: (mount: ServiceMount, isFile: boolean) => Promise<readonly LiveFile[]>;
}

export const filesOf = (source: MountSource | undefined): readonly LocalFile[] =>
  Array.isArray(source?.files) ? source.files : [];
/** The order of `LocalFiles.walk`. Another order would restart the service. */
export const byPath = (a: LocalFile, b: LocalFile) =>
  a.path.replaceAll("/", "\0") < b.path.replaceAll("/", "\0") ? -1 : 1;
const overlap = (a: string, b: string) => isWithin(a, b) || isWithin(b, a);
const causeOf = (error: unknown) => describeError(error).split("\n")[0] ?? "";

export const linksLoss = (links: readonly string[]) =>
  links.length === 0 ? undefined : `cannot hold these links: ${links.join(", ")}`;
export function unreadLoss(cause: string, stored: MountSource | undefined): string {
  const which = stored?.files === "tooLarge" ? "there" : "that was added or edited there since the last deploy";
  return `would lack any ignored file ${which}. The files cannot be read now: ${cause}`;
}

/** Returns those of the files, by absolute path, that are at or below `source`. */
function sourceOf(source: string, all: ReadonlyMap<string, Omit<LocalFile, "path">>): MountSource | undefined {
  const files = [...all].flatMap(([path, file]) =>
    isWithin(path, source) ? { ...file, path: posix.relative(source, path) } : [],
  );
  return files.length === 0 ? undefined : { kind: all.has(source) ? "file" : "directory", files: files.sort(byPath) };
}

export class DeployedFiles {
  readonly #input: DeployedInput;
  readonly #tree: TreeFiles;
  readonly #storedDirectory: string;

  constructor(input: DeployedInput) {
    const { files, origin, paths: [first = ""] = [] } = input.deployed;
    this.#input = input;
    this.#tree = new TreeFiles(toFileTree(files), origin);
    this.#storedDirectory = origin?.directory ?? posix.join(this.#tree.root, posix.dirname(first));
  }

  mountsOf = (source: string) => this.#input.mounts.filter((mount) => this.#sourceOf(mount) === source);

  /** Whether the release has not used this very path, although it may have used one above or below it. */
  isNew = (source: string) =>
    this.mountsOf(source).length === 0 && this.#input.deployed.origin?.mounts[this.#storedPath(source)] === undefined;

  async readStored(source: string): Promise<MountSource | undefined> {
    const path = this.#storedPath(source);
    if (!this.isNew(source)) return this.#readTree(path);
    const others = Object.keys(this.#input.deployed.origin?.mounts ?? {}).filter((one) => overlap(one, path));
    const all = new Map<string, LocalFile>();
    for (const one of [path, ...others])
      for (const file of filesOf(await this.#readTree(one))) all.set(posix.join(one, file.path), file);
    return sourceOf(path, all);
  }

  /** Returns the files of a directory that is mounted from the server, or why no service can read them. */
  async readOnServer(source: string): Promise<{ live?: readonly LiveFile[]; cause?: string }> {
    let failure = {};
    for (const mount of this.mountsOf(source).filter(({ backing }) => backing.type === "hostPath"))
      try {
        return { live: await this.#input.readLive(mount, false) };
      } catch (error) {
        failure = { cause: causeOf(error) };
      }
    return failure;
  }

  /** Whether another mount covers the file `path` of `source` in every service. */
  isHidden = (source: string, path: string) =>
    this.mountsOf(source).every((outer) =>
      this.#input.mounts.some(
        (inner) =>
          inner.service === outer.service &&
          inner.path.startsWith(`${outer.path}/`) &&
          isWithin(posix.join(outer.path, path), inner.path),
      ),
    );

  /**
   * Returns `stored` for a new mount, with the ignored files that the server has now. `loss` says what a copy of the
   * result would lack.
   */
  async readCurrent(source: string, stored: MountSource | undefined, isFile: boolean) {
    const { ignored, readLive, directory } = this.#input;
    const all = new Map<string, Omit<LocalFile, "path">>(
      filesOf(stored).map((file) => [posix.join(source, file.path), file]),
    );
    if (!(await ignored.hasRulesFor([source, ...all.keys()]))) return { current: stored };
    const links = new Set<string>();
    const mounts = new Map(this.#input.mounts.map((mount) => [this.#sourceOf(mount) ?? "", mount]));
    // An inner mount is read last, because it hides that part of the outer one.
    for (const [from, mount] of [...mounts].sort(([a], [b]) => a.length - b.length)) {
      if (from === "" || !overlap(from, source) || mount.backing.type !== "hostPath") continue;
      const isFileMount = (await this.#readTree(this.#storedPath(from)))?.kind === "file";
      // A writable directory is data, which is never copied.
      if (mount.isWritable && !isFileMount && !isFile) continue;
      let live: readonly LiveFile[];
      try {
        live = await readLive(mount, isFileMount);
      } catch (error) {
        return { current: stored, loss: unreadLoss(causeOf(error), stored) };
      }
      for (const path of [...all.keys()]) if (isWithin(path, from) && (await ignored.has(path))) all.delete(path);
      for (const { path: name, mode, bytes } of live) {
        const path = posix.join(from, name);
        if (!isWithin(path, source) || !(await ignored.has(path))) continue;
        if (bytes === undefined) links.add(posix.relative(directory, path));
        else all.set(path, { mode, bytes });
      }
    }
    return { current: sourceOf(source, all), loss: linksLoss([...links]) };
  }

  #sourceOf = ({ identity }: ServiceMount) =>
    identity?.type === "path" ? absolutePath(this.#input.directory, identity.source) : undefined;

  #storedPath(source: string): string {
    const path = posix.join(this.#storedDirectory, posix.relative(this.#input.directory, source));
    const { mounts = {} } = this.#input.deployed.origin ?? {};
    return mounts[path] === undefined && mounts[source] ? source : path;
  }

  #readTree = (path: string) =>
    this.#tree.read(path).catch((error: unknown) => {
      if (error instanceof DeployError) return undefined;
      throw error;
    });
}
