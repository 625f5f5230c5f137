/**
 * Rewrites what only Coolify accepts as the Compose file that it means. It runs when a repository is fetched, so the
 * owner reads the file that is deployed, and no deployed app changes. It parses no YAML (see DESIGN.md).
 */
import { isSystemPath } from "../compose/service/mounts.ts";

/** A bind mount of an absolute path, in either syntax. Only a line below `volumes` is one. */
const absoluteMount = /^([ \t]*(?:- ["']?|source: ["']?(?:\$\{\w+:-)?))(\/[\w./-]*)(?=:|\}|["']?$)/;
/** An app that names one of these means the server's own files, and not just a place for its data. */
const serverDirectory = /^\/(etc|var|usr|lib|boot|root|home|mnt|media|tmp)(\/|$)/;

export function fromCoolifyDialect(original: string): { readonly text: string; readonly problem?: string } {
  const serverPaths: string[] = [];
  const text = mapVolumeLines(withListsMerged(original), (line) =>
    line
      .replace(/\$\{COOLIFY_VOLUME_(\w+)\}(?=:)/, (_, name: string) => name.toLowerCase())
      // Coolify takes both spellings for one volume.
      .replace(/(?<=^[ \t]*- ["']?)[\w-]+(?=:\/)/, (name) => {
        const hyphenated = name.replaceAll("_", "-");
        return original.includes(`- ${hyphenated}:/`) ? hyphenated : name;
      })
      .replace(absoluteMount, (all, start: string, path: string) => {
        if (isSystemPath(path)) return all;
        if (!serverDirectory.test(path)) return `${start}.${path}`;
        if (!start.includes("$")) serverPaths.push(path);
        return all;
      }),
  )
    // Coolify takes the message for a default. Other text is left to the owner: it may be a hint or a known password.
    .replace(/(?<=\$\{(?!\w*PASS)\w{1,100}:?)\?(?=([\d.]+|true|false|\$\{SERVICE_\w+\})\})/gi, "-")
    // A domain variable that refers to itself declares the domain.
    .replace(/\bSERVICE_(URL|FQDN)_(\w+?)(?:_\d+)?(=|: )(["']?)\$\{(SERVICE_\1_\2(?:_\d+)?)\}\4$/gm, (...match) =>
      match[3] === "=" ? match[5] : `${match[5]}:`,
    );
  if (/\$\{?SERVICE_SUPABASE(ANON|SERVICE)_/.test(text))
    return { text, problem: "it needs signed API keys that only Coolify generates" };
  const [path] = serverPaths;
  return path === undefined ? { text } : { text, problem: `it mounts the server's ${path}, which no template may` };
}

const indentOf = (line: string) => line.search(/\S|$/);

/** Changes the entries of each `volumes` list, but not the `content` of a file. */
function mapVolumeLines(text: string, change: (line: string) => string): string {
  let listIndent: number | undefined;
  let entryIndent: number | undefined;
  const lines = text.split("\n").map((line) => {
    if (/^\s*(#|$)/.test(line)) return line;
    const indent = indentOf(line);
    if (listIndent !== undefined && (indent > listIndent || (indent === listIndent && line[indent] === "-"))) {
      entryIndent ??= indent;
      return indent <= entryIndent + 2 ? change(line) : line;
    }
    [listIndent, entryIndent] = [/^ +volumes:/.test(line) ? indent : undefined, undefined];
    return line;
  });
  return lines.join("\n");
}

/** Coolify's parser can merge a list with "<<". The list's entries replace that line, and later keys join them. */
function withListsMerged(text: string): string {
  // The limit keeps a file from multiplying its size.
  let remaining = 10;
  return text.replace(
    /^( +)<<: \*([\w-]+)\n((?:\1\w+: .*\n)*)/gm,
    (all, indent: string, anchor: string, keys: string) => {
      const list = remaining-- > 0 && new RegExp(`&${anchor}\\n((?: +[-#] .*\\n)+)`).exec(text)?.[1];
      return list ? list.replace(/^ +/gm, indent) + keys.replace(/^ +(\w+): (["']?)/gm, `${indent}- $2$1=`) : all;
    },
  );
}
