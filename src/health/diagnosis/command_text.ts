import type { Subject } from "./observation.ts";

/** Builds a wherry command line, quoted so that it can be pasted into a shell. */
export function wherryCommand(args: readonly string[], namespace?: string | undefined): string {
  const all = namespace === undefined ? args : [...args, "-n", namespace];
  return ["wherry", ...all].map(quoted).join(" ");
}

/** Quotes one shell argument if necessary. */
export function quoted(arg: string): string {
  return /^[\w@%+=:,./-]+$/.test(arg) ? arg : `'${arg.replaceAll("'", "'\\''")}'`;
}

/** Formats an object as a command argument, such as "deployment/web". */
export function resourceArgument({ typeName, name }: Pick<Subject, "typeName" | "name">): string {
  return `${typeName}/${name}`;
}
