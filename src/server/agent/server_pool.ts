/** Maintains the agent's tunnels to all servers, and chooses the server that receives the agent's API requests. */

import { abortAfter, sleep, type Timer } from "../../env/clock.ts";
import type { Env } from "../../env/env.ts";
import { type ClientTls, type RawConnection, readBodyText } from "../../env/http.ts";
import { describeError } from "../../env/log.ts";
import { parseStatusError } from "../../kinds/meta/read_status.ts";
import { StatusError } from "../../kinds/meta/status_error.ts";
import { backoffDelayMs } from "../../lib/backoff.ts";
import { versionHeader } from "../../lib/version.ts";
import { Tunnel, type TunnelOptions } from "../../protocols/tunnel/tunnel.ts";
import { agentPaths, clonedReason, hostIdHeader, removedReason, tunnelProtocol } from "../tunnel/agent_protocol.ts";
import { version } from "../version.ts";

export interface ServerPoolOptions extends Pick<Env, "clock" | "random" | "log" | "httpRelay"> {
  /** The agent's current credentials. */
  tls(): ClientTls;
  readonly serve: TunnelOptions["serve"];
  /** Identifies this host to the servers, which use the ID to detect cloned hosts. It is sent as an HTTP header. */
  readonly hostId: string;
  /**
   * Called if a server reports that this agent was removed from the cluster, or that another host is already connected
   * as this agent.
   */
  onRejected(error: StatusError): void;
}

export interface ConnectedServer {
  readonly url: string;
  readonly tunnel: Tunnel;
}

/** The server that gets API requests. */
export interface PreferredServer extends ConnectedServer {
  /** Aborted when this server stops being the preferred server. */
  readonly supersededSignal: AbortSignal;
}

const dialTimeoutMs = 10_000;
/** The maximum reconnect delay; jitter can double it. It must stay well below the node controller's grace period. */
const maxRedialMs = 2000;
/** After the last tunnel is lost, requests wait this long for a new tunnel. After that, requests fail immediately. */
const reconnectGraceMs = 5000;
/**
 * The minimum time between two changes of the preferred server. It prevents constant switching when all servers fail
 * requests, for example without a quorum.
 */
const minSwitchIntervalMs = 3000;

/** Longer than a restart of a server. */
const fallbackAfterMs = 15_000;

export class ServerPool {
  readonly #options: ServerPoolOptions;
  readonly #signal: AbortSignal;
  readonly #dialers = new Map<string, AbortController>();
  readonly #connected = new Map<string, Tunnel>();
  #preferred: { readonly server: PreferredServer; readonly abort: AbortController } | undefined;
  /** When `#preferred` last changed. */
  #preferredSinceMs: number;
  #fallbackUrls: readonly string[] = [];
  #fallbackTimer: Timer | undefined;
  readonly #connectionWaiters = new Set<() => void>();

  /**
   * Aborting `signal` makes `preferredServer` and `untilConnected` stop waiting for a connection. It does not close the
   * tunnels; `close` does that.
   */
  constructor(options: ServerPoolOptions, signal: AbortSignal) {
    this.#options = options;
    this.#signal = signal;
    this.#preferredSinceMs = options.clock.monotonicMs();
  }

  /**
   * Connects to these servers, and disconnects from all others. `fallbackUrls` are dialled too if no server answers for
   * some time, until the next call.
   */
  setServers(urls: readonly string[], fallbackUrls: readonly string[] = []): void {
    this.#fallbackUrls = fallbackUrls;
    this.#dialOnly(urls);
    this.#scheduleFallback();
  }

