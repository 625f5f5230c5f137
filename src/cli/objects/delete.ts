import { InvalidArgumentError, Option } from "@commander-js/extra-typings";
import { query, resourcePath } from "../../client/rest/api_connection.ts";
import { anyObject, quotedName, shortName } from "../../client/rest/object.ts";
import { isRecord } from "../../lib/record.ts";
import type { Cli } from "../cli.ts";
import type { DryRun } from "../flags.ts";
import type { SelectedObject } from "./selection.ts";

export type Cascade = "background" | "foreground" | "orphan";
const policies: Readonly<Record<Cascade, string>> = {
  background: "Background",
  foreground: "Foreground",
  orphan: "Orphan",
};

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
  /** In seconds; a negative value uses the object's own grace period. */
  readonly grace: number;
  readonly cascade: Cascade | undefined;
  readonly dryRun: DryRun;
}

/** Resolves to the uid of what is being deleted, "" when the server told none. */
export async function deleteObject(
  cli: Cli,
  { kind, namespace, name }: SelectedObject,
  { grace, cascade = "background", dryRun }: DeletionOptions,
): Promise<string> {
  const { api } = await cli.session();
  const path = resourcePath(kind, namespace, name);
  if (dryRun === "client") {
    await api.json({ method: "GET", path });
    return "";
  }
  const body = { propagationPolicy: policies[cascade], ...(grace >= 0 ? { gracePeriodSeconds: grace } : {}) };
  const search = query({ dryRun: dryRun === "server" ? "All" : undefined });
  const { details, metadata } = anyObject(await api.json({ method: "DELETE", path, query: search, body }));
  return String((isRecord(details) ? details.uid : metadata?.uid) ?? "");
}

export async function printDeleted(
  cli: Cli,
  { kind, name, namespace }: SelectedObject,
  { output, force, dryRun }: { readonly output: string | undefined; readonly force: boolean; readonly dryRun: DryRun },
): Promise<void> {
  if (output === "name") return cli.print(shortName(kind, name));
  const suffix = dryRun === "client" ? " (dry run)" : dryRun === "server" ? " (server dry run)" : "";
  const from = namespace === undefined ? "" : ` from ${namespace} namespace`;
  return cli.print(`${quotedName(kind, name)} ${force ? "force deleted" : "deleted"}${from}${suffix}`);
}
