/** Generates the CLI and configuration references from the help: `bun scripts/reference_docs.ts`. */

import { writeFileSync } from "node:fs";
import { join } from "node:path";
import type { Cli } from "../src/cli/cli.ts";
import type { CommandEntry } from "../src/cli/command_entry.ts";
import {
  commandPage,
  commandSections,
  globalFlagSection,
  globalFlagsNote,
  parentCommandPage,
} from "../src/cli/help/pages.ts";
import type { HelpPage, HelpSection } from "../src/cli/help/render.ts";
import {
  printerFlags,
  unsupportedKubectlCommands,
  unsupportedKubectlFlags,
  unsupportedKubectlGlobalFlags,
} from "../src/cli/kubectl_exceptions.ts";
import { wrapText } from "../src/cli/output/word_wrap.ts";
import { environmentVariableOf } from "../src/cluster/installation/service.ts";
import { joinPage } from "../src/server/config/join_command.ts";
import { flagUsage, type ServerCommand, type Setting, settingHelp } from "../src/server/config/settings.ts";
import { upCommand } from "../src/server/config/up_command.ts";
import { witnessCommand } from "../src/server/config/witness_config.ts";

export const cliPath = join(import.meta.dirname, "../docs/reference/cli.md");
export const kubectlPath = join(import.meta.dirname, "../docs/kubernetes/reference/commands.md");
export const configurationPath = join(import.meta.dirname, "../docs/reference/configuration.md");

export interface DocumentedCommand {
  /** "wherry backup now" */
  readonly path: string;
  readonly aliases: readonly string[];
  readonly page: HelpPage;
}

const generated = "<!-- Generated from the help texts by `bun scripts/reference_docs.ts`. Do not edit. -->";
const serverCommands = [upCommand, witnessCommand];
const manualEntry: CommandEntry = {
  name: "manual",
  summary: "",
  load: () => import("../src/cli/commands/admin/manual.ts"),
};

function unavailable(): never {
  throw new Error("a command must not use the CLI's environment until it runs");
}

export const idleCli: Cli = {
  get env() {
    return unavailable();
  },
  get kinds() {
    return unavailable();
  },
  flags: {},
  afterDash: undefined,
  session: unavailable,
  print: unavailable,
  warn: unavailable,
  runCommandLine: unavailable,
};

/** The given commands and all of their subcommands, depth first. */
export async function documented(entries: readonly CommandEntry[], parent = "wherry"): Promise<DocumentedCommand[]> {
  const commands: DocumentedCommand[] = [];
  for (const entry of entries) {
    const path = `${parent} ${entry.name}`;
    const command = (await entry.load?.())?.define(idleCli);
    const page = command === undefined ? parentCommandPage(path, entry) : commandPage(path, entry, command);
    commands.push({ path, aliases: entry.aliases ?? [], page }, ...(await documented(entry.subcommands ?? [], path)));
  }
  return commands;
}

