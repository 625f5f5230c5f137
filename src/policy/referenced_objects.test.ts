import { expect, test } from "bun:test";
import { Client } from "../client/client.ts";
import { gatewayKind } from "../kinds/gateway/gateway.ts";
import { gatewayClassKind } from "../kinds/gateway/gateway_class.ts";
import { FakeApi } from "../sim/fake_api.ts";
import { simulate } from "../sim/simulation.ts";
import { ReferencedObjects } from "./referenced_objects.ts";

test.each([
  ["public", "wherry.io/gateway-controller", [{ address: "192.0.2.7", port: 80 }]],
  ["wherry", "example.com/other", []],
])(
  "lists a Gateway's address and port only if Wherry controls its GatewayClass (class %s, controller %s)",
  (name, controllerName, expected) =>
    simulate(1, async ({ clock, random, log }) => {
      const client = new Client(new FakeApi(clock, random.fork()));
      const objects = new ReferencedObjects({ client, clock, random, log, nodeName: "n1" }, () => {});
      await client.create(gatewayKind, {
        metadata: { namespace: "shop", name: "web" },
        spec: { gatewayClassName: name, listeners: [{ name: "http", protocol: "HTTP", port: 80 }] },
        status: { addresses: [{ type: "IPAddress", value: "192.0.2.7" }] },
      });
      await client.create(gatewayClassKind, { metadata: { name }, spec: { controllerName } });
      await clock.advance(1000);
      objects.stop();
      expect(objects.frontends).toEqual([...expected]);
    }),
);
