import { parseEnvFile } from "../../apps/compose/syntax/env_file.ts";
import type { Cli } from "../cli.ts";
import { UsageError } from "../errors.ts";
import { absolutePath } from "../path.ts";
import { readUserText } from "../read_file.ts";

/**
 * Reads the variables from --env-file and --env. Values from --env take precedence. A null value means that the
 * variable should be removed.
 */
export async function readVariableFlags(
  { env }: Cli,
  flags: { readonly envFile?: readonly string[] | undefined; readonly env?: readonly string[] | undefined },
): Promise<Record<string, string | null>> {
  const fromFiles: Record<string, string> = {};
  for (const file of flags.envFile ?? []) {
    const text = await readUserText(env.disk, absolutePath(env.workingDirectory, file));
    Object.assign(fromFiles, parseEnvFile(text, file, {}, { earlierValues: fromFiles }));
  }
  const variables: Record<string, string | null> = fromFiles;
  for (const pair of flags.env ?? []) {
    const [, name, value] = /^([^=]+)(?:=(.*)|-)$/s.exec(pair) ?? [];
    if (name === undefined) throw new UsageError("--env must be NAME=VALUE, or NAME- to remove a variable");
    variables[name] = value ?? null;
  }
  return variables;
}
