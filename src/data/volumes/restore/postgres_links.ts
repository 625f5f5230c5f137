/** Finds out on a node whether a PostgreSQL data directory depends on files in another place. */
import type { RestoreFiles } from "./files.ts";

/**
 * Whether a data directory in `directory` links to a tablespace or to its log. Searches two levels, because version 18
 * keeps its data in 18/docker.
 */
export async function hasPostgresLinks(
  files: Pick<RestoreFiles, "kindOf" | "list">,
  directory: string,
  levels = 2,
): Promise<boolean> {
  if ((await files.kindOf(directory)) !== "directory") return false;
  const names = await files.list(directory);
  if (names.includes("pg_tblspc")) {
    const tablespaces = await files.list(`${directory}/pg_tblspc`);
    return tablespaces.length > 0 || (await files.kindOf(`${directory}/pg_wal`)) === "symlink";
  }
  if (levels === 0) return false;
  for (const name of names) if (await hasPostgresLinks(files, `${directory}/${name}`, levels - 1)) return true;
  return false;
}
