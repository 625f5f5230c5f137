import type { Client } from "../../client/client.ts";
import type { AnyObserved } from "../../client/object.ts";
import { type ControllerRevision, controllerRevisionKind } from "../../kinds/apps/controller_revision.ts";
import type { PodTemplateSpec } from "../../kinds/core/pod/spec.ts";
import { mutableCopy, type Observed } from "../../kinds/kind.ts";
import { isAlreadyExists } from "../../kinds/meta/status_error.ts";
import type { DeepReadonly, Json } from "../../kinds/schema.ts";
import { withSortedKeys } from "../../lib/json/go_json.ts";
import { controllerOf, controllerReference } from "../ownership.ts";
import { sameTemplate, templateHash } from "./deployment/template_hash.ts";

/**
 * One version of a StatefulSet's or DaemonSet's pod template, stored as a ControllerRevision. The latest version has
 * the highest revision number. `data` is a patch that restores this version. `kubectl rollout undo` applies the patch
 * unchanged.
 */
export type Revision = Observed<ControllerRevision>;

/** The pod label that identifies the revision the pod was created from. */
export const revisionHashLabel = "controller-revision-hash";

export function templateOf(revision: Revision): DeepReadonly<PodTemplateSpec> {
  // Safe cast: the controller writes this shape, and every field is optional in case another client wrote the data.
  const data = revision.data as DeepReadonly<{ spec?: { template?: PodTemplateSpec & { $patch?: string } } }> | null;
  const { $patch: _replace, ...template } = data?.spec?.template ?? {};
  return template;
}

export type RevisionStep =
  | { readonly action: "keep"; readonly revision: Revision }
  /** A rollback: the template matches an older revision, which becomes the newest. */
  | { readonly action: "renumber"; readonly revision: Revision; readonly number: bigint }
  | { readonly action: "create"; readonly number: bigint };

export const byNumber = (a: Revision, b: Revision): number =>
  Number(BigInt(a.revision) - BigInt(b.revision)) || (a.metadata.name < b.metadata.name ? -1 : 1);

/** Returns the step that makes `template` the newest revision. */
export function planRevision(template: DeepReadonly<PodTemplateSpec>, revisions: readonly Revision[]): RevisionStep {
  const ordered = [...revisions].sort(byNumber);
  const newest = ordered.at(-1);
  const matchingRevision = ordered.findLast((revision) => sameTemplate(templateOf(revision), template));
  const number = BigInt(newest?.revision ?? 0) + 1n;
  if (matchingRevision === undefined) return { action: "create", number };
  return matchingRevision === newest
    ? { action: "keep", revision: matchingRevision }
    : { action: "renumber", revision: matchingRevision, number };
}

/** The oldest revisions that exceed the limit. Revisions that are in use are never returned. */
export function excessRevisions(
  revisions: readonly Revision[],
  limit: number | undefined,
  isInUse: (revision: Revision) => boolean = () => false,
): Revision[] {
  if (limit === undefined || limit < 0) return [];
  const excess = Math.max(0, revisions.length - limit);
  return [...revisions]
    .sort(byNumber)
    .filter((revision) => !isInUse(revision))
    .slice(0, excess);
}

export interface RevisionOwner {
  /** The StatefulSet or DaemonSet. */
  readonly set: AnyObserved;
  readonly template: DeepReadonly<PodTemplateSpec>;
  /** The label that holds a revision's hash. */
  readonly hashLabel: string;
  /** The number of name collisions so far. */
  readonly collisionCount: number;
}

/** Executes a step. The caller must store the returned `collisionCount` in the set's status. */
export async function applyRevisionStep(
  client: Client,
  owner: RevisionOwner,
  step: RevisionStep,
): Promise<{ readonly revision: Revision; readonly collisionCount: number }> {
  let { collisionCount } = owner;
  if (step.action === "keep") return { revision: step.revision, collisionCount };
  if (step.action === "renumber") {
    const renumbered = { ...mutableCopy(step.revision), revision: step.number };
    return { revision: await client.update(controllerRevisionKind, renumbered), collisionCount };
  }
  while (true) {
    const desired = newRevision({ ...owner, collisionCount }, step.number);
    try {
      return { revision: await client.create(controllerRevisionKind, desired), collisionCount };
    } catch (error) {
      if (!isAlreadyExists(error)) throw error;
    }
    const { namespace } = owner.set.metadata;
    const existing = await client.get(controllerRevisionKind, { namespace, name: desired.metadata.name });
    // If the existing revision matches, this controller created it earlier and the cache is stale.
    if (controllerOf(existing)?.uid === owner.set.metadata.uid && sameTemplate(templateOf(existing), owner.template))
      return { revision: existing, collisionCount };
    collisionCount++;
  }
}

function newRevision({ set, template, hashLabel, collisionCount }: RevisionOwner, number: bigint) {
  const hash = templateHash(template, collisionCount || undefined);
  // Clients compare the patch byte for byte with Go's JSON of the template. Safe cast: a stored template is JSON.
  const patch = withSortedKeys({ ...template, $patch: "replace" }) as Json;
  const { namespace, name, annotations } = set.metadata;
  return {
    metadata: {
      name: `${name.slice(0, 223)}-${hash}`,
      ...(namespace === undefined ? {} : { namespace }),
      labels: { ...template.metadata?.labels, [hashLabel]: hash },
      ...(annotations === undefined ? {} : { annotations: { ...annotations } }),
      ownerReferences: [controllerReference(set)],
    },
    data: { spec: { template: patch } },
    revision: number,
  };
}
