import type { Client } from "../../client/client.ts";
import { type Clock, sleep, sleepUntilNextTick } from "../../env/clock.ts";
import { describeError, type Log } from "../../env/log.ts";
import { nodeKind } from "../../kinds/core/node.ts";
import { type HostReport, hostReportOf, hostReportPatch } from "../../wherry_api/node/host_report.ts";

interface ListeningPort {
  readonly protocol: string;
  /** An IPv4 address. 0.0.0.0 means all of the host's addresses. */
  readonly address: string;
  readonly port: number;
}

export interface HostReportOptions {
  /** A client that is allowed to update this host's Node object. */
  readonly client: Client;
  readonly listeningPorts: () => Promise<readonly ListeningPort[]>;
  /** The host's networks, such as "192.0.2.0/24", sorted. */
  readonly localNetworks: () => readonly string[];
  /** The host's IPv4 addresses, sorted. */
  readonly localAddresses?: (() => readonly string[]) | undefined;
  readonly localIpv6Addresses?: (() => readonly string[]) | undefined;
  readonly closedToIpv6?: (() => readonly string[]) | undefined;
  readonly clock: Clock;
  readonly log: Log;
  readonly nodeName: string;
  readonly nodeIp: string;
}

/**
 * How often to list the listening ports. The interval is long because each listing makes the kernel walk its entire
 * socket table.
 */
const pollIntervalMs = 30_000;
/** The delay after a failure, for example because the Node does not exist yet. */
const retryMs = 1000;
/** How long a port stays in the report after it is closed. This keeps the port reserved while its service restarts. */
const retentionMs = 60_000;
/**
 * How long the ports that were reported before this process started stay in the report, even if they are closed. After
 * a reboot, a service such as sshd may start listening later than this process.
 */
const startupRetentionMs = 300_000;

/** The ports that are reachable at the node's IP, in the form "22/TCP". */
function reachablePorts(ports: readonly ListeningPort[], nodeIp: string): string[] {
  const reachable = ports.filter(({ address }) => address === "0.0.0.0" || address === nodeIp);
  return reachable.map(({ port, protocol }) => `${port}/${protocol}`);
}

const sortPorts = (ports: Iterable<string>) =>
  [...ports].sort((a, b) => Number.parseInt(a, 10) - Number.parseInt(b, 10) || (a < b ? -1 : 1));

/**
 * Publishes the host's networks and listening ports in Node annotations, so that no LoadBalancer Service takes over a
 * port that the host uses, such as the SSH port. The Node is updated only when the report changes. If a user removes a
 * port from the annotation, the port is released immediately unless a process is still listening on it.
 */
export async function runHostReport(options: HostReportOptions, signal: AbortSignal): Promise<void> {
  const { client, listeningPorts, localNetworks, clock, log, nodeName, nodeIp } = options;
  /** When each port's entry expires. */
  const expiries = new Map<string, number>();
  let lastReportJson: string | undefined;
  while (!signal.aborted) {
    try {
      const nowMs = clock.monotonicMs();
      if (lastReportJson === undefined) {
        const previousReport = hostReportOf(await client.get(nodeKind, { name: nodeName }));
        for (const port of previousReport?.ports ?? []) expiries.set(port, nowMs + startupRetentionMs);
        lastReportJson = JSON.stringify(previousReport ?? "nothing");
      } else {
        const stored = await client.get(nodeKind, { name: nodeName }).then(hostReportOf, () => undefined);
        if (stored !== undefined && JSON.stringify(stored) !== lastReportJson) {
          // Release the ports that a user has removed from the annotation.
          for (const port of expiries.keys())
            if (!stored.ports.includes(port) && lastReportJson.includes(`"${port}"`)) expiries.delete(port);
          lastReportJson = JSON.stringify(stored);
        }
      }
      for (const port of reachablePorts(await listeningPorts(), nodeIp))
        expiries.set(port, Math.max(expiries.get(port) ?? 0, nowMs + retentionMs));
      for (const [port, untilMs] of expiries) if (nowMs > untilMs) expiries.delete(port);
      const otherAddresses = options.localAddresses?.().filter((address) => address !== nodeIp) ?? [];
      const ipv6Addresses = options.localIpv6Addresses?.() ?? [];
      const closedToIpv6 = options.closedToIpv6?.() ?? [];
      const report: HostReport = {
        ports: sortPorts(expiries.keys()),
        networks: localNetworks(),
        ...(otherAddresses.length > 0 && { otherAddresses }),
        ...(ipv6Addresses.length > 0 && { ipv6Addresses }),
        ...(closedToIpv6.length > 0 && { closedToIpv6 }),
      };
      if (JSON.stringify(report) !== lastReportJson) {
        const body = { metadata: { annotations: hostReportPatch(report) } };
        await client.patch(nodeKind, { name: nodeName }, "application/merge-patch+json", body);
        lastReportJson = JSON.stringify(report);
      }
      await sleepUntilNextTick(clock, pollIntervalMs, signal);
    } catch (error) {
      log.debug("cannot report the host's networks and ports; retrying", { error: describeError(error) });
      await sleep(clock, retryMs, signal);
    }
  }
}
