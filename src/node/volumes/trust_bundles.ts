/** The content of a `clusterTrustBundle` projection. */
import type { Client } from "../../client/client.ts";
import { clusterTrustBundleKind } from "../../kinds/certificates/cluster_trust_bundle.ts";
import type { ClusterTrustBundleProjection } from "../../kinds/core/pod/volume.ts";
import { matchesSelector } from "../../kinds/meta/label_selector.ts";
import type { DeepReadonly } from "../../kinds/schema.ts";
import { readPem, writePem } from "../../lib/pem.ts";

type Projection = DeepReadonly<ClusterTrustBundleProjection>;

/**
 * Returns the selected trust anchors as PEM, or "" if no bundle matches. The anchors are sorted, and duplicates and
 * comments are removed.
 */
export async function readTrustAnchors(
  client: Client,
  { name, signerName, labelSelector }: Projection,
): Promise<string> {
  const fieldSelector = name === undefined ? `spec.signerName=${signerName}` : `metadata.name=${name}`;
  // Use list even for a single bundle, because a 404 from get is ambiguous: the bundle may be missing, or the server
  // may not support ClusterTrustBundles.
  const { items } = await client.list(clusterTrustBundleKind, { fieldSelector });
  const selected = items.filter(
    ({ metadata }) => name !== undefined || matchesSelector(labelSelector, metadata.labels),
  );
  const anchors = new Set(selected.flatMap(({ spec }) => readPem(spec.trustBundle).map(writePem)));
  return [...anchors].sort().join("");
}

export function missingBundleProblem({ name, signerName, labelSelector }: Projection): string {
  if (name !== undefined) return `clustertrustbundle "${name}" not found`;
  const hint = labelSelector === undefined ? ". To select all bundles of the signer, set labelSelector: {}" : "";
  return `combination of signerName and labelSelector matched zero ClusterTrustBundles (signer ${signerName})${hint}`;
}
