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

/** At a start: flows that lead elsewhere than the table would lead them, for their endpoint left, or the proxy that served them. */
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

/** Fails when there was no such flow, and when the tool is not installed. */
async function forget(which: readonly string[]): Promise<void> {
  await runOrThrow("conntrack", ["-D", "-p", "udp", ...which]).catch(() => {});
}

/** By then an endpoint that lives has answered the calls that were under way when it left. */
const answerMs = 200;

/**
 * Calls by TCP to an endpoint that left and never answered them: its node is lost. The kernel would lead there each repetition of their first packet, and
 * for two minutes each new call that comes from the same port. Forgotten, they reach an endpoint of now. Nobody waits for it.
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

  /** All that have left meanwhile share one look at the kernel's table, when the last of them has had its time. */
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
      // They end by their time-out then.
    }
  }
}
