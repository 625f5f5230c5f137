/** Connection statistics from conntrack. When idle, they cost two additions per packet. The list is read on request. */
import { readFile, writeFile } from "node:fs/promises";
import { type Netlink, openNetlink } from "../../../env/real/net/netlink.ts";
import { type KernelFlow, kernelFlowIn, type ReadFlows } from "../../traffic/kernel_flow.ts";
import { flowsRequest } from "./messages.ts";

const counting = "/proc/sys/net/netfilter/nf_conntrack_acct";
/** So long nobody else has a turn. */
const turnMs = 5;

/** Has the kernel count from now on: connections that are older have no bytes. */
export async function countFlows(): Promise<void> {
  try {
    if ((await readFile(counting, "utf8")).trim() === "0") await writeFile(counting, "1");
  } catch {
    // In a container whose /proc/sys is read-only: connections are known, their bytes are not.
  }
}

/** Opened when somebody asks first: that takes as long as a list. */
let opened: Promise<Netlink | undefined> | undefined;

/** One at a time. */
export const readKernelFlows: ReadFlows = async function* (): AsyncGenerator<readonly KernelFlow[]> {
  opened ??= openNetlink();
  const netlink = await opened;
  if (netlink === undefined) throw new Error("this runtime cannot read conntrack entries");
  let turnEndsMs = performance.now() + turnMs;
  for (const piece of netlink.pieces(flowsRequest)) {
    yield piece.flatMap(({ payload }) => kernelFlowIn(payload) ?? []);
    if (performance.now() < turnEndsMs) continue;
    await new Promise((resolve) => setImmediate(resolve));
    turnEndsMs = performance.now() + turnMs;
  }
};
