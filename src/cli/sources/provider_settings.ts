/**
 * Helpers for `wherry source webhook` and `wherry source commit-status`, which connect a deployed repository to its Git
 * provider, such as GitHub.
 */

import type { Cli } from "../cli.ts";
import { absolutePath } from "../path.ts";
import { readUserText } from "../read_file.ts";

export async function readSecretFile({ env }: Cli, file: string | undefined): Promise<string | undefined> {
  if (file === undefined) return undefined;
  return await readUserText(env.disk, absolutePath(env.workingDirectory, file));
}
