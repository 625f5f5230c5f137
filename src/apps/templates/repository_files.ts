/** Finds the templates in a commit. A template that breaks a rule gets a problem, and leaves the others usable. */

import { decodeFile } from "../../lib/user_files/decode.ts";
import { headerOf, plainText } from "../compose/project/header.ts";
import { toStoredFile } from "../model/settings/definition.ts";
import type { FetchedCommit, TreeEntry } from "../sources/git/git.ts";
import { SourceError } from "../sources/git/source_error.ts";
import type { StoredTemplate } from "./catalog.ts";
import { fromCoolifyDialect } from "./coolify_dialect.ts";
import { composePath } from "./protocol.ts";

export const limits = { templates: 1000, files: 50, templateBytes: 200_000, totalBytes: 6_000_000 } as const;

type Entries = readonly (readonly [path: string, entry: TreeEntry])[];
const sizeOf = (files: Entries) => files.reduce((sum, [, { size }]) => sum + size, 0);

/** Throws SourceError if the commit has no templates, or too many. */
export async function readTemplates({ entries, readBlobs }: FetchedCommit): Promise<StoredTemplate[]> {
  const found = [...filesByTemplate(entries)].map(([name, files]) => ({
    name,
    files,
    problem: problemOf(name, files),
  }));
  const readable = found.flatMap(({ files, problem }) => (problem === undefined ? files : []));
  if (found.length === 0)
    throw new SourceError(
      "NotFound",
      `the repository has no templates. Add templates/NAME/${composePath}, or Coolify's templates/compose/NAME.yaml`,
    );
  if (found.length > limits.templates || sizeOf(readable) > limits.totalBytes)
    throw new SourceError(
      "TooLarge",
      `the repository has more than ${limits.templates} templates or ${limits.totalBytes / 1e6} MB of them. Split it`,
    );
  const blobs = readable.length === 0 ? undefined : await readBlobs(readable.map(([, entry]) => entry));
  const ownLayoutNames = new Set(
    [...entries.keys()].map((path) => /^templates\/([^/]+)\/compose\.yaml$/.exec(path)?.[1]?.toLowerCase()),
  );
  return found.flatMap(({ name, files: wanted, problem }): StoredTemplate[] => {
    const broken = (why: string) => [{ name: plainText(name).slice(0, 60), files: [], problem: why }];
    if (problem !== undefined) return broken(problem);
    const files = wanted.map(([path, { id, isExecutable }]) =>
      toStoredFile(path, blobs?.get(id) ?? new Uint8Array(), isExecutable),
    );
    const stored = files.find(({ path }) => path === composePath)?.text;
    if (stored === undefined) return broken("its Compose file is not UTF-8 text");
    const text = decodeFile(Buffer.from(stored));
    if (headerOf(text).get("ignore") === "true") return [];
    if (!/^["']?(services|include)["']? ?:/m.test(text)) return broken("its Compose file has no services");
    const converted = ownLayoutNames.has(name) ? { text, problem } : fromCoolifyDialect(text);
    const composeFile = { path: composePath, text: converted.text };
    return [
      {
        name,
        files: files.map((file) => (file.path === composePath ? composeFile : file)),
        problem: converted.problem,
      },
    ];
  });
}

function filesByTemplate(entries: FetchedCommit["entries"]): Map<string, Entries> {
  const files = [...entries].flatMap(([fullPath, entry]) => {
    const [, directory = "", path = ""] = /^templates\/([^/]+)\/(.+)$/s.exec(fullPath) ?? [];
    if (entries.has(`templates/${directory}/${composePath}`)) return { name: directory, path, entry };
    const name = directory === "compose" ? /^([^/]+)\.ya?ml$/.exec(path)?.[1] : undefined;
    return name === undefined ? [] : { name, path: composePath, entry };
  });
  const groups = [...Map.groupBy(files, ({ name }) => name.toLowerCase())];
  return new Map(groups.map(([name, group]) => [name, group.map(({ path, entry }) => [path, entry] as const)]));
}

function problemOf(name: string, files: Entries): string | undefined {
  if (!/^[a-z0-9]([a-z0-9._-]{0,48}[a-z0-9])?$/.test(name))
    return "its name is not at most 50 letters, digits and inner hyphens";
  if (files.length > limits.files || sizeOf(files) > limits.templateBytes)
    return `it has more than ${limits.files} files or ${limits.templateBytes / 1000} kB`;
  if (files.filter(([path]) => path === composePath).length > 1) return "two templates have this name";
  if (files.some(([path]) => path.length > 200)) return "a file's path has more than 200 characters";
  const [link] = files.find(([, { type }]) => type !== "file") ?? [];
  return link && `${plainText(link)} is a symlink or a submodule. Commit a copy`;
}
