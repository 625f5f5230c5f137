/** The owner's book, "Running apps", which the executable contains. */
import type { Disk } from "../../env/disk.ts";
import { builtPages } from "./built_pages.ts";

/** Markdown by its path in docs/, without ".md", in the order in which a search prefers the pages. */
export type Pages = Readonly<Record<string, string>>;

export const bookDirectories = ["guides", "tutorials", "reference", "appendix"];

export async function readPages(disk: Pick<Disk, "list" | "readFile">): Promise<Pages> {
  if (builtPages !== undefined) return builtPages;
  const docs = `${import.meta.dirname}/../../../docs`;
  const pages: Record<string, string> = {};
  const paths: string[] = [];
  for (const directory of bookDirectories)
    paths.push(...(await disk.list(`${docs}/${directory}`)).toSorted().map((file) => `${directory}/${file}`));
  for (const path of [...paths.filter((one) => one.endsWith(".md")), "README.md", "SKILL.md"])
    pages[path.slice(0, -".md".length)] = new TextDecoder().decode(await disk.readFile(`${docs}/${path}`));
  return pages;
}
