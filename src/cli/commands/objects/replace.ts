import { Command, Option } from "@commander-js/extra-typings";
import { updateLastAppliedIfPresent, withLastApplied } from "../../../apps/model/patch/last_applied.ts";
import { query, resourcePath } from "../../../client/rest/api_connection.ts";
import { type AnyObject, anyObject } from "../../../client/rest/object.ts";
import { isNotFound } from "../../../kinds/meta/status_error.ts";
import type { Cli } from "../../cli.ts";
import { waitForDeletion } from "../../client/wait_for_object.ts";
import { UsageError } from "../../errors.ts";
import {
  collect,
  dryRunOption,
  kustomizeOption,
  outputOption,
  parseDurationMs,
  parseInteger,
  validateOption,
} from "../../flags.ts";
import { createObject } from "../../objects/create.ts";
import { type Cascade, cascadeOption, deleteObject, printDeleted } from "../../objects/delete.ts";
import { errorFormatterFor, forEachManifest, type Manifest } from "../../objects/manifests.ts";
import { printChange } from "../../output/formats.ts";

/** How long --force waits by default for the old object to be deleted. */
const defaultTimeoutMs = 300_000;

export function define(cli: Cli) {
  return new Command()
    .description("Replace existing objects completely with those in manifests")
    .option("-f, --filename <file>", "Manifest file, directory or URL, or - for standard input", collect)
    .option("-R, --recursive", "Read the directories given with -f recursively")
    .option("--force", "Delete the existing object, wait until it is gone, then create the new one")
    .addOption(
      new Option("--grace-period <seconds>", "With --force, the time that containers get to shut down")
        .argParser(parseInteger)
        .default(-1, "the pod's own grace period"),
    )
    .addOption(
      new Option("--timeout <duration>", "With --force, how long to wait for the deletion")
        .argParser(parseDurationMs)
        .default(0, "5m"),
    )
    .addOption(cascadeOption)
    .option("--save-config", "Save the configuration in the object's annotation, for later use by apply")
    .option("--subresource <name>", "Replace this subresource: status or scale")
    .addOption(
      new Option("--field-manager <name>", "Field manager that owns the replaced fields").default("kubectl-replace"),
    )
    .addOption(validateOption)
    .addOption(kustomizeOption)
    .addOption(outputOption)
    .addOption(dryRunOption)
    .addHelpText(
      "after",
      "\nExample:\n  wherry get pod web -o yaml | sed 's/nginx:1.26/nginx:1.27/' | wherry replace -f -",
    )
    .action(async ({ filename, recursive, force, dryRun = "none", output, ...flags }) => {
      if (filename === undefined) throw new UsageError("wherry replace requires -f FILE (or - for standard input)");
      if (force !== true && (flags.gracePeriod >= 0 || flags.timeout > 0))
        throw new UsageError("--grace-period and --timeout require --force");
      if (force === true && dryRun !== "none") throw new UsageError("--dry-run can not be used when --force is set");
      if (force === true && flags.subresource !== undefined)
        throw new UsageError("--subresource cannot be used with --force, which deletes the whole object");
      if (force !== true && flags.cascade !== undefined)
        await cli.warn("Warning: --cascade has no effect without --force");
      const writeParams = { fieldManager: flags.fieldManager, fieldValidation: flags.validate ?? "Strict" };
      await forEachManifest(cli, { filename, recursive }, errorFormatterFor("replacing"), async (manifest) => {
        const object =
          flags.saveConfig === true ? withLastApplied(manifest.object) : updateLastAppliedIfPresent(manifest.object);
        if (force === true) {
          await deleteExisting(cli, manifest, flags);
          await createObject(
            cli,
            manifest.kind,
            withoutVersionAndUid(object),
            { output },
            { operation: "replaced", ...writeParams },
          );
          return;
        }
        const replaced =
          dryRun === "client"
            ? object
            : await putObject(cli, { ...manifest, object }, flags.subresource, {
                ...writeParams,
                dryRun: dryRun === "server" ? "All" : undefined,
              });
        await printChange(cli, replaced, "replaced", { output, dryRun });
      });
    });
}

/** Replaces the object. If the manifest has no resourceVersion, uses the live object's resourceVersion. */
async function putObject(
  cli: Cli,
  { kind, namespace, name, object }: Manifest,
  subresource: string | undefined,
  writeParams: Readonly<Record<string, string | undefined>>,
): Promise<AnyObject> {
  const { api } = await cli.session();
  const path = resourcePath(kind, namespace, name, ...(subresource === undefined ? [] : [subresource]));
  const resourceVersion =
    object.metadata?.resourceVersion || anyObject(await api.json({ method: "GET", path })).metadata?.resourceVersion;
  const body = { ...object, metadata: { ...object.metadata, resourceVersion } };
  return anyObject(await api.json({ method: "PUT", path, query: query(writeParams), body }));
}

interface DeletionFlags {
  readonly gracePeriod: number;
  readonly timeout: number;
  readonly cascade?: Cascade | undefined;
}

async function deleteExisting(
  cli: Cli,
  target: Manifest,
  { gracePeriod, timeout, cascade }: DeletionFlags,
): Promise<void> {
  try {
    const uid = await deleteObject(cli, target, { grace: gracePeriod, cascade, dryRun: "none" });
    await printDeleted(cli, target, { output: undefined, force: gracePeriod === 0, dryRun: "none" });
    await waitForDeletion(cli, target, uid, timeout || defaultTimeoutMs);
  } catch (error) {
    if (!isNotFound(error)) throw error;
  }
}

/** Removes the resourceVersion and UID, because a create request must not set them. */
function withoutVersionAndUid(object: AnyObject): AnyObject {
  const { resourceVersion: _, uid: __, ...metadata } = object.metadata ?? {};
  return { ...object, metadata };
}
