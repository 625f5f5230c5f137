import { sha256 } from "@noble/hashes/sha2.js";
import { bytesToHex, utf8ToBytes } from "@noble/hashes/utils.js";
import { type ControllerOptions, runController } from "../../client/controller.ts";
import { WorkQueue } from "../../client/workqueue.ts";
import { clusterTrustBundleKind } from "../../kinds/certificates/cluster_trust_bundle.ts";
import { apiServerSigner, bundlePrefixOf } from "../../kinds/certificates/signer_name.ts";
import { mutableCopy } from "../../kinds/kind.ts";
import { readPem } from "../../lib/pem.ts";
import type { ControlContext } from "../context.ts";

const prefix = bundlePrefixOf(apiServerSigner);
/** Whether a bundle name has the form that this controller generates: the signer's prefix followed by a hash. */
const isGeneratedName = (name: string): boolean =>
  name.startsWith(prefix) && /^[0-9a-f]{24}$/.test(name.slice(prefix.length));

/**
 * Publishes the CA of the API server's certificate as a ClusterTrustBundle. As in Kubernetes, the bundle's name
 * contains a hash of the CA. The bundle of an earlier CA is deleted only after the current bundle exists.
 */
export async function runTrustBundlePublisher(
  context: ControlContext & { readonly clusterCaPem?: string | undefined },
  signal: AbortSignal,
): Promise<void> {
  const { client, informers, clock, clusterCaPem: trustBundle = "" } = context;
  if (readPem(trustBundle).length === 0) return;
  const name = prefix + bytesToHex(sha256(utf8ToBytes(trustBundle))).slice(0, 24);
  const bundles = informers.of(clusterTrustBundleKind);
  const queue = new WorkQueue(clock);
  const enqueue = () => queue.add(name);
  bundles.on({ add: enqueue, update: enqueue, delete: enqueue });
  enqueue();

  const reconcile: ControllerOptions["reconcile"] = async () => {
    const spec = { signerName: apiServerSigner, trustBundle };
    const current = bundles.get(undefined, name);
    if (current === undefined) await client.create(clusterTrustBundleKind, { metadata: { name }, spec });
    else if (current.spec.trustBundle !== trustBundle)
      await client.update(clusterTrustBundleKind, { ...mutableCopy(current), spec });
    for (const { metadata } of bundles.list())
      if (metadata.name !== name && isGeneratedName(metadata.name) && !metadata.deletionTimestamp)
        await client.delete(clusterTrustBundleKind, { name: metadata.name });
  };
  const options = { name: "clustertrustbundle-publisher", queue, synced: [bundles.synced], reconcile };
  await runController({ ...context, ...options }, signal);
}
