import type { ProjectFiles } from "../../apps/compose/project/project.ts";
import type { LocalDirectories, LocalFile } from "../../apps/compose/service/context.ts";
import { DiskError } from "../../env/disk.ts";
import { fieldOf } from "../../lib/record.ts";
import { decodeFile } from "../../lib/user_files/decode.ts";
import { checkoutOf } from "../builds/checkout.ts";
import type { Cli } from "../cli.ts";
import { localNodeName } from "../client/local_node_name.ts";
import { decodeUserFile } from "../read_file.ts";

export function projectFiles(cli: Cli): ProjectFiles {
  const { env, replacedFiles } = cli;
  return {
    readText: async (path) => {
      const replaced = replacedFiles?.get(path);
      if (replacedFiles?.has(path)) return replaced && decodeFile(replaced);
      try {
        return decodeUserFile(path, await env.disk.readFile(await checkoutOf(cli).follow(path)));
      } catch (error) {
        if (error instanceof DiskError && (error.code === "ENOENT" || error.code === "EISDIR")) return undefined;
        throw error;
      }
    },
  };
}

/**
 * The maximum total size of a local directory whose files are embedded in a Kubernetes object. The limit is low because
 * the last-applied annotation holds a second copy of the files, and annotations are limited to 256 KiB.
 */
const maxBytes = 150_000;
const maxFiles = 500;

/** Reads the files at or below `path`, except `skipped`. The `others` are added, and count towards the limits. */
export async function readLocalFiles(
  cli: Cli,
  path: string,
  skipped: ReadonlySet<string> = new Set(),
  others: readonly LocalFile[] = [],
): Promise<LocalFile[] | "tooLarge"> {
  const found = [...others];
  let size = others.reduce((sum, { bytes }) => sum + bytes.length, 0);
  for await (const entry of checkoutOf(cli).walk(path)) {
    if (entry.type !== "file" || skipped.has(entry.path)) continue;
    size += entry.size;
    if (size > maxBytes || found.length >= maxFiles) return "tooLarge";
    const chunks: Uint8Array[] = [];
    for await (const chunk of entry.read()) chunks.push(chunk);
    found.push({ path: entry.path, mode: entry.mode, bytes: Buffer.concat(chunks) });
  }
  return found;
}

export function localDirectories(cli: Cli): LocalDirectories {
  if (cli.mountSources !== undefined) return cli.mountSources;
  const { files } = cli.env;
  let nodeName: Promise<string | undefined> | undefined;
  const findNodeName = () => {
    nodeName ??= localNodeName(cli);
    return nodeName;
  };
  return {
    nodeName: findNodeName,
    read: async (path) => {
      const bytes = cli.replacedFiles?.get(path);
      if (bytes !== undefined) return { kind: "file", files: [{ path: "", mode: 0o644, bytes }] };
      const kind = await files.kindOf(await checkoutOf(cli).follow(path));
      if (kind === undefined) return undefined;
      try {
        return { kind, files: await readLocalFiles(cli, path) };
      } catch (error) {
        // A database's directory is often readable only by the container's user. On a node, it need not be copied.
        if (fieldOf(error, "code") !== "EACCES" || (await findNodeName()) === undefined) throw error;
        return { kind, files: "tooLarge" };
      }
    },
  };
}
