import { expect, test } from "bun:test";
import { challengeNodes } from "../../control/ingress/acme/http_challenges.ts";
import { nodeKind } from "../../kinds/core/node.ts";
import { serviceKind } from "../../kinds/core/service.ts";
import { ingressKind } from "../../kinds/networking/ingress.ts";
import { simulationTimeoutMs } from "../../sim/limits.test_support.ts";
import { SimulatedNode } from "../../sim/node.ts";
import { simulate } from "../../sim/simulation.ts";

test(
  "--node-external-ip is the address of Ingresses and load balancers, and is known to certificates",
  async () => {
    await simulate(1, async (sim) => {
      const node = new SimulatedNode(sim, { flags: ["--node-external-ip", "203.0.113.7,2001:db8::7"] });
      const { client } = node;
      const complete = <T>(work: Promise<T>) => sim.clock.complete(work, 60_000, "a response");
      await complete(node.start());
      await complete(node.server.ready);
      const metadata = { namespace: "default", name: "web" };
      const defaultBackend = { service: { name: "web", port: { number: 8080 } } };
      await complete(client.create(serviceKind, { metadata, spec: { type: "LoadBalancer", ports: [{ port: 8080 }] } }));
      await complete(client.create(ingressKind, { metadata, spec: { defaultBackend } }));
      await sim.clock.advance(20_000);
      const service = await complete(client.get(serviceKind, metadata));
      const ingress = await complete(client.get(ingressKind, metadata));
      for (const { status } of [service, ingress]) expect(status?.loadBalancer?.ingress?.[0]?.ip).toBe("203.0.113.7");
      expect(challengeNodes((await complete(client.list(nodeKind))).items)).toMatchObject([
        { address: "192.0.2.7", allAddresses: expect.arrayContaining(["203.0.113.7", "2001:db8::7"]) },
      ]);
      const names = Buffer.from(await complete(node.disk.readFile("/var/lib/wherry/pki/apiserver.names"))).toString();
      for (const address of ["203.0.113.7", "2001:db8::7"]) expect(names).toContain(address);
    });
  },
  simulationTimeoutMs,
);