/** Plain text as Markdown: flags, and words that Markdown would misread, become code. */
function markdown(text: string): string {
  return text.replace(/(?<=^|[\s(])(?:--?[A-Za-z]\S*?|[^\s(]*[<*_$~\\]\S*?)(?=[.,;:)]*(?:\s|$))/g, "`$&`");
}

const prose = (text: string) => wrapText(markdown(text).replaceAll("\n", " "), 120).join("\n");
const code = (text: string) => `\`${text}\``;
const fenced = (language: string, lines: readonly string[]) => `\`\`\`${language}\n${lines.join("\n")}\n\`\`\``;
const anchor = (path: string) => `#${path.replaceAll(" ", "-")}`;

function table(titles: readonly string[], rows: readonly (readonly string[])[]): string {
  const cell = (text: string) => text.replaceAll("|", "\\|").replaceAll("\n", "<br>");
  const line = (cells: readonly string[]) => `| ${cells.map(cell).join(" | ")} |`;
  return [line(titles), `|${"---|".repeat(titles.length)}`, ...rows.map(line)].join("\n");
}

function sectionTable({ title, items }: HelpSection, path: string): string {
  const name = (term: string) => (title === "Commands" ? `[${code(term)}](${anchor(`${path} ${term}`)})` : code(term));
  const rows = items.map(({ term, text }) => [name(term), markdown(text)]);
  return table([title.replace(/s$/, ""), "Description"], rows);
}

/** The command under which each flag was first printed, by the flag's name and text. */
type PrintedFlags = Map<string, string>;

/** A flag that an earlier command has with the same text is only named. */
function flagBlocks(section: HelpSection, path: string, printed: PrintedFlags): string[] {
  const groups = Map.groupBy(section.items, ({ term, text }) => {
    const key = `${term}\n${text}`;
    if (!printed.has(key)) printed.set(key, path);
    return printed.get(key) ?? path;
  });
  const items = groups.get(path);
  groups.delete(path);
  const repeated = [...groups].map(([first, flags]) => {
    const names = flags.map(({ term }) => code(/--[\w-]+/.exec(term)?.[0] ?? term));
    return `Flags as in [${code(first)}](${anchor(first)}):\n${wrapText(`${names.join(", ")}.`, 120).join("\n")}`;
  });
  return [...(items === undefined ? [] : [sectionTable({ ...section, items }, path)]), ...repeated];
}

function commandBlocks({ path, aliases, page }: DocumentedCommand, printed: PrintedFlags): string[] {
  const sectionBlocks = (section: HelpSection) =>
    section.title === "Flags" ? flagBlocks(section, path, printed) : [sectionTable(section, path)];
  return [
    `### ${path}`,
    prose(page.description),
    fenced("text", [page.usage]),
    ...(aliases.length === 0 ? [] : [`Aliases: ${aliases.map(code).join(", ")}`]),
    ...page.sections.filter(({ items }) => items.length > 0).flatMap(sectionBlocks),
    ...page.notes.filter((note) => note !== globalFlagsNote).map(prose),
    ...(page.examples.length === 0 ? [] : [fenced("sh", page.examples)]),
  ];
}

function serverBlocks({ name, description, usage }: ServerCommand): string[] {
  const link = `The flags are in the [configuration reference](configuration.md#wherry-${name}).`;
  return [`### wherry ${name}`, prose(description), fenced("text", [usage]), link];
}

async function entryBlocks(entry: CommandEntry, printed: PrintedFlags): Promise<string[]> {
  const serverCommand = serverCommands.find(({ name }) => name === entry.name);
  if (serverCommand !== undefined) return serverBlocks(serverCommand);
  if (entry.name === "join") return commandBlocks({ path: "wherry join", aliases: [], page: joinPage }, printed);
  const commands = await documented([entry.name === "manual" ? manualEntry : entry]);
  return commands.flatMap((command) => commandBlocks(command, printed));
}

function kubectlDifferences(): string {
  const flagList = (flags: string) =>
    flags
      .replace(printerFlags, "printer")
      .split(" ")
      .map((flag) => (flag === "printer" ? "printer flags" : flag.split(",").map(code).join("/")))
      .join(", ");
  const rows = Object.entries(unsupportedKubectlFlags).flatMap(([path, flags]) =>
    flags ? [[code(path), flagList(flags)]] : [],
  );
  return `## Differences from kubectl

Wherry lacks the following commands and flags of kubectl 1.35, and does not run kubectl plugins. If you use a listed
command or flag, \`wherry\` exits with code 2 and changes nothing. Use kubectl instead:

${fenced("sh", ["export KUBECONFIG=$(wherry kubeconfig --path)"])}

### Missing commands

${wrapText(unsupportedKubectlCommands.map(code).join(", "), 120).join("\n")}

### Missing global flags

${wrapText(flagList(unsupportedKubectlGlobalFlags), 120).join("\n")}

### Missing flags

The printer flags are ${printerFlags.split(" ").map(code).join(", ")}.
Instead of \`--template\`, write \`-o go-template=TEMPLATE\`. The output format \`-o kyaml\` is missing too.

${table(["Command", "Missing flags"], rows)}

### Lists of files

\`-f a.yaml,b.yaml\` reads both files. Unlike kubectl, Wherry does not split a value that starts with a URL or names an
existing file, and does not interpret quotes in it. Repeat \`-f\` instead.`;
}

const kubectlSections = commandSections.filter(({ title }) => title.startsWith("Kubernetes "));
const ownSections = commandSections.filter((section) => !kubectlSections.includes(section));

export async function kubectlReference(): Promise<string> {
  const blocks: string[] = [];
  const printed: PrintedFlags = new Map();
  const isOwn = ({ path, page }: DocumentedCommand) =>
    !(path.replace("wherry ", "") in unsupportedKubectlFlags || page.usage.endsWith("COMMAND [FLAGS]"));
  for (const { title, commands } of kubectlSections) {
    const all = await documented(commands);
    const rows = all.filter((one) => !isOwn(one)).map(({ path, page }) => [code(path), markdown(page.description)]);
    blocks.push(`## ${title}`, table(["Command", "Description"], rows));
    blocks.push(...all.filter(isOwn).flatMap((command) => commandBlocks(command, printed)));
  }
  return `# kubectl's commands

${generated}

\`wherry\` has these commands of kubectl, with its flags and output, and [some exceptions](#differences-from-kubectl).
\`wherry COMMAND --help\` lists their flags. Subcommands that kubectl lacks are described in full, and the other
commands are in the [CLI reference](../../reference/cli.md).

${blocks.join("\n\n")}

${kubectlDifferences()}
`;
}

export async function cliReference(): Promise<string> {
  const blocks: string[] = [];
  const printed: PrintedFlags = new Map();
  for (const { title, commands } of ownSections) {
    const items = commands.map(({ name, summary }) => ({ term: name, text: summary }));
    blocks.push(`## ${title}`, sectionTable({ title: "Commands", items }, "wherry"));
    for (const command of commands) blocks.push(...(await entryBlocks(command, printed)));
  }
  return `# CLI reference

${generated}

This page lists Wherry's own commands, and \`wherry COMMAND --help\` prints the same text. \`wherry\` also has
[kubectl's commands](../kubernetes/reference/commands.md).

${ownSections.map(({ title }) => `- [${title}](${anchor(title.toLowerCase())})`).join("\n")}

## Global flags

Every command except \`up\`, \`join\` and \`witness\` accepts these flags, unless it has its own flag of the same name.

${sectionTable(globalFlagSection, "wherry")}

## Exit codes

| Code | Meaning |
|---|---|
| 0 | Success |
| 1 | The command failed, or found a problem |
| 2 | Incorrect usage, such as an unknown flag |

A command that runs a process in a container, such as \`exec\`, exits with the code of that process.

${blocks.join("\n\n")}
`;
}

function settingRow(setting: Setting): string[] {
  const { name, default: value, defaultDescription = "none" } = setting;
  return [
    code(flagUsage(setting)),
    code(environmentVariableOf(name)),
    // A configuration file cannot include another one.
    name === "config" ? "none" : code(name),
    value === undefined ? markdown(defaultDescription) : code(value),
    markdown(settingHelp(setting)),
  ];
}

function settingBlocks({ name, description, groups, notes, example }: ServerCommand): string[] {
  const titles = ["Flag", "Environment variable", "Config key", "Default", "Description"];
  return [
    `## wherry ${name}`,
    prose(description),
    fenced("sh", [example]),
    ...notes.map(prose),
    ...groups.flatMap(({ title, settings }) => [
      ...(groups.length === 1 ? [] : [`### ${title}`]),
      table(titles, settings.map(settingRow)),
    ]),
  ];
}

export const exampleFile = `data-dir: /srv/wherry
https-listen-port: 7443
disable: [ingress, load-balancer]
seccomp-default: true`;

export function configurationReference(): string {
  return `# Configuration reference

${generated}

This page lists every setting of [\`wherry up\`](#wherry-up) and [\`wherry witness\`](#wherry-witness). The other commands
are in the [CLI reference](cli.md).

## Sources and precedence

Settings are read at startup. The first of these sources that has a setting wins:

1. A flag: \`--data-dir /srv/wherry\` or \`--data-dir=/srv/wherry\`.
2. An environment variable: \`WHERRY_DATA_DIR=/srv/wherry\`. An empty variable is ignored.
3. A key in the YAML file that \`--config\` or \`WHERRY_CONFIG\` names. No file is read by default.

${fenced("yaml", [exampleFile])}

An unknown flag, an unknown key or an invalid value stops the command with exit code 2.

## Value formats

- **Paths** must be absolute, except for \`--config\`. \`DATA-DIR\` in a default is the value of \`--data-dir\`.
- **Durations** (\`TIME\`) have a unit: \`90s\`, \`5m\`, \`1h30m\`.
- **Sizes** (\`SIZE\`) are Kubernetes quantities: \`256Mi\`, \`1Gi\`.
- **Lists** are comma-separated. In the file they can also be YAML lists, except for the \`eviction-*\` settings.
- **Repeated flags** add to the list if the flag is marked "repeatable". Otherwise the last one wins.

${serverCommands.flatMap(settingBlocks).join("\n\n")}
`;
}

if (import.meta.main) {
  writeFileSync(cliPath, await cliReference());
  writeFileSync(kubectlPath, await kubectlReference());
  writeFileSync(configurationPath, configurationReference());
}
