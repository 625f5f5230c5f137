import { expect, spyOn, test } from "bun:test";
import { namespaceKind } from "../../kinds/core/namespace.ts";
import { serviceAccountKind } from "../../kinds/core/service_account.ts";
import { StatusError } from "../../kinds/meta/status_error.ts";
import { simulate } from "../../sim/simulation.ts";
import { testCluster } from "../cluster.test_support.ts";
import { runServiceAccountController } from "./service_account.ts";

test("retries if admission denies the default ServiceAccount", () =>
  simulate(1, async (sim) => {
    const { api, client, clock, run } = testCluster(sim);
    await clock.complete(client.create(namespaceKind, { metadata: { name: "shop" } }), 1000);
    spyOn(client, "create").mockImplementationOnce(() => Promise.reject(new StatusError(403, "Forbidden", "denied")));
    run(runServiceAccountController);
    await clock.advance(5000);
    expect(api.stored(serviceAccountKind)).toMatchObject([{ metadata: { namespace: "shop", name: "default" } }]);
  }));
