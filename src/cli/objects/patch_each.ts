import { query, resourcePath } from "../../client/rest/api_connection.ts";
import { type AnyObject, anyObject } from "../../client/rest/object.ts";
import type { AnyKind } from "../../kinds/kind.ts";
import type { Cli } from "../cli.ts";
import { ExitError, formatError, UsageError } from "../errors.ts";
import type { DryRun } from "../flags.ts";
import { printChange } from "../output/formats.ts";
import { type SelectedObject, type SelectionFlags, selectObjects } from "./selection.ts";

export interface ChangeFlags extends SelectionFlags {
  readonly output?: string | undefined;
  readonly dryRun?: DryRun | undefined;
  /** The subresource to change, such as "scale". */
  readonly subresource?: string | undefined;
}

/** What to do to one object. */
export interface Change {
  readonly contentType:
    | "application/strategic-merge-patch+json"
    | "application/merge-patch+json"
    | "application/json-patch+json";
  /** Undefined: nothing to change, and only `word` is told. */
  readonly patch: unknown;
  /** What was done to the object, which may depend on what came of it. Undefined: nothing, and nothing is told. */
  readonly word: string | undefined | ((changed: AnyObject) => string);
  /** Lines to print before. */
  readonly notes?: readonly string[];
  /** What could not be told, for standard error; nothing fails by it. */
  readonly complaints?: readonly string[];
}

/** "deployment/web app=front tier-" as targets and the words that say what to change: by default they hold "=" or end in "-". */
export function splitChanges(args: readonly string[], isChange = /=|-$/): { targets: string[]; changes: string[] } {
  const first = args.findIndex((arg, at) => at > 0 && isChange.test(arg));
  const start = first < 0 ? args.length : first;
  const changes = args.slice(start);
  const stray = changes.find((arg) => !isChange.test(arg));
  if (stray !== undefined) throw new UsageError(`all resources must be specified before the changes: "${stray}"`);
  return { targets: args.slice(0, start), changes };
}

/** Reads each chosen object, asks for the change, sends it and tells what was done; failures are told and counted. */
export async function patchEach(
  cli: Cli,
  targets: readonly string[],
  verb: string,
  flags: ChangeFlags,
  fieldManager: string,
  change: (object: AnyObject, kind: AnyKind) => Change | Promise<Change>,
): Promise<void> {
  let failed = false;
  const chosen: readonly SelectedObject[] = await selectObjects(cli, targets, verb, flags);
  const { api } = await cli.session();
  const { dryRun = "none", output } = flags;
  for (const { kind, namespace, name } of chosen) {
    const part = flags.subresource === undefined ? [] : [flags.subresource];
    const path = resourcePath(kind, namespace, name, ...part);
    try {
      const object = anyObject(await api.json({ method: "GET", path }));
      const { patch, contentType, word, notes = [], complaints = [] } = await change(object, kind);
      const changed =
        patch === undefined
          ? object
          : anyObject(
              await api.json({
                method: "PATCH",
                path,
                // Only the server knows what comes of a patch: it is asked for both dry runs, and keeps nothing.
                query: query({ fieldManager, dryRun: dryRun === "none" ? undefined : "All" }),
                contentType,
                body: patch,
              }),
            );
      for (const note of notes) await cli.print(note);
      for (const complaint of complaints) await cli.warn(complaint);
      if (word === undefined && output === undefined) continue;
      await printChange(cli, changed, typeof word === "function" ? word(changed) : (word ?? ""), { output, dryRun });
    } catch (error) {
      if (error instanceof UsageError) throw error;
      failed = true;
      await cli.warn(formatError(error));
    }
  }
  if (failed) throw new ExitError(1);
}
