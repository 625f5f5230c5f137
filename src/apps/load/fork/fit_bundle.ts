/** Applies the fork's rewrite to a deploy. */

import type { RestClient } from "../../../client/rest/api_connection.ts";
import { persistentVolumeClaimKind } from "../../../kinds/core/persistent_volume_claim.ts";
import { secretKind } from "../../../kinds/core/secret.ts";
import { uniqueNotes } from "../../../wherry_api/deploy/note.ts";
import type { ForkRecord } from "../../../wherry_api/storage/fork.ts";
import { DeployError } from "../../model/api/context.ts";
import type { Bundle } from "../../model/bundle.ts";
import type { Manifest } from "../../model/objects/manifest.ts";
import { referencesObject } from "../../model/objects/usage.ts";
import { isKind, targetKey } from "../../model/objects/workloads.ts";
import { findFork } from "../../model/record/find_fork.ts";
import { rewriteForFork } from "./rewrite.ts";

/** Returns the bundle itself unless its namespace is a fork. Admission stops a caller who may not read the mark. */
export async function fitToFork(api: RestClient, bundle: Bundle): Promise<Bundle> {
  const fork = await findFork(api, bundle.namespace);
  if (fork === undefined) return bundle;
  if (!fork.isComplete) throw new DeployError({ because: `the fork ${bundle.namespace} is still being created` });
  // Another main domain would take the fork's own hostname offline.
  const { domain } = bundle;
  if (domain !== undefined && Object.keys(fork.domains ?? {}).length > 0 && !isServedInFork(fork, domain))
    throw unservedDomainError(bundle.namespace, fork, domain);
  return bundleInFork(bundle, fork);
}

/** Whether the fork serves the domain, under that name or under its own. */
export const isServedInFork = ({ hosts = [], domains = {} }: ForkRecord, domain: string): boolean =>
  hosts.includes(domain) || Object.hasOwn(domains, domain);

export const unservedDomainError = (namespace: string, { hosts = [] }: ForkRecord, domain: string): DeployError =>
  new DeployError({
    because: `the fork ${namespace} serves ${hosts.length === 0 ? "no domain" : `only ${hosts.join(", ")}`}, and a deploy cannot add ${domain}. Leave the domain as it is, or fork again with --host ${domain}`,
  });

export function bundleInFork(bundle: Bundle, fork: ForkRecord): Bundle {
  const { namespace, services, definition, fileNotes } = bundle;
  const input = { namespace, fork, services, hostFiles: definition?.origin?.mounts };
  const results = bundle.manifests.map((manifest) => ({ manifest, ...rewriteForFork(manifest.object, input) }));
  const rewritten = results.flatMap(({ manifest, object, added }): Manifest[] => [
    ...added.map((one) => ({
      source: manifest.source,
      namespace,
      name: one.metadata?.name ?? "",
      object: one,
      originalObject: one,
      kind: one.kind === "Secret" ? secretKind : persistentVolumeClaimKind,
    })),
    ...(object === undefined ? [] : [{ ...manifest, object }]),
  ]);
  const isUsedBy = (manifests: readonly Manifest[], claim: Manifest) =>
    manifests.some(({ object }) => referencesObject(object, claim.object));
  const isReplacedClaim = (one: Manifest) =>
    isKind(one, "PersistentVolumeClaim") && isUsedBy(bundle.manifests, one) && !isUsedBy(rewritten, one);
  const keys = rewritten.map(targetKey);
  const replaced = new Map(results.flatMap((result) => [...result.replaced]));
  const notes = uniqueNotes(results.flatMap((result) => result.notes));
  return {
    ...bundle,
    manifests: rewritten.filter((one, at) => keys.indexOf(targetKey(one)) === at && !isReplacedClaim(one)),
    services: services.map((service) => ({
      ...service,
      mounts: service.mounts.flatMap((mount) => (replaced.has(mount) ? (replaced.get(mount) ?? []) : mount)),
    })),
    ...(fileNotes === undefined ? { notes: [...bundle.notes, ...notes] } : { fileNotes: [...fileNotes, ...notes] }),
  };
}
