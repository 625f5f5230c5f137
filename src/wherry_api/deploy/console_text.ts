/**
 * Words a finished text for the console. Stored texts, and those that were joined from several messages, have only the
 * command line's wording, in which a flag identifies the setting. See "Codes" in ../../apps/DESIGN.md.
 */
import { consoleNames } from "./wording.ts";

/** The labels of the console's checkboxes and choices. */
export const optionLabels = {
  "--allow-mixed": "Allow data from different times",
  "--allow-new-users": "Allow other users",
  "--allow-second-writer": "Allow a second writer",
  "--by-tag": "Use the current images",
  "--from-other-cluster": "Allow another installation's backup",
  "--in-place": "In place",
  "--new-name": "Beside it",
  "--partial": "Allow missing data",
  "--replace": "Replace existing volumes",
  "--run-jobs": "Restore one-shot services",
} as const;

const options: Readonly<Record<string, string>> = optionLabels;
const names: Readonly<Record<string, string>> = consoleNames;

export const hasField = (flag: string): boolean => Object.hasOwn(options, flag) || Object.hasOwn(names, flag);

function tabOf(flag: string): string {
  if (/^-e|env/.test(flag)) return "Variables";
  return /host|redirect|password|allow-from|probe|tls/.test(flag) ? "Domains" : "Settings";
}

/** An app's own output, which stays as it is. */
const output = /(Last log lines:(?:\n {2}.*)*|^ *\S+ \| .*)/m;

/** Commands and quotations, whose flags stay. */
export const quotation = /(\bwherry \w.*?(?=[.,;] |["`)]|$)|"[^"\n]+"|\B'[^'\n]*'\B)/m;

/** A flag counts only after one of these words, because after another it may belong to the app's own command. */
const lead = /(^ *|[.:;,] |\b(?:add|and|because|from|in|of|omit|or|pass|undoes|use|with|without) )/;
const flagAndRemoval = /(-e|--[a-z-]+)(?![\w=-])( \S*\w-(?![\w-])| "")?/;
const startOfValue = /(?=( (?!(?:and|or|to|again)\b))?)/;
const mention = new RegExp(lead.source + flagAndRemoval.source + startOfValue.source, "gim");
const takesNoValue = /^--(no-|continuous|failover|https|procfile|sync)/;

function fieldOf(whole: string, before: string, flag: string, removal?: string, value?: string): string {
  if (!hasField(flag)) return whole;
  const label = options[flag];
  if (label) return `${before.replace("add", "select").replace("Add", "Select").replace("omit", "clear")}"${label}"`;
  const name = names[flag];
  if (takesNoValue.test(flag)) return `${before.replace(/add|use/, "deploy with")}${name}`;
  if (/with |from /.test(before) && (removal || !value)) return `under ${tabOf(flag)}`;
  return removal ? `${before.replace("add", "remove")}${name}${removal.slice(0, -1)}` : before + name;
}

const withFields = (text: string) =>
  text
    .replaceAll("database of --with", "added database")
    .replaceAll("a database with --with", "--with")
    .replaceAll("--volume PATH", "a volume at its path")
    .replace(/(?<=--new-name) NAME/g, "")
    .replace(mention, fieldOf);

/** Node's format, such as "ENOTDIR: not a directory, mkdir '/a/b'". */
const fileError = /\bE[A-Z]{2,}: ([a-z/ -]+), \w+(?: '(.*?)'(?: -> '.*?')?)?/g;
const errorName = /\b(?:(?:connect|read|write|getaddrinfo) )?(E[A-Z_]{2,})\b/g;
const reasons: Readonly<Record<string, string>> = {
  EACCES: "permission denied",
  EDQUOT: "disk quota exceeded",
  EEXIST: "it already exists",
  EIO: "input/output error",
  EISDIR: "it is a directory",
  ENOENT: "no such file or directory",
  ENOSPC: "no space left on device",
  ENOTDIR: "not a directory",
  EPERM: "operation not permitted",
  EROFS: "read-only file system",
  ECONNREFUSED: "connection refused",
  ECONNRESET: "connection reset",
  EHOSTUNREACH: "no route to host",
  ENETUNREACH: "network unreachable",
  ENOTFOUND: "unknown host",
  EAI_AGAIN: "no answer from DNS",
  ETIMEDOUT: "connection timed out",
};

const withoutErrorNames = (text: string) =>
  text
    .replace(fileError, (_, reason: string, path?: string) => (path ? `${path}: ${reason}` : reason))
    .replace(errorName, (whole, code: string) => reasons[code] ?? whole);

const changeOutside = (text: string, kept: RegExp, change: (part: string) => string) =>
  text
    .split(kept)
    .map((part, at) => (at % 2 === 1 ? part : change(part)))
    .join("");

/** Names fields in place of flags, and explains system errors. */
export const forConsole = (text: string): string =>
  changeOutside(text, output, (own) => changeOutside(withoutErrorNames(own), quotation, withFields));
