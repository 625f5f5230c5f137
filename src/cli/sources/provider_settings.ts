/** Shared by the commands that connect a Git source with its provider: `source webhook` and `source commit-status`. */

import { StatusError } from "../../kinds/meta/status_error.ts";
import type { Cli } from "../cli.ts";
import { absolutePath } from "../path.ts";
import { readNamedFile } from "../read_file.ts";

export async function readSecretFile({ env }: Cli, file: string | undefined): Promise<string | undefined> {
  if (file === undefined) return undefined;
  return new TextDecoder().decode(await readNamedFile(env.disk, absolutePath(env.workingDirectory, file)));
}

/** Rethrows a request's error. A server of an earlier release responds to these routes with 405. */
export function explainOldServer(error: unknown): never {
  if (error instanceof StatusError && error.code === 405)
    throw new Error("this server does not support webhooks or commit statuses. Upgrade it first");
  throw error;
}
