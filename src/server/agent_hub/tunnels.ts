/**
 * Tracks the tunnels that agents have opened to this server. If an agent has no tunnel here, finds another server that
 * can reach the agent.
 */
import { sleep } from "../../env/clock.ts";
import type { Env } from "../../env/env.ts";
import { describeError } from "../../env/log.ts";
import type { Tunnel } from "../../protocols/tunnel/tunnel.ts";
import type { Servers } from "../members/membership.ts";
import type { AgentHost, AgentRegistry } from "./registry.ts";

export interface AgentTunnelsOptions extends Pick<Env, "clock" | "log"> {
  readonly registry: AgentRegistry;
  readonly servers: Pick<Servers, "isReachable" | "urlOf">;
  /** The name of this server. */
  readonly nodeName: string;
}

export interface OpenTunnel {
  readonly tunnel: Tunnel;
  readonly host: AgentHost;
}

/**
 * The minimum time between two writes of this server's list of connected agents to the store. It batches the writes
 * when all agents reconnect after a restart.
 */
const minPublishIntervalMs = 250;
const retryMs = 2000;

export class AgentTunnels {
  readonly #options: AgentTunnelsOptions;
  /**
   * The open tunnels of each agent, oldest first. An agent has several if it knows this server by several addresses, or
   * has just reconnected.
   */
  readonly #tunnels = new Map<string, readonly OpenTunnel[]>();
  #wake = () => {};

  constructor(options: AgentTunnelsOptions) {
    this.#options = options;
  }

  /** Registers the tunnel for as long as it is open. Resolves when it has closed. */
  async registerUntilClosed(agent: string, host: AgentHost, tunnel: Tunnel): Promise<void> {
    const { log } = this.#options;
    const { address } = host;
    this.#tunnels.set(agent, [...this.tunnelsTo(agent), { tunnel, host }]);
    log.info("an agent connected", { agent, address });
    this.#wake();
    const reason = await tunnel.closed;
    const remaining = this.tunnelsTo(agent).filter((other) => other.tunnel !== tunnel);
    if (remaining.length === 0) this.#tunnels.delete(agent);
    else this.#tunnels.set(agent, remaining);
    log.info("an agent disconnected", { agent, address, reason });
    this.#wake();
  }

  /** Returns this server's newest tunnel to the agent. */
  newestTunnelTo(agent: string): Tunnel | undefined {
    return this.#tunnels.get(agent)?.at(-1)?.tunnel;
  }

  /** All of this server's own tunnels to the agent. */
  tunnelsTo(agent: string): readonly OpenTunnel[] {
    return this.#tunnels.get(agent) ?? [];
  }

  /** Whether another host (not `hostId`) is using this agent's identity in a tunnel to any reachable server. */
  hasOtherHost(agent: string, hostId: string): boolean {
    const { registry, nodeName } = this.#options;
    const otherServers = this.serversOf(agent).filter((server) => server !== nodeName);
    return [
      ...this.tunnelsTo(agent).map(({ host }) => host.id),
      ...otherServers.flatMap((server) => registry.agentsConnectedTo(server).get(agent) ?? []),
    ].some((id) => id !== hostId);
  }

  /** The reachable servers that have a tunnel to the agent, sorted. */
  serversOf(agent: string): string[] {
    const { registry, servers, nodeName } = this.#options;
    const others = registry.serversOf(agent).filter((name) => name !== nodeName && servers.isReachable(name) === true);
    return [...others, ...(this.#tunnels.has(agent) ? [nodeName] : [])].sort();
  }

  /** Whether any server has a tunnel to the node; undefined if the node is not an agent. */
  isConnected(nodeName: string): boolean | undefined {
    return this.#options.registry.get(nodeName) && this.serversOf(nodeName).length > 0;
  }

  /** The URL of another server that can reach the agent. */
  forwardingUrlFor(agent: string): string | undefined {
    const { registry, servers, nodeName } = this.#options;
    // Just after a tunnel closes, the store may still list this server as connected to the agent. Do not forward during
    // that time, because the other server could forward the request back here in a loop.
    if (registry.agentsConnectedTo(nodeName).has(agent)) return undefined;
    const server = this.serversOf(agent).find((name) => name !== nodeName);
    return server === undefined ? undefined : servers.urlOf(server);
  }

  /** Keeps this server's list of connected agents up to date in the store, until `signal` is aborted. */
  async run(signal: AbortSignal): Promise<void> {
    const { registry, nodeName, clock, log } = this.#options;
    const wake = () => this.#wake();
    const unsubscribe = registry.onChange(wake);
    signal.addEventListener("abort", wake, { once: true });
    while (!signal.aborted) {
      const connected = new Map(
        [...this.#tunnels].map(([agent, openTunnels]) => [agent, openTunnels.at(-1)?.host.id ?? ""]),
      );
      const published = registry.agentsConnectedTo(nodeName);
      if (connected.size === published.size && [...connected].every(([agent, host]) => published.get(agent) === host)) {
        await new Promise<void>((resolve) => {
          this.#wake = resolve;
        });
        continue;
      }
      try {
        await registry.publishTunnels(nodeName, connected);
        await sleep(clock, minPublishIntervalMs, signal);
      } catch (error) {
        log.debug("cannot publish the connected agents; retrying", { error: describeError(error) });
        await sleep(clock, retryMs, signal);
      }
    }
    unsubscribe();
  }

  closeAll(reason: string): void {
    for (const { tunnel } of [...this.#tunnels.values()].flat()) tunnel.close(reason);
  }
}