  #scheduleFallback(): void {
    this.#fallbackTimer?.cancel();
    if (this.#fallbackUrls.length === 0 || this.#signal.aborted) return;
    this.#fallbackTimer = this.#options.clock.schedule(fallbackAfterMs, () => {
      if (this.#preferred === undefined) this.#dialOnly([...this.urls(), ...this.#fallbackUrls]);
    });
  }

  #dialOnly(urls: readonly string[]): void {
    for (const [url, dialer] of this.#dialers)
      if (!urls.includes(url)) {
        dialer.abort();
        this.#dialers.delete(url);
      }
    for (const url of urls)
      if (!this.#dialers.has(url)) {
        const dialer = new AbortController();
        this.#dialers.set(url, dialer);
        void this.#stayConnected(url, dialer.signal);
      }
  }

  close(): void {
    this.setServers([]);
  }

  urls(): string[] {
    return [...this.#dialers.keys()];
  }

  connectedServers(): ConnectedServer[] {
    return [...this.#connected].map(([url, tunnel]) => ({ url, tunnel }));
  }

  /**
   * Returns the preferred server, waiting briefly for a connection if needed. Throws StatusError 503 if no server is
   * connected.
   */
  async preferredServer(): Promise<PreferredServer> {
    const { clock } = this.#options;
    const remainingMs = this.#preferredSinceMs + reconnectGraceMs - clock.monotonicMs();
    if (this.#preferred === undefined && remainingMs > 0) {
      const timeout = abortAfter(clock, remainingMs);
      await this.untilConnected(timeout.signal).finally(() => timeout.cancel());
    }
    if (this.#preferred !== undefined) return this.#preferred.server;
    throw new StatusError(503, "ServiceUnavailable", `no server is reachable (${this.urls().join(", ")})`);
  }

  /** Resolves when a server is connected, or when `signal` or the pool's own signal is aborted. */
  untilConnected(signal: AbortSignal): Promise<void> {
    const signals = [signal, this.#signal];
    if (this.#preferred !== undefined || signals.some(({ aborted }) => aborted)) return Promise.resolve();
    return new Promise((resolve) => {
      const done = () => {
        this.#connectionWaiters.delete(done);
        for (const abortSignal of signals) abortSignal.removeEventListener("abort", done);
        resolve();
      };
      this.#connectionWaiters.add(done);
      for (const watchedSignal of signals) watchedSignal.addEventListener("abort", done);
    });
  }

  /**
   * Switches to the next server. Call it when `server` is connected but fails requests, for example because it is
   * partitioned from the other servers.
   */
  reportFailure(server: PreferredServer): void {
    const urls = [...this.#connected.keys()];
    if (server.supersededSignal.aborted || urls.length < 2) return;
    if (this.#options.clock.monotonicMs() - this.#preferredSinceMs < minSwitchIntervalMs) return;
    this.#setPreferred(urls[(urls.indexOf(server.url) + 1) % urls.length]);
  }

  #setPreferred(url: string | undefined): void {
    const { clock, log } = this.#options;
    const previous = this.#preferred;
    const tunnel = url === undefined ? undefined : this.#connected.get(url);
    const abort = new AbortController();
    this.#preferred = url && tunnel ? { server: { url, tunnel, supersededSignal: abort.signal }, abort } : undefined;
    this.#preferredSinceMs = clock.monotonicMs();
    previous?.abort.abort();
    if (this.#preferred === undefined) this.#scheduleFallback();
    if (this.#signal.aborted) return;
    if (this.#preferred === undefined) log.warn("no server is reachable; pods keep running");
    else {
      log.info("sending API requests to a server", { server: url });
      for (const done of [...this.#connectionWaiters]) done();
    }
  }

  /**
   * Connects to the server, and reconnects with backoff, until `signal` is aborted or the agent is rejected. Never
   * throws.
   */
  async #stayConnected(url: string, signal: AbortSignal): Promise<void> {
    const { clock, random, log, onRejected } = this.#options;
    for (let failures = 0; !signal.aborted;) {
      try {
        const reason = await this.#runTunnel(url, await this.#dial(url, signal), signal);
        if (!signal.aborted) log.warn("lost the connection to a server; reconnecting", { server: url, reason });
        failures = 0;
      } catch (error) {
        if (signal.aborted) return;
        if (error instanceof StatusError && [removedReason, clonedReason].includes(error.reason))
          return onRejected(error);
        const level = failures++ === 0 ? "warn" : "debug";
        log[level]("cannot connect to a server; retrying", { server: url, error: describeError(error) });
      }
      await sleep(clock, backoffDelayMs(Math.min(failures, 10), 100, maxRedialMs) * (1 + random.fraction()), signal);
    }
  }

  /** Runs a tunnel over the connection until the tunnel closes, and returns the reason why it closed. */
  async #runTunnel(url: string, connection: RawConnection, signal: AbortSignal): Promise<string> {
    const { clock, random, serve } = this.#options;
    const tunnel = new Tunnel({ connection, clock, serve, isDialer: true });
    const close = () => tunnel.close("the agent no longer uses this server");
    signal.addEventListener("abort", close);
    if (signal.aborted) close();
    this.#connected.set(url, tunnel);
    if (this.#preferred === undefined) this.#setPreferred(url);
    const reason = await tunnel.closed;
    signal.removeEventListener("abort", close);
    if (this.#connected.get(url) === tunnel) this.#connected.delete(url);
    if (this.#preferred?.server.tunnel === tunnel) {
      // Pick the next server at random, so that the agents of a failed server spread over the remaining ones.
      const urls = [...this.#connected.keys()];
      this.#setPreferred(urls[Math.floor(random.fraction() * urls.length)]);
    }
    return reason;
  }

  async #dial(url: string, signal: AbortSignal): Promise<RawConnection> {
    const { httpRelay, clock, tls, hostId } = this.#options;
    // Use a separate controller that follows `signal` only while the dial is in progress. If the request used `signal`
    // itself, an abort after the HTTP upgrade would cut the established tunnel's connection.
    const attempt = new AbortController();
    const cancel = () => attempt.abort();
    const timeout = clock.schedule(dialTimeoutMs, cancel);
    signal.addEventListener("abort", cancel);
    try {
      const { status, body, upgradedConnection } = await httpRelay.send({
        url: url + agentPaths.tunnel,
        method: "GET",
        headers: new Headers({
          connection: "Upgrade",
          upgrade: tunnelProtocol,
          [hostIdHeader]: hostId,
          [versionHeader]: version,
        }),
        body: null,
        tls: tls(),
        signal: attempt.signal,
      });
      if (upgradedConnection !== undefined) return upgradedConnection;
      throw parseStatusError(status, await readBodyText(body, 64 * 1024));
    } catch (error) {
      throw attempt.signal.aborted ? new Error(`no response within ${dialTimeoutMs / 1000} s`) : error;
    } finally {
      timeout.cancel();
      signal.removeEventListener("abort", cancel);
    }
  }
}
