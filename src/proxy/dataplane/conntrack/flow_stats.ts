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

let lastRead: Promise<void> = Promise.resolve();

/** Yields the conntrack entries in batches. Readers take turns, because they share the socket. */
export const readKernelFlows: ReadFlows = async function* () {
  const previous = lastRead;
  const turn = Promise.withResolvers<void>();
  lastRead = turn.promise;
  try {
    await previous;
    yield* dumpFlows();
  } finally {
    turn.resolve();
  }
};

async function* dumpFlows(): AsyncGenerator<readonly KernelFlow[]> {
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
}
