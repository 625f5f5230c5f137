import { expect, test } from "bun:test";
import { Client } from "../../client/client.ts";
import { Informers } from "../../client/informers.ts";
import type { Transport } from "../../client/transport.ts";
import { testCluster } from "../../control/cluster.test_support.ts";
import { tcpRouteKind } from "../../kinds/gateway/stream_routes.ts";
import { StatusError } from "../../kinds/meta/status_error.ts";
import { simulate } from "../../sim/simulation.ts";
import { ObservedGateways } from "./observed_gateways.ts";

const newerResources = ["tlsroutes", "tcproutes", "udproutes", "listenersets", "backendtlspolicies"];

test.each([403, 404])(
  "the informers sync even if the API rejects the newer kinds with %i, and load those kinds once they are served",
  (code) =>
    simulate(1, async (sim) => {
      const cluster = testCluster(sim);
      const { api, clock } = cluster;
      let isUpgraded = false;
      const transport: Transport = {
        async send(call) {
          if (!isUpgraded && newerResources.includes(call.resource.plural))
            throw new StatusError(code, "NotFound", "no", {});
          return api.send(call);
        },
        watch: (call, signal) => api.watch(call, signal),
      };
      const informers = new Informers({ ...cluster, client: new Client(transport) });
      const observed = new ObservedGateways(informers, () => {});
      informers.start(sim.signal);
      await clock.complete(observed.synced, 1000);
      await cluster.client.create(tcpRouteKind, { metadata: { namespace: "default", name: "db" }, spec: {} });
      isUpgraded = true;
      await clock.advance(60_000);
      expect(observed.objects().tcpRoutes).toHaveLength(1);
    }),
);
