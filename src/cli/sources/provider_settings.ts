/**
 * Helpers for `wherry source webhook` and `wherry source commit-status`, which connect a deployed repository to its Git
 * provider, such as GitHub.
 */

import { StatusError } from "../../kinds/meta/status_error.ts";
import type { Cli } from "../cli.ts";
import { absolutePath } from "../path.ts";
import { readUserText } from "../read_file.ts";

export async function readSecretFile({ env }: Cli, file: string | undefined): Promise<string | undefined> {
  if (file === undefined) return undefined;
  return await readUserText(env.disk, absolutePath(env.workingDirectory, file));
}

/**
 * Rethrows a request's error. A 405 is replaced with a clearer message, because it means that the server is too old for
 * these routes.
 */
export function rethrowWithUpgradeHint(error: unknown): never {
  if (error instanceof StatusError && error.code === 405)
    throw new Error("this server does not support webhooks or commit statuses. Upgrade it first");
  throw error;
}
