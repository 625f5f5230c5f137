/** The commands and flags that act on the node of this host. The client refuses them, and its help leaves them out. */
import { UsageError } from "../errors.ts";
import type { HelpPage } from "./render.ts";

export const serverCommands = [
  "up",
  "join",
  "witness",
  "uninstall",
  "kubeconfig",
  "compose import",
  "images endpoint",
  "relay serve",
  "relay identity",
  "relay trust",
];

export const serverFlags: Readonly<Record<string, readonly string[]>> = {
  doctor: ["--swap", "--before-install", "--data-dir", "--docker-host"],
  restore: ["--data-dir"],
  upgrade: ["--local", "--data-dir"],
};

export const serverOnlyError = (what: string): UsageError =>
  new UsageError(
    `${what} works only on a server, and this is the client. Run it on the server, such as over SSH. To set up a server, see: wherry manual install`,
  );

/** Throws if a command, such as ["compose", "import"], or one of the flags that it was given needs a server. */
export function rejectServerOnly(path: readonly string[], flags: readonly string[] = []): void {
  const command = path.join(" ");
  if (serverCommands.includes(command)) throw serverOnlyError(`"wherry ${command}"`);
  const flag = serverFlags[command]?.find((name) => flags.includes(name));
  if (flag !== undefined) throw serverOnlyError(`"wherry ${command} ${flag}"`);
}

/** The subcommands and flags of a command that need a server. */
export function serverOnlyTerms(path: readonly string[]): string[] {
  const prefix = path.map((word) => `${word} `).join("");
  const commands = serverCommands.filter((name) => name.startsWith(prefix)).map((name) => name.slice(prefix.length));
  return [...commands.filter((name) => !name.includes(" ")), ...(serverFlags[path.join(" ")] ?? [])];
}

export function pageForClient(path: readonly string[], page: HelpPage): HelpPage {
  const terms = serverOnlyTerms(path);
  if (terms.length === 0) return page;
  const isOffered = (text: string) => !text.split(" ").some((word) => terms.includes(word));
  return {
    ...page,
    sections: page.sections.map(({ title, items }) => ({ title, items: items.filter(({ term }) => isOffered(term)) })),
    notes: [`This is the client. Only on a server: ${terms.join(", ")}.`, ...page.notes],
    examples: page.examples.filter(isOffered),
  };
}
