/** Writes files that were copied from a container to the local file system, following the same rules as `docker cp`. */
import { posix } from "node:path";
import type { LocalFiles } from "../../env/local_files.ts";
import { type CopiedEntry, contentOf } from "../commands/pods/cp.ts";
import { absolutePath, baseName, directoryOf } from "../path.ts";

export interface Download {
  readonly workingDirectory: string;
  /** The destination, as the user wrote it. */
  readonly destinationPath: string;
  /**
   * The name to give the copy if the destination is an existing directory. Empty if only the source's contents are
   * copied.
   */
  readonly name: string;
}

/**
 * Writes the archive entries to the destination. Symbolic links below the destination are replaced, never followed,
 * because a link from this archive or an earlier download can point anywhere.
 */
export async function unpackDownload(
  files: LocalFiles,
  entries: AsyncIterable<CopiedEntry>,
  download: Download,
): Promise<void> {
  let destination: Destination | undefined;
  for await (const entry of entries) {
    const { relativeParts, type, mode, target = "" } = entry;
    destination ??= await destinationOf(files, download, type === "directory" || relativeParts.length > 0);
    const parts = [...destination.parts, ...relativeParts];
    if (parts.length === 0 && type !== "directory")
      throw new Error(`cannot replace the directory ${download.destinationPath} with a file`);
    let path = destination.directory;
    for (const part of parts) {
      path = posix.join(path, part);
      await files.removeLink(path);
    }
    if (type !== "directory" && (await files.kindOf(path)) === "directory")
      throw new Error(`cannot replace the directory ${path} with a file`);
    await files.makeDirectory(type === "directory" ? path : directoryOf(path));
    const root = [destination.directory, ...destination.parts].join("/");
    if (type === "symlink") await files.link(path, target);
    else if (type === "file") await files.write(path, contentOf(files, entry, root), mode & 0o777);
  }
}

interface Destination {
  /** An existing directory. Symbolic links in this path are followed, because the user specified it. */
  readonly directory: string;
  /** The copy's name in `directory`, as a one-element array. Empty if only the source's contents are copied. */
  readonly parts: readonly string[];
}

async function destinationOf(
  files: LocalFiles,
  { workingDirectory, destinationPath, name }: Download,
  isSourceDirectory: boolean,
): Promise<Destination> {
  const path = absolutePath(workingDirectory, destinationPath);
  const kind = await files.kindOf(path);
  if (kind === "directory") return { directory: path, parts: name === "" ? [] : [name] };
  if (isSourceDirectory && kind === "file") throw new Error(`cannot copy a directory to the file ${destinationPath}`);
  const directory = !isSourceDirectory && /\/\.?$/.test(destinationPath) ? path : directoryOf(path);
  if ((await files.kindOf(directory)) !== "directory")
    throw new Error(`no such directory: ${directory}. Create it first`);
  return { directory, parts: [baseName(path)] };
}
