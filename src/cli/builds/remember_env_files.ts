import { posix } from "node:path";
import { addEnvFiles } from "../../apps/load/builds/untracked/stored.ts";
import { ignoreForbiddenOrNotFound } from "../../apps/model/record/store.ts";
import { type ProjectRef, readSettings } from "../../apps/model/settings/saved.ts";
import type { Cli } from "../cli.ts";

/** Records the --env-file of a command that builds nothing, so that no later build gets the files unasked. */
export async function rememberEnvFiles(cli: Cli, app: ProjectRef, files: readonly string[]): Promise<void> {
  if (files.length === 0) return;
  const { api } = await cli.session();
  const settings = await readSettings(api, app);
  const paths = (settings?.directories ?? []).flatMap((directory) =>
    files.filter((file) => file.startsWith(`${directory}/`)).map((file) => posix.relative(directory, file)),
  );
  await addEnvFiles(api, app, paths).catch(ignoreForbiddenOrNotFound);
}
