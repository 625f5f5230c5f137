import { expect, test } from "bun:test";
import type { OperationHandlers } from "../../cluster/rpc/operation.ts";
import type { Clock } from "../../env/clock.ts";
import type { Pod } from "../../kinds/core/pod.ts";
import type { Observed } from "../../kinds/kind.ts";
import { ipv4ToNumber } from "../../lib/ipv4.ts";
import { SimPolicies } from "../../sim/devices/policies.ts";
import { recentConnectionsOperation } from "../access/operations.ts";
import { serveConnections } from "./serve_connections.ts";

const pod = (namespace: string, podIP: string) =>
  ({ metadata: { namespace }, spec: {}, status: { podIP } }) as unknown as Observed<Pod>;

test("a node reports the connections of an app's pods, and for two minutes those of its deleted pods", async () => {
  let nowMs = 0;
  const handlers = new Map<string, (request: unknown) => Promise<unknown>>();
  const handle: OperationHandlers["handle"] = ({ name }, handler) => void handlers.set(name, handler as never);
  const destinationIp = ipv4ToNumber("192.0.2.1");
  const flows = [2, 2, 3, 4].map((port, id) => ({
    id,
    port,
    isUdp: port === 3,
    bytes: 0,
    sourceIp: ipv4ToNumber(`10.42.0.${port}`),
    destinationIp,
    replySourceIp: destinationIp,
  }));
  serveConnections(
    { handle },
    {
      list: () => [pod("shop", "10.42.0.2"), pod("blog", "10.42.0.4")],
      on(listener) {
        for (const address of ["10.42.0.3", "10.42.0.4"]) listener.delete?.(pod("shop", address));
        return () => {};
      },
    },
    {
      clock: { monotonicMs: () => nowMs } as Clock,
      policyFirewall: new SimPolicies(),
      async *readFlows() {
        yield flows;
      },
    },
  );
  const ask = () => handlers.get(recentConnectionsOperation.name)?.({ namespace: "shop" });
  expect(await ask()).toMatchObject({ items: [{ port: "2/TCP", address: "192.0.2.1" }, { port: "3/UDP" }] });
  nowMs = 121_000;
  expect(await ask()).toMatchObject({ items: [{ port: "2/TCP" }] });
});
