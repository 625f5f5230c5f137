/** Generates llms.txt (https://llmstxt.org) from the manual's table of contents: `bun scripts/llms_docs.ts`. */
import { readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { sectionsOf } from "../src/cli/manual/topics.ts";

export const llmsPath = join(import.meta.dirname, "../llms.txt");

/** A row names a page, says what it contains, and may link to its references. */
function entriesOf(row: string): string[] {
  const [, page, contents, references = ""] = row.split("|").map((cell) => cell.trim());
  if (!page?.startsWith("[")) return [];
  const title = page.slice(1, page.indexOf("]"));
  const pages = references.match(/\[[^\]]+\]\([^)#]+\)/g) ?? [];
  return [`- ${page}: ${contents}`, ...pages.map((link) => `- ${link}: Reference for "${title}"`)];
}

export function llmsText(): string {
  const contents = readFileSync(join(import.meta.dirname, "../docs/README.md"), "utf8");
  const lists = sectionsOf(contents.replaceAll("](", "](docs/").replaceAll("docs/../", ""))
    .filter(({ level }) => level === 2)
    .map(({ heading, lines }) => [`## ${heading}`, "", ...lines.flatMap(entriesOf)].join("\n"));
  return `# Wherry

> Wherry runs sites on one to three small servers, with HTTPS, databases, backups and failover. It is one executable on
> top of Docker, and it is also Kubernetes.

A coding agent should begin with [the skill](docs/SKILL.md). The client contains these pages, in the version that it
describes: \`wherry manual --search WORDS\` finds a section, and \`wherry manual TOPIC\` prints it.

${lists.join("\n\n")}

## Optional

- [Wherry as Kubernetes](docs/kubernetes/README.md): kubectl, Helm and manifests
`;
}

if (import.meta.main) writeFileSync(llmsPath, llmsText());
