/** Refuses the tunnels of agents that are too old. An agent is judged by the version that its process reports. */
import { createNodeRpcClient } from "../../cluster/rpc/client.ts";
import { upgradeOperation } from "../../cluster/upgrade/node_protocol.ts";
import { type Clock, sleep } from "../../env/clock.ts";
import type { Log } from "../../env/log.ts";
import { StatusError } from "../../kinds/meta/status_error.ts";
import { isTooOldPeer, tooOldPeerReason } from "../../lib/peers/oldest_peer.ts";
import type { Tunnel } from "../../protocols/tunnel/tunnel.ts";
import { callOperationViaTunnel } from "../tunnel/operation_stream.ts";

const askTimeoutMs = 2000;
const askAgainMs = 2000;
/** After a refusal, an agent gets no new tunnel for this long. It would otherwise reconnect several times a second. */
const refusalMs = 10_000;

export class VersionGate {
  readonly #clock: Clock;
  readonly #log: Log;
  readonly #refusals = new Map<string, { readonly version: string; readonly atMs: number }>();

  constructor({ clock, log }: { readonly clock: Clock; readonly log: Log }) {
    this.#clock = clock;
    this.#log = log;
  }

  /** The version with which the agent was last refused, unless it has reported a permitted one since. */
  refusedVersionOf(agent: string): string | undefined {
    return this.#refusals.get(agent)?.version;
  }

  /** Throws a 409 error if the agent must not open a tunnel. Agents of 0.6.0 and earlier send no `version`. */
  admit(agent: string, version: string | undefined): void {
    if (version !== undefined) this.#judge(agent, version);
    const refusal = this.#refusals.get(agent);
    if (refusal !== undefined && this.#clock.monotonicMs() - refusal.atMs < refusalMs)
      throw new StatusError(409, "VersionTooOld", tooOldPeerReason(refusal.version));
  }

  /**
   * Asks an agent of 0.6.0 or earlier for its version, and closes the tunnel if it is too old. Resolves to false if it
   * is. An agent cannot answer until the tunnel has served its first requests, so it is accepted and asked again.
   */
  async check(agent: string, tunnel: Tunnel): Promise<boolean> {
    const isPermitted = await this.#ask(agent, tunnel);
    if (isPermitted === undefined) void this.#askUntilKnown(agent, tunnel);
    return isPermitted ?? true;
  }

  async #askUntilKnown(agent: string, tunnel: Tunnel): Promise<void> {
    const closed = new AbortController();
    void tunnel.closed.then(() => closed.abort());
    do await sleep(this.#clock, askAgainMs, closed.signal);
    while (!closed.signal.aborted && (await this.#ask(agent, tunnel)) === undefined);
  }

  /** Resolves to whether the agent is permitted, or to undefined if it gives no answer. */
  async #ask(agent: string, tunnel: Tunnel): Promise<boolean | undefined> {
    const rpc = createNodeRpcClient(
      (call) => callOperationViaTunnel(tunnel, { ...call, access: "servers" }),
      this.#clock,
    );
    const status = await rpc
      .call(agent, upgradeOperation, { type: "status" }, { timeoutMs: askTimeoutMs })
      .catch(() => undefined);
    if (status === undefined) return undefined;
    if (this.#judge(agent, status.version)) return true;
    tunnel.close(tooOldPeerReason(status.version));
    return false;
  }

  #judge(agent: string, version: string): boolean {
    if (!isTooOldPeer(version)) {
      this.#refusals.delete(agent);
      return true;
    }
    if (this.refusedVersionOf(agent) !== version)
      this.#log.warn("refused an agent that is too old", { agent, version });
    this.#refusals.set(agent, { version, atMs: this.#clock.monotonicMs() });
    return false;
  }
}
