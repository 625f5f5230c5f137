import { expect, test } from "bun:test";
import { clusterTrustBundleKind } from "../../kinds/certificates/cluster_trust_bundle.ts";
import { apiServerSigner } from "../../kinds/certificates/signer_name.ts";
import { writePem } from "../../lib/pem.ts";
import { simulate } from "../../sim/simulation.ts";
import { testCluster } from "../cluster.test_support.ts";
import { runTrustBundlePublisher } from "./trust_bundle_publisher.ts";

test("maintains the current CA's bundle and deletes only the bundles of earlier CAs", () =>
  simulate(1, async (sim) => {
    const { api, client, clock, run } = testCluster(sim);
    const clusterCaPem = writePem({ type: "CERTIFICATE", base64: "AAAA" });
    const prefix = "kubernetes.io:kube-apiserver-serving:";
    for (const name of [prefix + "0".repeat(24), `${prefix}front-proxy`]) {
      const spec = { signerName: apiServerSigner, trustBundle: "other" };
      await clock.complete(client.create(clusterTrustBundleKind, { metadata: { name }, spec }), 1000);
    }
    run((context, signal) => runTrustBundlePublisher({ ...context, clusterCaPem }, signal));
    const published = () => api.stored(clusterTrustBundleKind).find(({ spec }) => spec.trustBundle === clusterCaPem);
    await clock.runUntil(() => published() !== undefined, 10_000, "the bundle");
    const name = published()?.metadata.name ?? "";
    await clock.complete(client.delete(clusterTrustBundleKind, { name }), 1000);
    await clock.advance(5000);
    expect(
      api
        .stored(clusterTrustBundleKind)
        .map(({ metadata }) => metadata.name)
        .sort(),
    ).toEqual([name, `${prefix}front-proxy`].sort());
  }));
