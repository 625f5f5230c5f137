import { runOrThrow } from "../../../env/real/host/run_tool.ts";
import type { Netlink } from "../../../env/real/net/netlink.ts";
import type { TableSpec } from "../nftables/table.ts";
import {
  buildDeleteRequest,
  type Flow,
  listFlowsRequest,
  listIpv6FlowsRequest,
  listUnrepliedRequest,
  matchesStaleEntry,
  parseFlow,
} from "./messages.ts";
import { anyPort, type StaleEntry, validFlowPredicate } from "./stale_entries.ts";

/**
 * Deletes the conntrack entries of UDP flows, so that each flow's next datagram is routed again. Uses the conntrack
 * tool if netlink is unavailable. If the tool is not installed, the flows expire after their timeout.
 */
export async function deleteFlows(staleEntries: readonly StaleEntry[], netlink: Netlink | undefined): Promise<void> {
  if (staleEntries.length === 0) return;
  if (netlink !== undefined)
    return deleteMatching((flow) => staleEntries.some((entry) => matchesStaleEntry(flow, entry)), netlink);
  for (const { address, port, endpoint } of staleEntries) {
    const [replyAddress, replyPort] = endpoint?.split(" . ") ?? [address, String(port)];
    const originalDestination = [
      ...option("--orig-dst", address),
      ...option("--orig-port-dst", port === anyPort ? undefined : String(port)),
    ];
    await deleteWithTool([
      ...originalDestination,
      ...option("--reply-src", replyAddress),
      ...option("--reply-port-src", replyPort),
    ]);
  }
}

/**
 * At startup, deletes the UDP flows whose destination no longer matches the nftables table. A flow stops matching if
 * its endpoint was removed, or if it pointed to a socket of the previous proxy process.
 */
export async function deleteStaleFlowsAtStartup(tableSpec: TableSpec, netlink: Netlink | undefined): Promise<void> {
  if (netlink === undefined) {
    await deleteWithTool(["--reply-src", tableSpec.privateAddress]);
    await deleteWithTool(["--orig-dst", tableSpec.serviceCidr]);
    return;
  }
  const isValidFlow = validFlowPredicate(tableSpec);
  deleteMatching(({ address, port, endpoint }) => !isValidFlow(address, port, endpoint), netlink);
}

/** Deletes the IPv6 flows to these UDP ports, so that a client that never pauses finds the port's current relay. */
export async function deleteIpv6Flows(ports: readonly number[], netlink: Netlink | undefined): Promise<void> {
  if (netlink === undefined) for (const port of ports) await deleteWithTool(["-f", "ipv6", "--dport", String(port)]);
  else if (ports.length > 0)
    for (const message of netlink.dump(listIpv6FlowsRequest)) {
      const flow = parseFlow(message, "udp");
      if (flow !== undefined && ports.includes(flow.port)) netlink.request(buildDeleteRequest(flow, true));
    }
}

function deleteMatching(matches: (flow: Flow) => boolean, netlink: Netlink): void {
  for (const message of netlink.dump(listFlowsRequest)) {
    const flow = parseFlow(message, "udp");
    if (flow !== undefined && matches(flow)) netlink.request(buildDeleteRequest(flow));
  }
}

const option = (name: string, value: string | undefined) => (value === undefined ? [] : [name, value]);

/**
 * Deletes UDP flows with the conntrack tool. Failures are ignored, because the tool fails if no flow matches, and may
 * not be installed.
 */
async function deleteWithTool(filterArgs: readonly string[]): Promise<void> {
  await runOrThrow("conntrack", ["-D", "-p", "udp", ...filterArgs]).catch(() => {});
}

/**
 * How long to wait before deleting a conntrack entry. A SYN may be in flight when an endpoint is removed, and the delay
 * gives a live endpoint time to reply.
 */
const replyGraceMs = 200;

/**
 * Deletes, in the background, the conntrack entries of unanswered TCP connection attempts to removed endpoints (usually
 * on a node that is down). Such an entry would otherwise last for two minutes. During that time, the kernel would send
 * retransmitted SYNs, and new connections with the same source port, to the removed endpoint.
 */
export class UnrepliedConnectionCleaner {
  readonly #netlink: Netlink;
  #removedByEndpoint = new Map<string | undefined, StaleEntry[]>();

  constructor(netlink: Netlink) {
    this.#netlink = netlink;
  }

  deleteSoon(removed: readonly StaleEntry[]): void {
    if (removed.length > 0 && this.#removedByEndpoint.size === 0)
      setTimeout(() => this.#scheduleBatch(), replyGraceMs).unref();
    for (const entry of removed)
      this.#removedByEndpoint.set(entry.endpoint, [...(this.#removedByEndpoint.get(entry.endpoint) ?? []), entry]);
  }

  /**
   * Takes the endpoints removed so far as one batch, so that they need only one conntrack dump. Waits for
   * `replyGraceMs` again before the dump, because the last endpoint in the batch may have been removed just now.
   */
  #scheduleBatch(): void {
    const removed = this.#removedByEndpoint;
    this.#removedByEndpoint = new Map();
    setTimeout(() => this.#delete(removed), replyGraceMs).unref();
  }

  #delete(removed: ReadonlyMap<string | undefined, readonly StaleEntry[]>): void {
    try {
      for (const message of this.#netlink.dump(listUnrepliedRequest)) {
        const flow = parseFlow(message, "tcp");
        if (flow === undefined || flow.hasReply) continue;
        if (removed.get(flow.endpoint)?.some((entry) => matchesStaleEntry(flow, entry)))
          this.#netlink.request(buildDeleteRequest(flow));
      }
    } catch {
      // If the deletion fails, the entries expire after their timeout.
    }
  }
}
