/** Finds the app that `wherry files` is about, and asks for its files. */
import { projectNamespace } from "../../apps/compose/project/namespace.ts";
import { StatusError } from "../../kinds/meta/status_error.ts";
import { FileListing, type FilesTarget, filesRequest } from "../../wherry_api/storage/app_files_api.ts";
import { findApp, lookUpApp } from "../apps/find_app.ts";
import type { Cli } from "../cli.ts";
import { rejectEmptyNamespace } from "../global_flags.ts";
import { printable } from "../output/table.ts";

export const earlierHint = ". For files from before a removal, an administrator adds --earlier";

/** The route's own messages need no status. */
export function rethrowPlainly(error: unknown): never {
  if (!(error instanceof StatusError) || error.code === 401) throw error;
  throw new Error(printable(error.message));
}

export async function listFiles(cli: Cli, target: FilesTarget): Promise<FileListing> {
  const { api } = await cli.session();
  return FileListing.parse(await api.json(filesRequest("list", target)).catch(rethrowPlainly));
}

/** A name that no app has stands for a removed app, if the user may see files of one. */
export async function selectFilesTarget(cli: Cli, name: string, includesEarlier?: boolean): Promise<FilesTarget> {
  rejectEmptyNamespace(cli.flags);
  const app = await lookUpApp(cli, name);
  if (app === undefined && /^[a-z0-9][a-z0-9_-]*$/.test(name)) {
    const removed = { namespace: cli.flags.namespace ?? projectNamespace(name), app: name, includesEarlier: true };
    const listing = await listFiles(cli, removed).catch(() => undefined);
    if (includesEarlier || listing?.sets.length) return removed;
  }
  const { id } = app ?? (await findApp(cli, name));
  if (id.type === "manifests")
    throw new Error(printable(`${id.name} was deployed from manifests, whose files outside volumes are not saved`));
  return { namespace: id.namespace, app: id.name, includesEarlier };
}
