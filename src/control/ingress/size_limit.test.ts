import { expect, test } from "bun:test";
import { certificateSecret } from "../../ingress/objects.test_support.ts";
import { ObservedRoutes } from "../../ingress/observed_routes.ts";
import { eventKind } from "../../kinds/core/event.ts";
import { namespaceKind } from "../../kinds/core/namespace.ts";
import { secretKind } from "../../kinds/core/secret.ts";
import { serviceKind } from "../../kinds/core/service.ts";
import { endpointSliceKind } from "../../kinds/discovery/endpoint_slice.ts";
import { ingressKind } from "../../kinds/networking/ingress.ts";
import { simulate } from "../../sim/simulation.ts";
import { testCluster } from "../cluster.test_support.ts";
import { runIngressController } from "./ingress_controller.ts";

test(
  "an Ingress gets a warning event if it does not fit in the proxy's configuration",
  () =>
    simulate(1, async (sim) => {
      const cluster = testCluster(sim);
      const { client, clock, informers } = cluster;
      await client.create(namespaceKind, { metadata: { name: "kube-system" } });
      const pair = certificateSecret("large", "*.example.com").data ?? {};
      const chain = atob(pair["tls.crt"] ?? "").padEnd(1_000_000, "#");
      await client.create(secretKind, {
        metadata: { namespace: "default", name: "large" },
        data: { ...pair, "tls.crt": btoa(chain) },
      });
      // Each of the 18 Ingresses adds a 1 MB certificate, so only 16 fit within the limit of 16 MiB.
      for (let index = 10; index < 28; index++) {
        const host = `h${index}.example.com`;
        const spec = { tls: [{ hosts: [host], secretName: "large" }], rules: [{ host }] };
        await client.create(ingressKind, { metadata: { namespace: "default", name: `i${index}` }, spec });
      }
      const backends = { services: informers.of(serviceKind), slices: informers.of(endpointSliceKind) };
      const routes = new ObservedRoutes({ ...cluster, ...backends }, () => {}, sim.signal);
      const events = informers.of(eventKind);
      cluster.run(runIngressController);
      const warningEvents = () => events.list().filter(({ reason }) => reason === "ConfigurationTooLarge");
      await clock.runUntil(() => warningEvents().length === 2, 20_000, "the events");
      expect(
        warningEvents()
          .map(({ involvedObject }) => involvedObject.name)
          .sort(),
      ).toEqual(["i26", "i27"]);
      const hosts = routes.desiredProxyState().http.certificates.flatMap((certificate) => certificate.hosts);
      expect([hosts.length, hosts.at(-1)]).toEqual([16, "h25.example.com"]);
    }),
  30_000,
);
