/**
 * Ensures that only one host at a time can connect as a given agent, so that a clone (a host with a copy of the agent's
 * data directory) runs no pods. The admitted host is saved in the agent's record, and is called the "recorded host".
 * See ../records/DESIGN.md.
 */
import { rfc3339, sleep } from "../../env/clock.ts";
import type { Env } from "../../env/env.ts";
import { describeError } from "../../env/log.ts";
import { StatusError } from "../../kinds/meta/status_error.ts";
import { StoreError } from "../../store/store.ts";
import { clonedReason } from "../tunnel/agent_protocol.ts";
import type { AgentHost, AgentRecord, AgentRegistry } from "./registry.ts";
import type { AgentTunnels } from "./tunnels.ts";

export interface HostGateOptions extends Pick<Env, "clock" | "log"> {
  readonly registry: AgentRegistry;
  readonly tunnels: AgentTunnels;
}

/**
 * The longest time that data is assumed to need from an agent to this server. `#probeOtherHosts` considers a host alive
 * if data arrives from it. Data that arrives in the first `maxTransitMs` of a probe is ignored, because the host may
 * have sent it just before it died.
 */
const maxTransitMs = 1000;
/**
 * How long a probe waits for data. This must leave time for a ping to arrive after the initial `maxTransitMs`. It must
 * also be well below the agent's dial timeout, because the connecting host waits for the probe.
 */
const probeMs = 4500;
const probeStepMs = 100;
/**
 * How long the recorded host has to connect before another host may replace it. The period begins when this server
 * starts, or when the recorded host is admitted, whichever is later.
 */
const connectGraceMs = 5000;
/**
 * How long the original host must be disconnected before a known clone may take over. The delay stops the clone from
 * taking over while the original merely restarts or reboots.
 */
const cloneWaitMs = 300_000;

const retryLaterError = (message: string) => new StatusError(503, "ServiceUnavailable", message, {});

export class HostGate {
  readonly #options: HostGateOptions;
  readonly #startedMs: number;
  /**
   * For each agent: the ID of its recorded host, when this server first saw that ID, and when the agent lost its last
   * tunnel.
   */
  readonly #hostStates = new Map<
    string,
    { hostId: string | undefined; sinceMs: number; disconnectedAtMs: number | undefined }
  >();

  constructor(options: HostGateOptions) {
    this.#options = options;
    this.#startedMs = options.clock.monotonicMs();
    this.#updateHostStates();
    options.registry.onChange(() => this.#updateHostStates());
  }

  /** Resolves if the host may open a tunnel now. Throws 409 if the host is a clone, and 503 if it must retry later. */
  async admit(agent: AgentRecord, host: AgentHost): Promise<void> {
    const { registry, tunnels } = this.#options;
    const { name } = agent;
    await this.#probeOtherHosts(agent, host);
    if (tunnels.hasOtherHost(name, host.id))
      throw retryLaterError(
        `the agent "${name}" is still connected from another host, or from before its host restarted`,
      );
    const recordedHost = registry.get(name)?.host;
    // Admit the recorded host without a write, so that an agent can reconnect while the store has no quorum.
    if ((recordedHost?.id ?? "") === host.id) return;
    if (recordedHost !== undefined) this.#throwIfTooEarlyToReplace(agent, recordedHost, host);
    const stored = await registry.read(name);
    const recordChangedError = retryLaterError(`the record of the agent "${name}" has just changed`);
    if (stored?.record.id !== agent.id) throw recordChangedError;
    if (stored.record.host?.id === host.id) return;
    if (stored.record.host?.id !== recordedHost?.id) throw recordChangedError;
    const mayAdmit = await registry.replace(stored, { ...stored.record, host }).catch((error: unknown) => {
      // Admit the host even if the store's disk is full, because a rebooted agent must still be able to start its pods.
      if (error instanceof StoreError && error.code === "NoSpace") return true;
      throw error;
    });
    if (!mayAdmit) throw recordChangedError;
  }

  /**
   * If another host is connected to this server as the same agent, waits up to `probeMs` for its tunnels to close.
   * Throws 409 if that host proves to be alive, because `host` is then a clone.
   */
  async #probeOtherHosts(agent: AgentRecord, host: AgentHost): Promise<void> {
    const { tunnels, clock } = this.#options;
    const probeStartMs = clock.monotonicMs();
    while (clock.monotonicMs() - probeStartMs < probeMs) {
      const others = tunnels.tunnelsTo(agent.name).filter((openTunnel) => openTunnel.host.id !== host.id);
      if (others.length === 0) return;
      const alive = others.find(({ tunnel }) => tunnel.lastReceivedAtMs > probeStartMs + maxTransitMs);
      if (alive !== undefined) return this.#rejectClone(agent, alive.host, host);
      await sleep(clock, probeStepMs);
    }
  }

  async #rejectClone({ name, id }: AgentRecord, original: AgentHost, host: AgentHost): Promise<never> {
    const { registry, clock, log } = this.#options;
    log.warn("rejected a clone of an agent", { agent: name, clone: host.address, original: original.address });
    try {
      const stored = await registry.read(name);
      const clone = { ...host, refusedAt: rfc3339(clock.now()) };
      if (stored?.record.id === id) await registry.replace(stored, { ...stored.record, clone });
    } catch (error) {
      log.debug("cannot record a clone of an agent", { agent: name, error: describeError(error) });
    }
    const message = `the agent "${name}" is already connected from another host (${original.address})`;
    throw new StatusError(409, clonedReason, message, {});
  }

  /** Throws 503 if it is too early for `host` to replace the recorded host, which may still reconnect. */
  #throwIfTooEarlyToReplace({ name, clone }: AgentRecord, recordedHost: AgentHost, host: AgentHost): void {
    // Refresh `#hostStates`, which is otherwise updated only when the registry changes. If another server fails, its
    // agents are disconnected without any change to the registry.
    this.#updateHostStates();
    const nowMs = this.#options.clock.monotonicMs();
    const { sinceMs = this.#startedMs, disconnectedAtMs = nowMs } = this.#hostStates.get(name) ?? {};
    if (nowMs - sinceMs < connectGraceMs)
      throw retryLaterError(`waiting for the last host of the agent "${name}" to connect`);
    if (clone?.id === host.id && nowMs - disconnectedAtMs < cloneWaitMs)
      throw retryLaterError(
        `this host was rejected as a clone of the agent "${name}". It is admitted once the other host ` +
          `(${recordedHost.address}) has been disconnected for ${cloneWaitMs / 60_000} minutes`,
      );
  }

  #updateHostStates(): void {
    const { registry, tunnels, clock } = this.#options;
    const nowMs = clock.monotonicMs();
    for (const name of this.#hostStates.keys()) if (registry.get(name) === undefined) this.#hostStates.delete(name);
    for (const { name, host } of registry.list()) {
      const before = this.#hostStates.get(name);
      const sinceMs = before !== undefined && before.hostId === host?.id ? before.sinceMs : nowMs;
      const disconnectedAtMs = tunnels.serversOf(name).length > 0 ? undefined : (before?.disconnectedAtMs ?? nowMs);
      this.#hostStates.set(name, { hostId: host?.id, sinceMs, disconnectedAtMs });
    }
  }
}
