/** Builds the help pages of `wherry` and of the commands in the command table. */
import type { Argument, CommandUnknownOpts, Option } from "@commander-js/extra-typings";
import type { CommandEntry } from "../command_entry.ts";
import { commandTable } from "../command_table/all.ts";
import { globalOptions } from "../global_flags.ts";
import { type HelpItem, type HelpPage, type HelpSection, withDefault } from "./render.ts";

/**
 * Commands that are listed in the help but are not in the command table: `up`, `join` and `witness` run a server, and
 * `manual` is itself generated from the table.
 */
export const commandsOutsideTable = [
  { name: "up", summary: "Run a node in the foreground" },
  { name: "join", summary: "Add this host to a cluster, and start its service" },
  { name: "witness", summary: "Run a witness, the third vote of a two-server cluster" },
  { name: "manual", summary: "Read or search the manual" },
];

const sectionCommandNames = {
  Apps: "deploy apps logs env exec run db files restart stop start releases rollback remove compose template source console",
  Data: "backup restore volume fork undelete",
  Health: "status why doctor alerts",
  "People and jobs": "invite login logout access mcp",
  Servers: "setup up join witness relay token member upgrade encryption uninstall",
  Images: "build push images",
  "This client": "connect kubeconfig completion version manual licenses",
  "Kubernetes objects": "get describe create apply diff replace delete edit patch label annotate wait explain events",
  "Kubernetes workloads": "expose scale autoscale set rollout cp debug attach port-forward",
  "Kubernetes nodes": "top cordon uncordon drain taint",
  "Kubernetes access": "config auth certificate cluster-info proxy api-resources api-versions",
};

const allCommands: readonly CommandEntry[] = [...commandsOutsideTable, ...commandTable];

/** The commands in the order of `wherry --help`, the man page and the CLI reference. */
export const commandSections = Object.entries(sectionCommandNames).map(([title, names]) => ({
  title,
  commands: names.split(" ").flatMap((name) => allCommands.filter((command) => command.name === name)),
}));

export const globalFlagSection: HelpSection = { title: "Global flags", items: globalOptions.map(flagItem) };

export const globalFlagsNote = 'Run "wherry --help" for global flags such as --namespace and --kubeconfig.';

export function rootPage(): HelpPage {
  const sections = commandSections.map(({ title, commands }) => ({ title, items: commandItems(commands) }));
  return {
    usage: "wherry COMMAND [FLAGS]",
    description:
      'Wherry runs your sites on one to three small servers, with HTTPS, databases and backups. To begin, run "wherry deploy --host DOMAIN" beside a Dockerfile or a Compose file.',
    sections: [...sections, globalFlagSection],
    notes: [
      'Wherry is also Kubernetes. Commands that kubectl also has use its output and most of its flags.\nRun "wherry COMMAND --help" for the flags of a command.\nRun "wherry manual --list" for the manual, and "wherry manual skill" if you are a coding agent.',
    ],
    examples: [],
  };
}

/** The page of a command that only has subcommands, such as `wherry rollout`. */
export function parentCommandPage(path: string, entry: CommandEntry): HelpPage {
  return {
    usage: `${path} COMMAND [FLAGS]`,
    description: withPeriod(entry.summary),
    sections: [{ title: "Commands", items: commandItems(entry.subcommands ?? []) }],
    notes: [],
    examples: entry.example === undefined ? [] : [entry.example],
  };
}

/** Builds the help page of a command. Do not run `command` afterwards, because this function redirects its output. */
export function commandPage(path: string, entry: CommandEntry, command: CommandUnknownOpts): HelpPage {
  const flags = command.options.filter((option) => !option.hidden && !globalOptions.includes(option));
  const describedArguments = command.registeredArguments.filter(({ description }) => description !== "");
  const usage = [path, "[FLAGS]", ...command.registeredArguments.map(argumentTerm)].join(" ");
  const [notes = "", examples = ""] = extraHelpText(command).split(/^Examples?:$/m);
  const splitTrimmed = (text: string, separator: string) => text.split(separator).flatMap((part) => part.trim() || []);
  return {
    usage,
    description: withPeriod(command.description()),
    sections: [
      { title: "Commands", items: commandItems(entry.subcommands ?? []) },
      {
        title: "Arguments",
        items: describedArguments.map((argument) => ({ term: argumentTerm(argument), text: argument.description })),
      },
      { title: "Flags", items: flags.map(flagItem) },
    ],
    notes: [...splitTrimmed(notes, "\n\n"), globalFlagsNote],
    examples: splitTrimmed(examples, "\n"),
  };
}

/**
 * Returns the text that the command passed to addHelpText. Commander has no getter for it, so this captures the printed
 * help.
 */
function extraHelpText(command: CommandUnknownOpts): string {
  const printed: string[] = [];
  command.configureHelp({ formatHelp: () => "" });
  command.configureOutput({ writeOut: (text) => printed.push(text) });
  command.outputHelp();
  return printed.join("");
}

function withPeriod(text: string): string {
  return text === "" || text.endsWith(".") ? text : `${text}.`;
}

function commandItems(commands: readonly Pick<CommandEntry, "name" | "summary">[]): HelpItem[] {
  return commands.map(({ name, summary }) => ({ term: name, text: summary }));
}

function argumentTerm(argument: Argument): string {
  const name = `${argument.name().toUpperCase()}${argument.variadic ? "..." : ""}`;
  return argument.required ? name : `[${name}]`;
}

/** Builds the help item for a flag. An optional value is shown as `--dry-run[=MODE]`, because it must follow "=". */
function flagItem({ flags, description, argChoices, defaultValue, defaultValueDescription }: Option): HelpItem {
  const term = flags
    .replace(/ \[(.+)\]$/, (_, name: string) => `[=${name.toUpperCase()}]`)
    .replace(/<(.+)>$/, (_, name: string) => name.toUpperCase());
  const words = new Set(description.split(/[^\w-]+/));
  const choicesText = argChoices?.some((choice) => !words.has(choice)) ? ` (one of: ${argChoices.join(", ")})` : "";
  const value = typeof defaultValue === "string" || typeof defaultValue === "number" ? String(defaultValue) : undefined;
  const defaultText = description.includes("(default: ") ? undefined : (defaultValueDescription ?? value);
  return { term, text: withDefault(description + choicesText, defaultText) };
}
