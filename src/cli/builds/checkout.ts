/** Reads a project's files so that the checkouts of all systems give the same release. See ../laptop/DESIGN.md. */
import { posix } from "node:path";
import type { ContextEntry } from "../../apps/builds/context/pack.ts";
import type { LocalEntry } from "../../env/local_files.ts";
import { describeError } from "../../env/log.ts";
import type { Cli } from "../cli.ts";
import { showProgress } from "../images/progress.ts";
import { printable } from "../output/table.ts";
import { absolutePath } from "../path.ts";
import { readUserText } from "../read_file.ts";
import { listTracked } from "./tracked_files.ts";

interface Tracked {
  /** Git's mode, such as "100755". Empty for a directory. */
  readonly mode: string;
  /** Whether Git has changed LF to CRLF, which it would not do on Linux. Known only on Windows. */
  readonly isConverted?: boolean;
}

interface Repository {
  readonly top: string;
  isFromUmask?: Promise<boolean>;
  /** By absolute path. It is read when it is first needed. */
  index?: Promise<ReadonlyMap<string, Tracked>>;
}

const groupUmask = 0o002;
const linkMode = "120000";
const fileManagersFiles = /(^|\/)(\.DS_Store|\._[^/]*|Thumbs\.db|desktop\.ini)$/;
const lineEndingAdvice = 'Add the line "* text=auto eol=lf" to .gitattributes, commit it, and clone again';
const maxNotes = 8;

class Checkout {
  readonly #cli: Cli;
  readonly #isWindows: boolean;
  readonly #isLinux: boolean;
  readonly #repositories = new Map<string, Promise<Repository | undefined>>();
  readonly #noted = new Set<string>();

  constructor(cli: Cli) {
    this.#cli = cli;
    this.#isWindows = cli.env.platform === "win32";
    this.#isLinux = (cli.env.platform ?? "linux") === "linux";
  }

