import type { LocalDirectories, LocalFile } from "../../compose/context.ts";
import type { ProjectFiles } from "../../compose/project.ts";
import { DeployError } from "../context.ts";
import type { FileTree, TreeFile } from "./input.ts";
import { textOf } from "./text.ts";

/** The converter works with absolute paths, so the tree appears under this directory. */
const parent = "/.deploy";
const root = `${parent}/files`;

/**
 * The same limits as in the CLI. Copied files are also stored in the last-applied annotation, which is limited to 256
 * KiB.
 */
const [maxCopiedBytes, maxCopiedFiles] = [150_000, 500];

/** Files that exist only so that Git keeps an empty data directory. */
const placeholder = /(^|\/)\.(gitkeep|keep|gitignore)$/;

export const absolute = (path: string) => `${root}/${path}`;

/** Replaces the converter's absolute paths in a message with those that the user knows. */
export const withRelativePaths = (text: string) =>
  text.replaceAll(`${root}/`, "").replaceAll(root, ".").replaceAll(parent, "..");

/** Gives the Compose converter a file tree in place of a disk. Any path outside the tree is rejected. */
export class TreeFiles implements ProjectFiles, LocalDirectories {
  /** The text files that were read, by relative path. */
  readonly texts = new Map<string, string>();
  /** The files and directories that were mounted. */
  readonly #mounted = new Set<string>();
  readonly missingTexts = new Set<string>();
  readonly missingMounts = new Set<string>();
  readonly #tree: FileTree;

  constructor(tree: FileTree) {
    this.#tree = tree;
  }

  async readText(path: string): Promise<string | undefined> {
    const name = relative(path);
    const file = this.#tree.get(name);
    if (file === undefined) return void this.missingTexts.add(name);
    // An environment file may have comments in another encoding, and its parser checks the values.
    const text = /\.(ya?ml|json)$/.test(name) ? textOf(name, file.bytes) : new TextDecoder().decode(file.bytes);
    this.texts.set(name, text);
    return text;
  }

  async read(path: string): ReturnType<LocalDirectories["read"]> {
    const name = relative(path);
    const file = this.#tree.get(name);
    this.#mounted.add(name);
    const prefix = name === "" ? "" : `${name}/`;
    const files =
      file === undefined
        ? [...this.#tree]
            .filter(([other]) => other.startsWith(prefix) && !placeholder.test(other))
            .sort(([a], [b]) => (a < b ? -1 : 1))
            .map(([other, entry]) => localFile(other.slice(prefix.length), other, entry))
        : [localFile("", name, file)];
    if (files.length === 0) return void this.missingMounts.add(name);
    const isLarge =
      files.length > maxCopiedFiles || files.reduce((sum, one) => sum + one.bytes.length, 0) > maxCopiedBytes;
    return { kind: file === undefined ? "directory" : "file", files: isLarge ? "large" : files };
  }

  isUsed(path: string): boolean {
    return this.texts.has(path) || [...this.#mounted].some((name) => name === "" || `${path}/`.startsWith(`${name}/`));
  }

  async node(): Promise<undefined> {
    return undefined;
  }
}

function relative(path: string): string {
  if (path === root || path.startsWith(`${root}/`)) return path.slice(root.length + 1);
  throw new DeployError(
    `${path} is outside the project's files. Use a relative path inside the project or a named volume. To mount a directory of a node, run wherry compose up on that node`,
  );
}

/**
 * Guesses the file's mode, because uploads and Git keep no read permissions. A file that looks private becomes readable
 * only by its owner, so the converter copies it into a Secret.
 */
function localFile(path: string, name: string, { bytes, isExecutable }: TreeFile): LocalFile {
  const isPrivate =
    /(^|\/)\.env(\.|$)|\.(env|key|p12|pfx)$|htpasswd/.test(name) ||
    Buffer.from(bytes.buffer, bytes.byteOffset, bytes.length).includes("PRIVATE KEY-----");
  return { path, bytes, mode: (isExecutable === true ? 0o755 : 0o644) & (isPrivate ? 0o700 : 0o777) };
}
