import { expect, test } from "bun:test";
import { eventKind } from "../../kinds/core/event.ts";
import { podKind } from "../../kinds/core/pod.ts";
import { resourceClaimKind } from "../../kinds/resource/resource_claim.ts";
import { resourceClaimTemplateKind } from "../../kinds/resource/resource_claim_template.ts";
import { simulate } from "../../sim/simulation.ts";
import { testCluster } from "../cluster.test_support.ts";
import { runResourceClaimController } from "./resource_claims.ts";

test("creates one ResourceClaim for a pod once the ResourceClaimTemplate exists", () =>
  simulate(1, async (sim) => {
    const { api, client, clock, run } = testCluster(sim);
    run(runResourceClaimController);
    const metadata = { namespace: "default", name: "p" };
    const spec = { containers: [], resourceClaims: [{ name: "gpu", resourceClaimTemplateName: "p" }] };
    const pod = await clock.complete(client.create(podKind, { metadata, spec }), 1000);
    await clock.runUntil(() => api.stored(eventKind)[0]?.reason === "FailedResourceClaimCreation", 10_000, "the event");
    await clock.complete(client.create(resourceClaimTemplateKind, { metadata, spec: { spec: {} } }), 1000);
    const statuses = () => api.stored(podKind)[0]?.status?.resourceClaimStatuses;
    await clock.runUntil(() => statuses() !== undefined, 60_000, "the pod's status");
    expect(api.stored(resourceClaimKind).map((claim) => claim.metadata)).toMatchObject([
      { name: statuses()?.[0]?.resourceClaimName, ownerReferences: [{ uid: pod.metadata.uid }] },
    ]);
  }));
