import { expect, test } from "bun:test";
import type { KernelFlow } from "./kernel_flow.ts";
import { TrafficCounter } from "./traffic_counter.ts";

const networks = {
  podCidr: "10.42.1.0/24",
  clusterCidr: "10.42.0.0/16",
  serviceCidr: "10.43.0.0/16",
  nodeIp: "192.0.2.11",
};
const toNumber = (address: string) => address.split(".").reduce((sum, octet) => sum * 256 + Number(octet), 0);
/** `addresses` is "FROM TO" or "FROM TO ENDPOINT". */
function flow(id: number, addresses: string, bytes = 0): KernelFlow {
  const [from = "", to = "", endpoint = to] = addresses.split(" ");
  return {
    id,
    sourceIp: toNumber(from),
    destinationIp: toNumber(to),
    port: 80,
    isUdp: false,
    replySourceIp: toNumber(endpoint),
    bytes,
  };
}
async function* inBatches(...flows: readonly KernelFlow[]) {
  for (const item of flows) yield [item];
}
const reportedFlows = (counter: TrafficCounter) =>
  counter.report().calls.map(({ from, to, endpoint, connections, bytes }) => [from, to, endpoint, connections, bytes]);

test("counts only the application connections that this node is responsible for", async () => {
  const counter = new TrafficCounter(networks);
  const flows = [
    "10.42.1.5 10.43.0.9 10.42.2.7",
    "10.42.1.5 10.43.0.9 10.42.2.7",
    "10.42.1.5 10.42.2.8",
    // This connection comes from a pod on another node, so that node counts it.
    "10.42.2.7 10.42.1.5",
    "192.0.2.99 192.0.2.11 10.42.2.7",
    "192.0.2.11 10.43.0.9 10.42.2.7",
    // The next three are not counted: a kubelet probe, a connection between servers, and a connection to the internet.
    "10.42.1.1 10.42.1.5",
    "192.0.2.12 192.0.2.11",
    "10.42.1.5 198.51.100.1",
    // This connection goes through the userspace proxy, so its endpoint is unknown.
    "10.42.1.5 10.43.0.10 169.254.43.1",
  ];
  await counter.sample(inBatches(...flows.map((addresses, id) => flow(id, addresses))), 0);
  expect(reportedFlows(counter)).toEqual([
    ["10.42.1.5", "10.43.0.9", "10.42.2.7", 2, 0],
    ["10.42.1.5", "10.42.2.8", "10.42.2.8", 1, 0],
    ["outside", "192.0.2.11", "10.42.2.7", 1, 0],
    ["node", "10.43.0.9", "10.42.2.7", 1, 0],
    ["10.42.1.5", "10.43.0.10", undefined, 1, 0],
  ]);
});

test("counts the bytes transferred since the first sample, over a two-minute window", async () => {
  const counter = new TrafficCounter(networks);
  const addresses = "10.42.1.5 10.43.0.9 10.42.2.7";
  await counter.sample(inBatches(flow(1, addresses, 5000)), 0);
  await counter.sample(inBatches(flow(1, addresses, 5100), flow(2, addresses, 30)), 10_000);
  expect(reportedFlows(counter)).toEqual([["10.42.1.5", "10.43.0.9", "10.42.2.7", 2, 130]]);
  expect(counter.report().seconds).toBe(10);
  await counter.sample(inBatches(flow(1, addresses, 5101)), 131_000);
  expect(reportedFlows(counter)).toEqual([["10.42.1.5", "10.43.0.9", "10.42.2.7", 1, 1]]);
});
