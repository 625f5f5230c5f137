/** Collects the names, copyright notices and licences of the third-party code in the executable. */
import { existsSync, readdirSync, readFileSync } from "node:fs";
import { join } from "node:path";

interface Manifest {
  readonly name: string;
  readonly version: string;
  readonly license?: string;
  readonly author?: string | { readonly name: string };
}

const rule = "=".repeat(80);
const licenceFile = /^(licen[cs]e|copying|notice|unlicense)/i;
const titled = (title: string, text: string) =>
  `${rule}\n${title}\n${rule}\n\n${text.replaceAll("\r\n", "\n").trim()}\n`;

/** The licence files of a package. If it has none, the licence and the author from its package.json. */
function noticeOf(directory: string): string {
  const manifest: Manifest = JSON.parse(readFileSync(join(directory, "package.json"), "utf8"));
  const files = readdirSync(directory)
    .filter((name) => licenceFile.test(name))
    .sort();
  const { author, license = "unknown" } = manifest;
  const by = typeof author === "string" ? author : author?.name;
  const texts = files.map((name) => readFileSync(join(directory, name), "utf8").trim());
  if (texts.length === 0) texts.push(`Licence: ${license}${by === undefined ? "" : `\nAuthor: ${by}`}`);
  return titled(`${manifest.name} ${manifest.version} (${license})`, texts.join("\n\n"));
}

/** Files generated from third-party sources. Each has a `notice` field that names its source. */
const published = [
  "src/api/http/openapi/descriptions.json",
  "src/api/http/openapi/values.json",
  "src/kinds/gateway/definitions.json",
];

function publishedNotice(root: string, path: string): string {
  const { notice }: { readonly notice: string } = JSON.parse(readFileSync(join(root, path), "utf8"));
  return notice;
}

/** `packages` are directories relative to `root`, such as "node_modules/zod". Throws if Bun's notices are missing. */
export function collectNotices(root: string, packages: readonly string[]): string {
  const runtime = join(root, "node_modules/bun-types/docs/project/license.mdx");
  if (!existsSync(runtime)) throw new Error(`Cannot find ${runtime}: run npm ci first`);
  const withoutFrontMatter = readFileSync(runtime, "utf8").replace(/^---\n.*?\n---\n/s, "");
  return [
    titled("Wherry (Apache-2.0)", readFileSync(join(root, "LICENSE"), "utf8")),
    titled("Bun, with JavaScriptCore and the libraries in it", withoutFrontMatter),
    titled(
      "GNU Library General Public License, version 2",
      readFileSync(join(root, "packaging/licenses/LGPL-2.txt"), "utf8"),
    ),
    titled(
      "Text from the Kubernetes project (Apache-2.0)",
      published.map((path) => publishedNotice(root, path)).join("\n\n"),
    ),
    titled(
      "Libraries that are bundled in @modelcontextprotocol/server",
      readFileSync(join(root, "packaging/licenses/mcp-sdk-bundled.txt"), "utf8"),
    ),
    ...packages.map((path) => noticeOf(join(root, path))),
  ].join("\n");
}
