import { InvalidArgumentError, Option } from "@commander-js/extra-typings";
import { type Cascade, deleteObject as requestDeletion } from "../../apps/model/api/objects.ts";
import { resourcePath } from "../../client/rest/api_connection.ts";
import { kindSlashName, quotedName } from "../../client/rest/object.ts";
import type { Cli } from "../cli.ts";
import type { DryRun } from "../flags.ts";
import type { SelectedObject } from "./selection.ts";

export type { Cascade };

export const cascadeOption = new Option(
  "--cascade [mode]",
  "How to delete dependents: background, foreground or orphan (default: background)",
)
  .preset("background")
  .argParser((mode: string): Cascade => {
    if (mode === "background" || mode === "foreground" || mode === "orphan") return mode;
    throw new InvalidArgumentError("It must be background, foreground or orphan.");
  });

export interface DeletionOptions {
  /** The grace period in seconds. If negative, the object's default grace period is used. */
  readonly grace: number;
  readonly cascade: Cascade | undefined;
  readonly dryRun: DryRun;
  /** Delete only the object with this UID. */
  readonly uid?: string | undefined;
}

/** Deletes an object. Returns its UID, or "" if the server did not return the UID. */
export async function deleteObject(
  cli: Cli,
  target: SelectedObject,
  { grace, cascade = "background", dryRun, uid }: DeletionOptions,
): Promise<string> {
  const { api } = await cli.session();
  if (dryRun !== "client") return requestDeletion(api, target, { grace, cascade, uid, isDryRun: dryRun === "server" });
  await api.json({ method: "GET", path: resourcePath(target.kind, target.namespace, target.name) });
  return "";
}

export async function printDeleted(
  cli: Cli,
  { kind, name, namespace }: SelectedObject,
  { output, force, dryRun }: { readonly output: string | undefined; readonly force: boolean; readonly dryRun: DryRun },
): Promise<void> {
  if (output === "name") return cli.print(kindSlashName(kind, name));
  const suffix = dryRun === "client" ? " (dry run)" : dryRun === "server" ? " (server dry run)" : "";
  const from = namespace === undefined ? "" : ` from ${namespace} namespace`;
  return cli.print(`${quotedName(kind, name)} ${force ? "force deleted" : "deleted"}${from}${suffix}`);
}
