import { query, resourcePath } from "../../client/rest/api_connection.ts";
import { type AnyObject, anyObject } from "../../client/rest/object.ts";
import type { AnyKind } from "../../kinds/kind.ts";
import { matchesLabels, parseLabelSelector } from "../../kinds/meta/label_selector.ts";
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

/** The change to make to one object. */
export interface Change {
  readonly contentType:
    | "application/strategic-merge-patch+json"
    | "application/merge-patch+json"
    | "application/json-patch+json";
  /** If undefined, no request is sent, but `operation` is still printed. */
  readonly patch: unknown;
  /**
   * The verb to print after the object's name, such as "labeled", or a function that derives the verb from the patched
   * object. If undefined, nothing is printed.
   */
  readonly operation: string | undefined | ((changed: AnyObject) => string);
  /** Lines to print before the result. */
  readonly notes?: readonly string[];
  /** Lines for standard error. They do not affect the exit code. */
  readonly warnings?: readonly string[];
}

/**
 * Splits arguments such as "deployment/web app=front tier-" into targets and changes. By default, a change contains "="
 * or ends in "-".
 */
export function splitChanges(
  args: readonly string[],
  changePattern = /=|-$/,
): { targets: string[]; changes: string[] } {
  const first = args.findIndex((arg, index) => index > 0 && changePattern.test(arg));
  const start = first < 0 ? args.length : first;
  const changes = args.slice(start);
  const stray = changes.find((arg) => !changePattern.test(arg));
  if (stray !== undefined) throw new UsageError(`all resources must be specified before the changes: "${stray}"`);
  return { targets: args.slice(0, start), changes };
}

/**
 * Reads each selected object, patches it with the result of `changeFor`, and prints the outcome. If an object fails,
 * prints the error and continues. Throws ExitError at the end if any object failed.
 */
export async function patchEach(
  cli: Cli,
  targets: readonly string[],
  verb: string,
  flags: ChangeFlags,
  fieldManager: string,
  changeFor: (object: AnyObject, kind: AnyKind) => Change | Promise<Change>,
): Promise<void> {
  let failed = false;
  // With -f, kubectl matches -l against the labels in the cluster, not against those in the files.
  const hasFiles = flags.filename !== undefined;
  const liveSelector = parseLabelSelector(hasFiles ? (flags.selector ?? "") : "");
  const selection = hasFiles ? { ...flags, selector: undefined } : flags;
  const selected: readonly SelectedObject[] = await selectObjects(cli, targets, verb, selection);
  const { api } = await cli.session();
  const { dryRun = "none", output } = flags;
  for (const { kind, namespace, name } of selected) {
    const subresourcePath = flags.subresource === undefined ? [] : [flags.subresource];
    try {
      const path = resourcePath(kind, namespace, name, ...subresourcePath);
      const object = anyObject(await api.json({ method: "GET", path }));
      if (!matchesLabels(liveSelector, object.metadata?.labels ?? undefined)) continue;
      const { patch, contentType, operation, notes = [], warnings = [] } = await changeFor(object, kind);
      const changed =
        patch === undefined
          ? object
          : anyObject(
              await api.json({
                method: "PATCH",
                path,
                // Only the server can compute the result of a patch, so --dry-run=client also uses a server dry run.
                query: query({ fieldManager, dryRun: dryRun === "none" ? undefined : "All" }),
                contentType,
                body: patch,
              }),
            );
      for (const note of notes) await cli.print(note);
      for (const warning of warnings) await cli.warn(warning);
      if (operation === undefined && output === undefined) continue;
      await printChange(cli, changed, typeof operation === "function" ? operation(changed) : (operation ?? ""), {
        output,
        dryRun,
      });
    } catch (error) {
      if (error instanceof UsageError) throw error;
      failed = true;
      await cli.warn(formatError(error));
    }
  }
  if (failed) throw new ExitError(1);
}
