import type { LocalDirectories, LocalFile } from "../../compose/context.ts";
import type { ProjectFiles } from "../../compose/project.ts";
import { placeholderFilePattern } from "../../compose/volumes/binds.ts";
import { DeployError } from "../context.ts";
import type { FileTree, TreeFile } from "./input.ts";
import { decodeUtf8 } from "./text.ts";

/** A virtual parent directory for the uploaded files, because the Compose converter works with absolute paths. */
const virtualParent = "/.deploy";
const virtualRoot = `${virtualParent}/files`;

/**
 * The limits on mounted files that are copied into a Secret. The CLI has the same limits. The size limit
 * is low because the files are stored a second time in the last-applied annotation, which may not exceed 256 KiB.
 */
const [maxCopiedBytes, maxCopiedFiles] = [150_000, 500];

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

  constructor(tree: FileTree) {
    this.#tree = tree;
  }

  async readText(path: string): Promise<string | undefined> {
    const name = toRelativePath(path);
    const file = this.#tree.get(name);
    if (file === undefined) return void this.missingTextPaths.add(name);
    // Only YAML and JSON must be valid UTF-8. The other files are env files, whose comments may use another encoding.
    // The env file parser validates the values itself.
    const text = /\.(ya?ml|json)$/.test(name) ? decodeUtf8(name, file.bytes) : new TextDecoder().decode(file.bytes);
    this.texts.set(name, text);
    return text;
  }

  async read(path: string): ReturnType<LocalDirectories["read"]> {
    const name = toRelativePath(path);
    const file = this.#tree.get(name);
    this.#mounted.add(name);
    const prefix = name === "" ? "" : `${name}/`;
    const files =
      file === undefined
        ? [...this.#tree]
            .filter(([other]) => other.startsWith(prefix) && !placeholderFilePattern.test(other))
            .sort(([a], [b]) => (a < b ? -1 : 1))
            .map(([other, entry]) => localFile(other.slice(prefix.length), other, entry))
        : [localFile("", name, file)];
    if (files.length === 0) return void this.missingMounts.add(name);
    const isTooLarge =
      files.length > maxCopiedFiles || files.reduce((sum, one) => sum + one.bytes.length, 0) > maxCopiedBytes;
    return { kind: file === undefined ? "directory" : "file", files: isTooLarge ? "tooLarge" : files };
  }

  get requestedPaths(): string[] {
    return [...this.texts.keys(), ...this.missingTextPaths, ...this.#mounted];
  }

  isUsed(path: string): boolean {
    return this.texts.has(path) || [...this.#mounted].some((name) => name === "" || `${path}/`.startsWith(`${name}/`));
  }

  /** Returns no node, because uploaded files are not on any node's disk. */
  async nodeName(): Promise<undefined> {
    return undefined;
  }
}

function toRelativePath(path: string): string {
  if (path === virtualRoot || path.startsWith(`${virtualRoot}/`)) return path.slice(virtualRoot.length + 1);
  throw new DeployError(
    `${path} is outside the project's files. Use a relative path inside the project or a named volume. To mount a directory of a node, run wherry compose up on that node`,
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
