import { posix } from "node:path";
import { decodeFile } from "../../../lib/user_files/decode.ts";
import type { ProjectFiles } from "../../compose/project/project.ts";
import type { LocalDirectories, LocalFile } from "../../compose/service/context.ts";
import { placeholderFilePattern } from "../../compose/volumes/binds.ts";
import { DeployError } from "../../model/api/context.ts";
import { decodeExactly } from "../../model/api/text.ts";
import type { FileTree, TreeFile } from "../../model/deploy_input.ts";
import type { HostOrigin } from "../../model/settings/definition.ts";

/** A virtual parent directory for the uploaded files, because the Compose converter works with absolute paths. */
const virtualParent = "/.deploy";
const virtualRoot = `${virtualParent}/files`;

/**
 * The limits on mounted files that are copied into a Secret. The CLI has the same limits. The size limit
 * is low because the files are stored a second time in the last-applied annotation, which may not exceed 256 KiB.
 */
const maxCopiedBytes = 150_000;
const maxCopiedFiles = 500;

export const toVirtualPath = (path: string) => `${virtualRoot}/${path}`;

/** Replaces the virtual absolute paths in a message with paths relative to the project. */
export const withRelativePaths = (text: string) =>
  text.replaceAll(`${virtualRoot}/`, "").replaceAll(virtualRoot, ".").replaceAll(virtualParent, "..");

/**
 * Serves an in-memory file tree to the Compose converter instead of a real disk. Any path outside the tree is rejected.
 */
export class TreeFiles implements ProjectFiles, LocalDirectories {
  /** The text files that were read, by relative path. */
  readonly texts = new Map<string, string>();
  /** The files and directories that were mounted. */
  readonly #mounted = new Set<string>();
  /** The relative paths that `readText` did not find. */
  readonly missingTextPaths = new Set<string>();
  /** The relative paths that were mounted but have no files in the tree. */
  readonly missingMounts = new Set<string>();
  readonly #tree: FileTree;

  readonly #origin: HostOrigin | undefined;
  /** The absolute path that the tree's paths are relative to. */
  readonly root: string;

  /** With `origin`, the tree stands for that host's files, at their original paths. */
  constructor(tree: FileTree, origin?: HostOrigin) {
    this.#tree = tree;
    this.#origin = origin;
    this.root = origin?.root ?? virtualRoot;
  }

  #relative(path: string): string {
    return this.#origin === undefined ? toRelativePath(path) : posix.relative(this.root, path);
  }

  async readText(path: string): Promise<string | undefined> {
    const name = this.#relative(path);
    const file = this.#tree.get(name);
    if (this.#origin?.texts[path] !== undefined) return this.#origin.texts[path];
    if (file === undefined) return void this.missingTextPaths.add(name);
    // Only YAML and JSON must be valid text. The other files are env files, whose comments may use another encoding.
    // The env file parser validates the values itself.
    const text = /\.(ya?ml|json)$/.test(name) ? decodeExactly(name, file.bytes) : decodeFile(file.bytes);
    this.texts.set(name, text);
    return text;
  }

  async read(path: string): ReturnType<LocalDirectories["read"]> {
    const name = this.#relative(path);
    const file = this.#tree.get(name);
    this.#mounted.add(name);
    const prefix = name === "" ? "" : `${name}/`;
    const known = this.#origin?.mounts[path];
    const kept = known?.keptAs && { keptAs: known.keptAs };
    if (known !== undefined && (known.files === "tooLarge" || !known.isEditable))
      return {
        kind: known.kind,
        files: known.files === "tooLarge" ? known.files : known.files.map(toLocalFile),
        ...kept,
      };
    const found =
      file === undefined
        ? [...this.#tree]
            .filter(([other]) => other.startsWith(prefix) && !placeholderFilePattern.test(other))
            .sort(([a], [b]) => (a < b ? -1 : 1))
            .map(([other, entry]) => localFile(other.slice(prefix.length), other, entry))
        : [localFile("", name, file)];
    if (known === undefined && this.#origin?.node !== undefined && found.length > 0)
      throw new DeployError(
        `${name} cannot be mounted from the saved files, because this app mounts paths of the server ${this.#origin.node}. Create ${path} there, and run wherry deploy in that directory`,
      );
    if (known === undefined && found.length === 0 && this.#origin !== undefined && !this.#origin.absent?.includes(path))
      throw new DeployError(
        `${name} cannot be mounted from the saved files, because no earlier deploy has read it. Run wherry deploy in the app's directory, or use a named volume`,
      );
    const files = Array.isArray(known?.files) ? this.#asOnHost(name, known.files, found) : found;
    if (files.length === 0) return void this.missingMounts.add(name);
    const isTooLarge =
      files.length > maxCopiedFiles || files.reduce((sum, one) => sum + one.bytes.length, 0) > maxCopiedBytes;
    return { kind: file === undefined ? "directory" : "file", files: isTooLarge ? "tooLarge" : files, ...kept };
  }

  /** Restores the order and the modes that the files had on the host, because a pod's template depends on both. */
  #asOnHost(name: string, known: readonly { path: string; mode: number }[], found: readonly LocalFile[]): LocalFile[] {
    const kept = known.flatMap(({ path, mode }) => {
      const bytes = this.#tree.get(posix.join(name, path))?.bytes;
      return bytes === undefined ? [] : { path, mode, bytes };
    });
    return [...kept, ...found.filter(({ path }) => !known.some((one) => one.path === path))];
  }

  get requestedPaths(): string[] {
    return [...this.texts.keys(), ...this.missingTextPaths, ...this.#mounted];
  }

  isUsed(path: string): boolean {
    return this.texts.has(path) || [...this.#mounted].some((name) => name === "" || `${path}/`.startsWith(`${name}/`));
  }

  /** Uploaded files are not on any node's disk. */
  async nodeName(): Promise<string | undefined> {
    return this.#origin?.node;
  }
}

const toLocalFile = ({ path, mode, base64 = "" }: { path: string; mode: number; base64?: string | undefined }) => ({
  path,
  mode,
  bytes: Buffer.from(base64, "base64"),
});

function toRelativePath(path: string): string {
  if (path === virtualRoot || path.startsWith(`${virtualRoot}/`)) return path.slice(virtualRoot.length + 1);
  throw new DeployError(
    `${path} is outside the project's files. Use a relative path inside the project or a named volume. To mount a directory of a server, run wherry compose up on that node`,
  );
}

/**
 * Builds a file entry with a guessed mode, because uploads and Git do not preserve read permissions. A file that looks
 * private is made readable only by its owner.
 */
function localFile(path: string, projectPath: string, { bytes, isExecutable }: TreeFile): LocalFile {
  const isPrivate =
    /(^|\/)\.env(\.|$)|\.(env|key|p12|pfx)$|htpasswd/.test(projectPath) ||
    Buffer.from(bytes.buffer, bytes.byteOffset, bytes.length).includes("PRIVATE KEY-----");
  return { path, bytes, mode: (isExecutable === true ? 0o755 : 0o644) & (isPrivate ? 0o700 : 0o777) };
}
