/**
 * Runs LoadBalancerAddresses for one host, and reads one command per line:
 * - "set-movable ADDRESS...": sets this host's addresses, and allows other hosts to take them over.
 * - "set-fixed ADDRESS...": sets this host's addresses, which no other host may take over.
 * - "probe ADDRESS...": probes the addresses with ARP, and prints the addresses that have replied.
 */
import { createInterface } from "node:readline";
import type { Log } from "../../../log.ts";
import { LoadBalancerAddresses } from "../load_balancer_addresses.ts";

const log: Log = { debug() {}, info() {}, warn: console.error, error: console.error, with: () => log };
const addressManager = new LoadBalancerAddresses(log);
for await (const line of createInterface({ input: process.stdin })) {
  const [verb, ...addresses] = line.split(" ");
  if (verb === "probe") {
    const result = await addressManager.poll(addresses);
    const unprobed = addresses.filter((address) => !result.probedAddresses.has(address));
    console.log(unprobed.length > 0 ? `not probed: ${unprobed}` : [...result.repliedAddresses].join());
  } else {
    await addressManager.setAddresses(addresses.map((address) => ({ address, hasStandby: verb === "set-movable" })));
    console.log("ok");
  }
}
