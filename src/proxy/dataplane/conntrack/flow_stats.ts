/**
 * Reads connection statistics from conntrack on demand. While no statistics are requested, the only overhead is that
 * the kernel updates two counters per packet.
 */
import { readFile, writeFile } from "node:fs/promises";
import { type Netlink, openNetlink } from "../../../env/real/net/netlink.ts";
import { type KernelFlow, parseKernelFlow, type ReadFlows } from "../../traffic/kernel_flow.ts";
import { listFlowsRequest } from "./messages.ts";

const accountingSysctl = "/proc/sys/net/netfilter/nf_conntrack_acct";
/** The maximum time that reading the table may block the event loop before yielding. */
const timeSliceMs = 5;

/** Enables byte accounting in conntrack. Existing connections get no byte counts. */
export async function enableFlowAccounting(): Promise<void> {
  try {
    if ((await readFile(accountingSysctl, "utf8")).trim() === "0") await writeFile(accountingSysctl, "1");
  } catch {
    // /proc/sys is read-only in some containers. Connections are then listed without byte counts.
  }
}

/**
 * The netlink socket. It is opened on first use and then reused, because opening it takes as long as reading the whole
 * conntrack table.
 */
let netlinkPromise: Promise<Netlink | undefined> | undefined;

/** Yields the conntrack entries in batches. Must not be called concurrently. */
export const readKernelFlows: ReadFlows = async function* (): AsyncGenerator<readonly KernelFlow[]> {
  netlinkPromise ??= openNetlink();
  const netlink = await netlinkPromise;
  if (netlink === undefined) throw new Error("this runtime cannot read conntrack entries");
  let sliceEndsMs = performance.now() + timeSliceMs;
  for (const batch of netlink.streamDump(listFlowsRequest)) {
    yield batch.flatMap(({ payload }) => parseKernelFlow(payload) ?? []);
    if (performance.now() < sliceEndsMs) continue;
    await new Promise((resolve) => setImmediate(resolve));
    sliceEndsMs = performance.now() + timeSliceMs;
  }
};
