/**
 * Runs one host's LoadBalancerAddresses, and reads one command per line:
 * - "hold ADDRESS...": assigns the addresses as shared, so that other hosts may take them over.
 * - "keep ADDRESS...": assigns the addresses exclusively.
 * - "look ADDRESS...": probes the addresses with ARP, and prints the addresses that have replied.
 */
import { createInterface } from "node:readline";
import type { Log } from "../../../log.ts";
import { LoadBalancerAddresses } from "../load_balancer_addresses.ts";

const log: Log = { debug() {}, info() {}, warn: console.error, error: console.error, with: () => log };
const link = new LoadBalancerAddresses(log);
for await (const line of createInterface({ input: process.stdin })) {
  const [verb, ...addresses] = line.split(" ");
  if (verb === "look") {
    const result = await link.poll(addresses);
    const unprobed = addresses.filter((address) => !result.probed.has(address));
    console.log(unprobed.length > 0 ? `not probed: ${unprobed}` : [...result.addresses].join());
  } else {
    await link.setAddresses(addresses.map((address) => ({ address, hasStandby: verb === "hold" })));
    console.log("held");
  }
}
