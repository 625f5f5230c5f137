import { runOrThrow } from "../../../env/real/host/run_tool.ts";
import type { Netlink } from "../../../env/real/net/netlink.ts";
import type { KernelView } from "../nftables/table.ts";
import { deleteRequest, type Flow, flowsRequest, isStale, parseFlow, unrepliedRequest } from "./messages.ts";
import { anyPort, hasCurrentDestination, type StaleEntry } from "./stale_entries.ts";

/**
 * Deletes the conntrack entries of UDP flows, so that the next datagram of each is routed again. Without netlink, it
 * runs the conntrack tool. If that is not installed either, the flows expire after their timeout.
 */
export async function deleteFlows(stale: readonly StaleEntry[], netlink: Netlink | undefined): Promise<void> {
  if (stale.length === 0) return;
  if (netlink !== undefined) return forgetThose((flow) => stale.some((memory) => isStale(flow, memory)), netlink);
  for (const { address, port, endpoint } of stale) {
    const [to, toPort] = endpoint?.split(" . ") ?? [address, String(port)];
    const called = [
      ...option("--orig-dst", address),
      ...option("--orig-port-dst", port === anyPort ? undefined : String(port)),
    ];
    await forget([...called, ...option("--reply-src", to), ...option("--reply-port-src", toPort)]);
  }
}

/**
 * At startup, deletes the UDP flows whose destination differs from the table's, because their endpoint was removed or
 * the previous proxy's socket is gone.
 */
export async function deleteStaleFlowsAtStartup(view: KernelView, netlink: Netlink | undefined): Promise<void> {
  if (netlink === undefined) {
    await forget(["--reply-src", view.privateAddress]);
    await forget(["--orig-dst", view.serviceCidr]);
    return;
  }
  const isRight = hasCurrentDestination(view);
  forgetThose(({ address, port, endpoint }) => !isRight(address, port, endpoint), netlink);
}

function forgetThose(isMeant: (flow: Flow) => boolean, netlink: Netlink): void {
  for (const message of netlink.dump(flowsRequest)) {
    const flow = parseFlow(message, "udp");
    if (flow !== undefined && isMeant(flow)) netlink.request(deleteRequest(flow));
  }
}

const option = (name: string, value: string | undefined) => (value === undefined ? [] : [name, value]);

/** Ignores failures: the tool fails if no flow matches, and it may not be installed. */
async function forget(which: readonly string[]): Promise<void> {
  await runOrThrow("conntrack", ["-D", "-p", "udp", ...which]).catch(() => {});
}

/** Within this time, a live endpoint replies to the SYNs that were in flight when it was removed. */
const answerMs = 200;

/**
 * Deletes the conntrack entries of TCP connections to a removed endpoint that never replied, usually because its node
 * is down. Otherwise the kernel would send it every retransmitted SYN, and for two minutes every new connection from
 * the same source port. The deletion runs in the background.
 */
export class UnrepliedConnections {
  readonly #netlink: Netlink;
  #left = new Map<string | undefined, StaleEntry[]>();

  constructor(netlink: Netlink) {
    this.#netlink = netlink;
  }

  forgetSoon(left: readonly StaleEntry[]): void {
    if (left.length > 0 && this.#left.size === 0) setTimeout(() => this.#takeDue(), answerMs).unref();
    for (const memory of left) this.#left.set(memory.endpoint, [...(this.#left.get(memory.endpoint) ?? []), memory]);
  }

  /** Batches the endpoints removed so far into one conntrack dump, which runs after the last one's grace period. */
  #takeDue(): void {
    const left = this.#left;
    this.#left = new Map();
    setTimeout(() => this.#forget(left), answerMs).unref();
  }

  #forget(left: ReadonlyMap<string | undefined, readonly StaleEntry[]>): void {
    try {
      for (const message of this.#netlink.dump(unrepliedRequest)) {
        const flow = parseFlow(message, "tcp");
        if (flow === undefined || flow.isAnswered) continue;
        if (left.get(flow.endpoint)?.some((memory) => isStale(flow, memory)))
          this.#netlink.request(deleteRequest(flow));
      }
    } catch {
      // The entries then expire after their timeout.
    }
  }
}