  /** Like `LocalFiles.walk`. Reading an entry prints the notes on it. */
  async *walk(root: string, shouldEnter?: (directory: string) => boolean): AsyncGenerator<ContextEntry> {
    for await (const entry of this.#cli.env.files.walk(root, shouldEnter)) {
      const path = posix.resolve(root, entry.path);
      if (!this.#isLinux && fileManagersFiles.test(entry.path) && !(await this.#tracked(path))) continue;
      if (entry.type === "symlink") yield { ...entry, mode: 0o777 };
      else if (await this.#isLinkAsFile(path, entry))
        yield { ...entry, type: "symlink", mode: 0o777, size: 0, target: await this.#targetOf(path) };
      else {
        const mode = await this.#modeOf(path, entry);
        yield {
          ...entry,
          mode,
          read: () => this.#readWithNotes(path, entry),
        };
      }
    }
  }

  /** Returns the path that a link leads to, if Git has checked it out as a file. Windows follows real links itself. */
  async follow(path: string, remainingLinks = 40): Promise<string> {
    const { files } = this.#cli.env;
    if (!this.#isWindows || remainingLinks === 0 || (await files.kindOf(path)) !== "file") return path;
    for await (const entry of files.walk(path))
      if (await this.#isLinkAsFile(path, entry))
        return this.follow(absolutePath(posix.dirname(path), await this.#targetOf(path)), remainingLinks - 1);
    return path;
  }

  async #isLinkAsFile(path: string, { type }: LocalEntry): Promise<boolean> {
    return this.#isWindows && type === "file" && (await this.#tracked(path))?.mode === linkMode;
  }

  async #targetOf(path: string): Promise<string> {
    return await readUserText(this.#cli.env.disk, path);
  }

  async #modeOf(path: string, { type, mode }: LocalEntry): Promise<number> {
    if (this.#isWindows) {
      const inGit = type === "file" && (await this.#tracked(path))?.mode;
      return inGit ? (inGit === "100755" ? 0o755 : 0o644) : mode;
    }
    // The server's executable has always deployed the modes on disk, and an app may write through its group.
    if (!this.#cli.env.isClient || this.#cli.env.umask !== groupUmask || (mode & 0o020) === 0) return mode;
    const repository = await this.#repositoryOf(type === "directory" ? path : posix.dirname(path));
    if (repository === undefined || !(path === repository.top || (await this.#tracked(path)))) return mode;
    repository.isFromUmask ??= this.#hasOnlyModesOfUmask(repository.top).catch(() => false);
    return (await repository.isFromUmask) ? mode & ~0o020 : mode;
  }

  /** One other mode shows that someone has used chmod, and then a 775 may be meant too. */
  async #hasOnlyModesOfUmask(top: string): Promise<boolean> {
    const index = await this.#indexOf(top);
    const inGit = (path: string) => index?.get(this.#keyOf(posix.join(top, path)))?.mode;
    for await (const { type, path, mode } of this.#cli.env.files.walk(`${top}/`, (one) => !one || inGit(one) === "")) {
      if (type === "symlink" || (path !== "" && inGit(path) === undefined)) continue;
      if (mode !== ((inGit(path) === "100644" ? 0o666 : 0o777) & ~groupUmask)) return false;
    }
    return Boolean(index?.size);
  }

  async *#readWithNotes(path: string, entry: LocalEntry): AsyncGenerator<Uint8Array> {
    let isFirst = true;
    for await (const chunk of entry.read()) {
      if (isFirst && /^#![^[\n][^\n]*\r\n/.test(Buffer.from(chunk.subarray(0, 256)).toString("latin1")))
        await this.#note(path, `${path} cannot start on Linux, because its #! line ends in CRLF. Save it with LF`);
      if (isFirst && this.#isWindows && (await this.#tracked(path))?.isConverted)
        await this.#note(
          "converted",
          `Git has changed the line endings of files such as ${path} to CRLF, so a deploy from another system would restart the app. ${lineEndingAdvice}`,
        );
      isFirst = false;
      yield chunk;
    }
  }

  async #note(key: string, text: string): Promise<void> {
    if (this.#noted.has(key) || this.#noted.size >= maxNotes) return;
    this.#noted.add(key);
    await showProgress(this.#cli, "");
    await this.#cli.warn(printable(`note: ${text}`));
  }

  async #tracked(path: string): Promise<Tracked | undefined> {
    return (await this.#indexOf(posix.dirname(path)))?.get(this.#keyOf(path));
  }

  async #indexOf(directory: string): Promise<ReadonlyMap<string, Tracked> | undefined> {
    const repository = await this.#repositoryOf(directory);
    if (repository === undefined) return undefined;
    repository.index ??= this.#readIndex(repository.top);
    return repository.index;
  }

  /** The user may type a path in another case than Git has. */
  #keyOf(path: string): string {
    return this.#isLinux ? path : path.toLowerCase();
  }

  /** Returns the nearest repository, which may be a submodule. */
  #repositoryOf(directory: string): Promise<Repository | undefined> {
    const find = async () => {
      if (await this.#cli.env.files.kindOf(posix.join(directory, ".git")).catch(() => undefined))
        return { top: directory };
      return directory === "/" ? undefined : this.#repositoryOf(posix.dirname(directory));
    };
    const found = this.#repositories.get(directory) ?? find();
    this.#repositories.set(directory, found);
    return found;
  }

  async #readIndex(top: string): Promise<ReadonlyMap<string, Tracked>> {
    const index = new Map<string, Tracked>();
    try {
      for (const line of await listTracked(this.#cli, top, "--stage", ...(this.#isWindows ? ["--eol"] : []))) {
        const [, mode, endings = "", file = ""] = /^(\d+) \w+ \d\t(i\/.*? attr\/[^\t]*\t)?(.+)$/s.exec(line) ?? [];
        if (mode === undefined) continue;
        const isConverted = /^i\/lf +w\/crlf /.test(endings) && !endings.includes("eol=crlf");
        index.set(this.#keyOf(posix.join(top, file)), { mode, isConverted });
        for (const { index: end } of file.matchAll(/\//g))
          index.set(this.#keyOf(posix.join(top, file.slice(0, end))), { mode: "" });
      }
    } catch (error) {
      const cause = describeError(error).split("\n")[0];
      await this.#note("git", `modes and links may differ from those in Git, because Git did not answer (${cause})`);
    }
    return index;
  }
}

/** A command asks Git once, and prints each note once. Every copy of one command's `cli` has the same `warn`. */
const checkouts = new WeakMap<Cli["warn"], Checkout>();

export function checkoutOf(cli: Cli): Checkout {
  const checkout = checkouts.get(cli.warn) ?? new Checkout(cli);
  checkouts.set(cli.warn, checkout);
  return checkout;
}
