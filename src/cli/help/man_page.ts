import type { CommandEntry } from "../command_entry.ts";
import { commandSections, globalFlagSection } from "./pages.ts";

/**
 * Generates the wherry(1) manual page, in man(7) macros. It omits each command's flags, which are listed by the
 * command's --help.
 */
export function manualPage(version: string): string {
  const commands = commandSections.flatMap((section) => [
    `.SS ${escapeRoff(section.title)}`,
    ...section.commands.flatMap((entry) => commandRoffLines(entry, entry.name)),
  ]);
  return `${[
    `.TH WHERRY 1 "" "wherry ${version}" "Wherry"`,
    ".SH NAME",
    "wherry \\- run your sites on one to three small servers",
    ".SH SYNOPSIS",
    ".B wherry",
    ".I COMMAND",
    "[\\fIFLAGS\\fR]",
    ".SH DESCRIPTION",
    "Wherry runs your sites on one to three small servers with Docker, and gives them HTTPS, databases and backups.",
    "A server's executable has every command. The client, for laptops, lacks those that run a node. Wherry is also Kubernetes.",
    "Commands that kubectl also has use its flags and output.",
    ".SH COMMANDS",
    "For the flags and examples of a command, run it with",
    ".BR \\-\\-help .",
    ...commands,
    ".SH GLOBAL FLAGS",
    ...globalFlagSection.items.flatMap((flag) => taggedParagraph(flag.term, flag.text)),
    ".SH FILES",
    ...taggedParagraph(
      "/var/lib/wherry",
      "The node's data directory: cluster objects, keys, certificates and the kubeconfig",
    ),
    ...taggedParagraph("/etc/systemd/system/wherry.service", "The systemd unit that starts Wherry at boot"),
    ".SH ENVIRONMENT",
    ...taggedParagraph(
      "KUBECONFIG",
      "The kubeconfig to use (default: that of the node on this host, then ~/.kube/config)",
    ),
    ...taggedParagraph("WHERRY_DATA_DIR, WHERRY_...", "One variable for each flag of wherry up and wherry witness"),
    ".SH EXIT STATUS",
    ...taggedParagraph("0", "Success"),
    ...taggedParagraph("1", "The command failed, or found a problem"),
    ...taggedParagraph("2", "Incorrect usage"),
    ".SH EXAMPLES",
    ".nf",
    ...["wherry deploy --host shop.example.com", "wherry backup now --to /mnt/backups", "wherry status"].map(
      escapeRoff,
    ),
    ".fi",
  ].join("\n")}\n`;
}

const taggedParagraph = (name: string, description: string) => [
  ".TP",
  `.B ${escapeRoff(name)}`,
  escapeRoff(description),
];

function commandRoffLines({ summary, subcommands, example }: CommandEntry, path: string): string[] {
  const commandLines = [
    ...taggedParagraph(path, summary),
    ...(example === undefined ? [] : [".br", `Example: ${escapeRoff(example)}`]),
  ];
  return [
    ...commandLines,
    ...(subcommands ?? []).flatMap((subcommand) => commandRoffLines(subcommand, `${path} ${subcommand.name}`)),
  ];
}

/** Escapes the characters that are special in man(7): backslashes, hyphens, and a leading dot or quote. */
function escapeRoff(plain: string): string {
  return plain
    .replaceAll("\\", "\\e")
    .replaceAll("-", "\\-")
    .replace(/^([.'])/, "\\&$1");
}
