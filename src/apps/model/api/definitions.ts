/** Supports applying custom resources together with their CustomResourceDefinition (CRD). */
import { z } from "zod";
import { resourcePath } from "../../../client/rest/api_connection.ts";
import type { DiscoveredGroup } from "../../../client/rest/discovery.ts";
import { type AnyObject, findObject } from "../../../client/rest/object.ts";
import { sleep } from "../../../env/clock.ts";
import type { Manifest } from "../objects/manifest.ts";
import type { DeployContext } from "./context.ts";

const Definition = z.object({
  kind: z.literal("CustomResourceDefinition"),
  spec: z.object({
    group: z.string().regex(/^[a-z0-9][a-z0-9.-]*$/),
    scope: z.string(),
    names: z.object({ kind: z.string(), plural: z.string().regex(/^[a-z0-9-]+$/) }),
    versions: z.array(z.object({ name: z.string().regex(/^[a-z0-9-]+$/) })),
  }),
});
const Status = z.object({ conditions: z.array(z.object({ type: z.string(), status: z.string() })) });
const pollMs = 200;
const maxAttempts = 150;

/**
 * If the object is a CRD, returns the API group and resources that it will add to discovery once it is applied. Returns
 * an empty list for any other object.
 */
export function apiGroupsDefinedBy({ object }: { readonly object: AnyObject }): DiscoveredGroup[] {
  const { data } = Definition.safeParse(object);
  if (data === undefined) return [];
  const { group, scope, names, versions } = data.spec;
  const resource = { resource: names.plural, responseKind: { kind: names.kind }, scope };
  const resources = [{ ...resource, singularResource: "", verbs: [], subresources: [] }];
  return [{ metadata: { name: group }, versions: versions.map(({ name }) => ({ version: name, resources })) }];
}

/** Waits for the CRD's Established condition. Throws if the condition is not true within 30 s. */
export async function waitUntilEstablished({ api, clock }: DeployContext, { kind, name }: Manifest): Promise<void> {
  for (let attempt = 0; attempt < maxAttempts; attempt++) {
    const liveDefinition = await findObject(api, resourcePath(kind, undefined, name));
    const conditions = Status.safeParse(liveDefinition?.status).data?.conditions ?? [];
    if (conditions.some(({ type, status }) => type === "Established" && status === "True")) return;
    await sleep(clock, pollMs);
  }
  throw new Error(`it is not established. For details, run: wherry describe crd ${name}`);
}
