/** Reads the commands and flags of a stock kubectl from its help. */
import { execFile } from "node:child_process";
import { promisify } from "node:util";

export interface KubectlCommand {
  /** "create secret tls" */
  readonly path: string;
  /** Each flag's long name, mapped to its short name if it has one. */
  readonly flags: ReadonlyMap<string, string | undefined>;
}

async function helpOf(kubectl: string, args: readonly string[]): Promise<string> {
  // An empty PATH hides plugins, and an empty HOME hides the user's aliases.
  const env = { PATH: "", HOME: "/nonexistent", GOMAXPROCS: "1" };
  const { stdout, stderr } = await promisify(execFile)(kubectl, args, { env });
  return stdout + stderr;
}

function flagsIn(help: string): KubectlCommand["flags"] {
  const matches = help.matchAll(/^ {4}(?:(-\w), )?(--[\w-]+)=.*:$/gm);
  return new Map([...matches].map(([, short, long = ""]) => [long, short]));
}

function subcommandsIn(help: string): string[] {
  const sections = help.match(/^[A-Z][^\n]*Commands[^\n]*:\n(?: {2}.*\n)+/gm) ?? [];
  return sections.flatMap((section) => [...section.matchAll(/^ {2}([a-z][\w-]*)/gm)].map(([, name = ""]) => name));
}

/** All commands and subcommands, depth first. */
export async function kubectlCommands(kubectl: string, path: readonly string[] = []): Promise<KubectlCommand[]> {
  const help = await helpOf(kubectl, [...path, "--help"]);
  const commands = path.length === 0 ? [] : [{ path: path.join(" "), flags: flagsIn(help) }];
  const below = await Promise.all(subcommandsIn(help).map((name) => kubectlCommands(kubectl, [...path, name])));
  return [...commands, ...below.flat()];
}

export async function kubectlGlobalFlags(kubectl: string): Promise<KubectlCommand["flags"]> {
  return flagsIn(await helpOf(kubectl, ["options"]));
}
