import { resolveBundle } from "../../apps/load/resolve_bundle.ts";
import { serverSideApply } from "../../apps/model/api/apply_on_server.ts";
import { waitUntilEstablished } from "../../apps/model/api/definitions.ts";
import { failureTexts } from "../../apps/model/api/failure_text.ts";
import { prerequisiteKinds } from "../../apps/model/bundle.ts";
import type { ParsedObject } from "../../apps/model/deploy_input.ts";
import type { Manifest } from "../../apps/model/objects/manifest.ts";
import type { RestClient } from "../../client/rest/api_connection.ts";
import type { AnyObject } from "../../client/rest/object.ts";
import type { Clock } from "../../env/clock.ts";
import { describeError } from "../../env/log.ts";

export interface ApplyOutcome {
  error?: string | undefined;
  warning?: string | undefined;
}

const fieldManager = "wherry-manifests";

/** Many files declare their Namespace, and must not remove the labels that another file gives it. */
export const isBareNamespace = ({ kind, metadata }: AnyObject) =>
  kind === "Namespace" && (metadata?.labels ?? metadata?.annotations ?? undefined) === undefined;

const stages = ["namespaces", "prerequisites", "others"] as const;

function stageOf({ apiVersion = "", kind = "" }: AnyObject): (typeof stages)[number] {
  if (!/^v1$|\.k8s\.io\//.test(apiVersion) || !prerequisiteKinds.includes(kind)) return "others";
  return kind === "Namespace" ? "namespaces" : "prerequisites";
}

/** Applies each stage for all units before the next stage. A unit stops at its first error. Never throws. */
export async function applyUnits<Key>(
  context: { readonly api: RestClient; readonly clock: Clock },
  units: ReadonlyMap<Key, readonly ParsedObject[]>,
): Promise<Map<Key, ApplyOutcome>> {
  const outcomes = new Map<Key, ApplyOutcome>();
  for (const stage of stages)
    for (const [key, allObjects] of units) {
      const outcome = outcomes.get(key) ?? {};
      outcomes.set(key, outcome);
      const objects = allObjects.filter(({ object }) => stageOf(object) === stage);
      if (outcome.error !== undefined || objects.length === 0) continue;
      const warn = (text: string) => {
        outcome.warning ??= text;
      };
      const api: RestClient = { ...context.api, json: (request) => context.api.json({ ...request, warn }) };
      await applyTogether(api, context.clock, objects).catch((error: unknown) => {
        outcome.error = describeError(error);
      });
    }
  return outcomes;
}

/** Writes nothing unless every object passes a dry run, so that a route never opens without the rest of its file. */
async function applyTogether(api: RestClient, clock: Clock, objects: readonly ParsedObject[]): Promise<void> {
  const { manifests } = await resolveBundle(api, { objects, notes: [], variables: [], missingFiles: [] }, undefined);
  const forEach = async (work: (manifest: Manifest) => Promise<unknown>) => {
    for (const manifest of manifests)
      await work(manifest).catch((error: unknown) => {
        throw new Error(failureTexts(manifest, error).join("; "));
      });
  };
  for (const isDryRun of [true, false])
    await forEach((manifest) => {
      const manager = isBareNamespace(manifest.object) ? `${fieldManager}-namespaces` : fieldManager;
      return serverSideApply(api, manifest, { manager, fieldValidation: "Strict", force: true, isDryRun });
    });
  await forEach(async (manifest) => {
    if (manifest.kind.kind === "CustomResourceDefinition")
      await waitUntilEstablished({ api, clock, report: () => undefined }, manifest);
  });
}
