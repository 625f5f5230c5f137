import { copyFile, link, mkdir, rm } from "node:fs/promises";
import { dirname, join } from "node:path";
import type { Log } from "../../../../env/log.ts";
import { realDisk } from "../../../../env/real/fs/disk.ts";
import { RecordDirectory, SetRecord } from "../records.ts";
import { isData } from "../saved_sets.ts";

/**
 * Writes the data of a stopped node's saved files as ordinary files, one directory for each container, so that it can
 * be read without Wherry. Returns their number. It can be repeated.
 */
export async function exportSavedData(directory: string, target: string, log: Log): Promise<number> {
  let count = 0;
  for await (const { origin, files } of new RecordDirectory(realDisk, `${directory}/sets`, SetRecord).load(log))
    for (const { path, digest = "", kind } of files.filter(isData)) {
      const from = join(directory, "objects", digest);
      const to = join(target, origin.namespace, `${origin.app}-${origin.service}-${origin.id.slice(0, 12)}`, path);
      await mkdir(dirname(to), { recursive: true, mode: 0o700 });
      await rm(to, { force: true });
      // A link needs no space, but opening a database can change it, and so every identical copy.
      await (kind === "database" ? copyFile(from, to) : link(from, to).catch(() => copyFile(from, to)));
      count++;
    }
  return count;
}
