/** Reads and writes the values of `--allow` that are about mounts. Pure. */

import { posix } from "node:path";
import { absolutePath } from "../../path.ts";
import { shellQuote } from "../../ssh.ts";

/** `replace:PATH` deploys the deployer's ignored files. `copy:PATH` accepts a copy that may lack some of the app's. */
export type Consent = "replace" | "copy";

/** Whether `KeptMounts`, and not the planner, answers to this value of `--allow`. */
export const isAboutMounts = (id: string) => id.startsWith("replace:") || id.startsWith("copy:");

/** The name of an absolute path in messages and flags. `directory` is the project's. */
export const nameIn = (directory: string, path: string) => posix.relative(directory, path) || ".";

/** Returns the absolute paths for which `allow` gives that consent. */
export function allowedPaths(directory: string, allow: readonly string[], consent: Consent): string[] {
  const prefix = `${consent}:`;
  return allow.filter((id) => id.startsWith(prefix)).map((id) => absolutePath(directory, id.slice(prefix.length)));
}

export const allowId = (directory: string, path: string, consent: Consent) => `${consent}:${nameIn(directory, path)}`;

/** The flag as the user would type it. */
export function allowFlag(directory: string, path: string, consent: Consent): string {
  const id = allowId(directory, path, consent);
  return `--allow ${/^[\w:./@+-]+$/.test(id) ? id : shellQuote(id)}`;
}
