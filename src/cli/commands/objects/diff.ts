import { Command, Option } from "@commander-js/extra-typings";
import { serverSideApply } from "../../../apps/model/api/apply_on_server.ts";
import type { Target } from "../../../apps/model/objects/manifest.ts";
import { lastApplied, lastAppliedAnnotation, withoutLastApplied } from "../../../apps/model/patch/last_applied.ts";
import { patchType, threeWayPatch } from "../../../apps/model/patch/three_way_patch.ts";
import { type ApiConnection, query, resourcePath } from "../../../client/rest/api_connection.ts";
import { type AnyObject, anyObject, findObject, withoutManagedFields } from "../../../client/rest/object.ts";
import { secretKind } from "../../../kinds/core/secret.ts";
import { isRecord } from "../../../lib/record.ts";
import { goYaml } from "../../../lib/yaml/go_yaml.ts";
import type { Cli } from "../../cli.ts";
import { ExitError, formatError, UsageError } from "../../errors.ts";
import { collect, kustomizeOption } from "../../flags.ts";
import { warnIfForceConflictsHasNoEffect } from "../../objects/force_conflicts.ts";
import { manifestSelectorOption } from "../../objects/manifest_filter.ts";
import { type Manifest, readManifests } from "../../objects/manifests.ts";
import { kindsToPrune, type LiveObject, objectsToPrune, pruneAllowlistOption } from "../../objects/prune.ts";

export function define(cli: Cli) {
  return new Command()
    .description(
      "Show what apply would change, using diff -u or KUBECTL_EXTERNAL_DIFF. Exits with 1 if there are differences, 0 if there are none",
    )
    .option("-f, --filename <file>", "Manifest file, directory or URL, or - for standard input", collect)
    .option("-R, --recursive", "Read the directories given with -f recursively")
    .addOption(manifestSelectorOption)
    .option("--prune", "Also show the objects that apply --prune would delete: with -l if given, or else with --all")
    .addOption(pruneAllowlistOption)
    .option("--server-side", "Show what apply --server-side would change")
    .option("--force-conflicts", "With --server-side, take ownership of fields that other managers own")
    .option("--show-managed-fields", "Include metadata.managedFields")
    .addOption(new Option("--field-manager <name>", "Field manager that would own the applied fields"))
    .addOption(kustomizeOption)
    .addHelpText("after", "\nExample:\n  wherry diff -f web.yaml")
    .action(async ({ filename, recursive, ...flags }) => {
      if (filename === undefined) throw new UsageError("wherry diff requires -f FILE (or - for standard input)");
      await warnIfForceConflictsHasNoEffect(cli, flags);
      if (flags.pruneAllowlist && !flags.prune) throw new UsageError("--prune-allowlist requires --prune");
      const code = await compare(cli, filename, recursive === true, flags).catch(async (error: unknown) => {
        await cli.warn(formatError(error));
        // Exit code 1 is reserved for "there are differences".
        return 2;
      });
      if (code !== 0) throw new ExitError(code);
    });
}

interface Flags {
  readonly selector?: string | undefined;
  readonly prune?: true | undefined;
  readonly pruneAllowlist?: readonly string[] | undefined;
  readonly serverSide?: true | undefined;
  readonly forceConflicts?: true | undefined;
  readonly showManagedFields?: true | undefined;
  readonly fieldManager?: string | undefined;
}

async function compare(cli: Cli, filename: readonly string[], recursive: boolean, flags: Flags): Promise<number> {
  const { api, namespace } = await cli.session();
  const live = new Map<string, string>();
  const merged = new Map<string, string>();
  const filterManagedFields = flags.showManagedFields === true ? (object: AnyObject) => object : withoutManagedFields;
  const toDiffText = ({ kind }: Target, object: AnyObject, other: AnyObject | undefined, side: "before" | "after") =>
    goYaml(filterManagedFields(kind === secretKind ? maskSecret(object, other, side) : object));
  const { selector, prune } = flags;
  // Setting `manifestOnlyFlag` rejects Compose files, because --prune works only with manifests.
  const compose = { profiles: [], manifestOnlyFlag: prune ? "--prune" : undefined };
  const applied: LiveObject[] = [];
  for (const manifest of await readManifests(cli, filename, { recursive, namespace, selector, compose })) {
    const { kind } = manifest;
    const existing = await findObject(api, resourcePath(kind, manifest.namespace, manifest.name));
    const desired = await dryRunApply(api, manifest, existing, flags);
    if (existing !== undefined) live.set(fileName(manifest), await toDiffText(manifest, existing, desired, "before"));
    merged.set(fileName(manifest), await toDiffText(manifest, desired, existing, "after"));
    applied.push({ ...manifest, object: existing ?? desired });
  }
  if (prune)
    for await (const pruned of objectsToPrune(cli, await kindsToPrune(cli, flags.pruneAllowlist), selector, applied))
      live.set(fileName(pruned), await toDiffText(pruned, pruned.object, undefined, "before"));
  return cli.env.diffTool.compare(cli.env.environment.KUBECTL_EXTERNAL_DIFF || "diff -u -N", live, merged);
}

function fileName({ kind, namespace = "", name }: Target): string {
  return [kind.apiVersion.replace("/", "."), kind.kind, namespace, name].join(".");
}

/** Returns the object as the server would store it after an apply, using a server-side dry run. */
async function dryRunApply(
  api: ApiConnection,
  manifest: Manifest,
  existing: AnyObject | undefined,
  { serverSide, forceConflicts, fieldManager }: Flags,
): Promise<AnyObject> {
  if (serverSide === true)
    return serverSideApply(api, manifest, { manager: fieldManager, force: forceConflicts === true, isDryRun: true });
  const { kind, namespace, name, object } = manifest;
  const dryRunQuery = query({ dryRun: "All", fieldManager: fieldManager ?? "kubectl-client-side-apply" });
  if (existing === undefined)
    return anyObject(
      await api.json({ method: "POST", path: resourcePath(kind, namespace), query: dryRunQuery, body: object }),
    );
  const patch = threeWayPatch(lastApplied(existing), withoutLastApplied(object), existing, kind.schema);
  if (patch === undefined) return existing;
  const path = resourcePath(kind, namespace, name);
  return anyObject(
    await api.json({ method: "PATCH", path, query: dryRunQuery, contentType: patchType(kind), body: patch }),
  );
}

/**
 * Masks a Secret's values. `other` is the Secret on the other side of the diff. If a value differs between the two, its
 * mask includes "(before)" or "(after)".
 */
function maskSecret(object: AnyObject, other: AnyObject | undefined, side: "before" | "after"): AnyObject {
  const { data, metadata } = object;
  const otherData = isRecord(other?.data) ? other.data : {};
  const mask = ([name, value]: [string, unknown]) => {
    const differs = name in otherData && otherData[name] !== value;
    return [name, differs ? `*** (${side})` : "***"];
  };
  const { [lastAppliedAnnotation]: lastAppliedText, ...annotations } = metadata?.annotations ?? {};
  return {
    ...object,
    ...(isRecord(data) ? { data: Object.fromEntries(Object.entries(data).map(mask)) } : {}),
    ...(lastAppliedText === undefined
      ? {}
      : { metadata: { ...metadata, annotations: { ...annotations, [lastAppliedAnnotation]: "***" } } }),
  };
}
