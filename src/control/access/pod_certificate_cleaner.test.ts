import { expect, test } from "bun:test";
import { podCertificateRequestKind } from "../../kinds/certificates/pod_certificate_request.ts";
import { simulate } from "../../sim/simulation.ts";
import { testCluster } from "../cluster.test_support.ts";
import { runPodCertificateCleaner } from "./pod_certificate_cleaner.ts";

test("a PodCertificateRequest is deleted after 15 minutes", () =>
  simulate(1, async (sim) => {
    const { api, client, clock, run } = testCluster(sim);
    run(runPodCertificateCleaner);
    const names = { podName: "web", serviceAccountName: "default", nodeName: "boat", signerName: "example.com/a" };
    const spec = { ...names, podUID: "1", serviceAccountUID: "2", nodeUID: "3", stubPKCS10Request: "" };
    await clock.complete(
      client.create(podCertificateRequestKind, { metadata: { namespace: "default", name: "a" }, spec }),
      1000,
    );
    await clock.advance(14 * 60_000);
    expect(api.stored(podCertificateRequestKind)).toHaveLength(1);
    await clock.advance(2 * 60_000);
    expect(api.stored(podCertificateRequestKind)).toEqual([]);
  }));
