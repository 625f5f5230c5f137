import type { Client } from "../../client/client.ts";
import { type Clock, nextAlignedTick, sleep } from "../../env/clock.ts";
import { describeError, type Log } from "../../env/log.ts";
import { type HostReport, hostReportOf, reportPatch } from "../../kinds/core/host_report.ts";
import { nodeKind } from "../../kinds/core/node.ts";

interface ListeningPort {
  readonly protocol: string;
  /** IPv4; 0.0.0.0 is each of the machine's. */
  readonly address: string;
  readonly port: number;
}

export interface HostReportOptions {
  /** Writes to the own Node. */
  readonly client: Client;
  readonly listeningPorts: () => Promise<readonly ListeningPort[]>;
  /** "192.0.2.0/24", sorted. */
  readonly localNetworks: () => readonly string[];
  /** IPv4, sorted. */
  readonly localAddresses?: (() => readonly string[]) | undefined;
  readonly clock: Clock;
  readonly log: Log;
  readonly nodeName: string;
  readonly nodeIp: string;
}

/** The kernel walks its whole table of connections for each look. */
const pollIntervalMs = 30_000;
/** The Node may not be there yet. */
const tryAgainMs = 1000;
/** A program that is updated finds its port as it was. */
const keptForMs = 60_000;
/** So does one that starts later than this process when the machine does. */
const keptAtStartMs = 300_000;

/** "22/TCP", of those that others reach at the node's address. */
function reachedPorts(ports: readonly ListeningPort[], nodeIp: string): string[] {
  const reached = ports.filter(({ address }) => address === "0.0.0.0" || address === nodeIp);
  return reached.map(({ port, protocol }) => `${port}/${protocol}`);
}

const inOrder = (ports: Iterable<string>) =>
  [...ports].sort((a, b) => Number.parseInt(a, 10) - Number.parseInt(b, 10) || (a < b ? -1 : 1));

/**
 * Reports the host's networks and listening ports, above all SSH's, so that no load balancer takes over their traffic.
 * Writes only on a change. If a user removes a port from the report, it is released at once, unless a process listens.
 */
export async function runHostReport(options: HostReportOptions, signal: AbortSignal): Promise<void> {
  const { client, listeningPorts, localNetworks, clock, log, nodeName, nodeIp } = options;
  /** By port, until when it is kept. */
  const kept = new Map<string, number>();
  let told: string | undefined;
  while (!signal.aborted) {
    try {
      const nowMs = clock.monotonicMs();
      if (told === undefined) {
        const before = hostReportOf(await client.get(nodeKind, { name: nodeName }));
        for (const port of before?.ports ?? []) kept.set(port, nowMs + keptAtStartMs);
        told = JSON.stringify(before ?? "nothing");
      } else {
        const stored = await client.get(nodeKind, { name: nodeName }).then(hostReportOf, () => undefined);
        if (stored !== undefined && JSON.stringify(stored) !== told) {
          for (const port of kept.keys())
            if (!stored.ports.includes(port) && told.includes(`"${port}"`)) kept.delete(port);
          told = JSON.stringify(stored);
        }
      }
      for (const port of reachedPorts(await listeningPorts(), nodeIp))
        kept.set(port, Math.max(kept.get(port) ?? 0, nowMs + keptForMs));
      for (const [port, untilMs] of kept) if (nowMs > untilMs) kept.delete(port);
      const otherAddresses = options.localAddresses?.().filter((address) => address !== nodeIp) ?? [];
      const report: HostReport = {
        ports: inOrder(kept.keys()),
        networks: localNetworks(),
        ...(otherAddresses.length > 0 && { otherAddresses }),
      };
      if (JSON.stringify(report) !== told) {
        const body = { metadata: { annotations: reportPatch(report) } };
        await client.patch(nodeKind, { name: nodeName }, "application/merge-patch+json", body);
        told = JSON.stringify(report);
      }
      await nextAlignedTick(clock, pollIntervalMs, signal);
    } catch (error) {
      log.debug("cannot report the host's networks and ports; retrying", { error: describeError(error) });
      await sleep(clock, tryAgainMs, signal);
    }
  }
}
