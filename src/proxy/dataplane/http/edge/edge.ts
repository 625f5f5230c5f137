import type { Clock, Timer } from "../../../../env/clock.ts";
import type { Log } from "../../../../env/log.ts";
import { defaultHttpSettings, type HttpSettings } from "../../../../ingress/http_settings.ts";
import { CidrSet } from "../../../../lib/cidr/cidr_set.ts";
import { ClientLimits, type LimitName } from "../../../../protocols/proxy/client_limits.ts";
import type { ConnectionBudget } from "../../relay/tcp.ts";

const flagByLimit: Readonly<Record<LimitName, string>> = {
  maxConnections: "--ingress-max-connections",
  maxConnectionsPerClient: "--ingress-max-connections-per-client",
  maxBufferedBytes: "--ingress-max-buffer",
  maxBufferedBytesPerClient: "--ingress-max-buffer-per-client",
};
/** Each warning is logged at most this often, so that a client cannot fill the disk. */
const warnIntervalMs = 60_000;

export interface ConnectionWithTimeouts {
  /** Enforces the connection's timeouts. Called about once a second. */
  checkTimeouts(nowMs: number): void;
}

/** The client-facing state that all listeners share: settings, limits, and the timer that checks every connection. */
export class SharedListenerState {
  settings = defaultHttpSettings;
  trustedProxies = new CidrSet([]);
  proxyProtocolFrom = new CidrSet([]);
  readonly clientLimits = new ClientLimits(defaultHttpSettings, (limit, client) =>
    this.#warnLimitExceeded(limit, client),
  );
  /** The limit on open connections (file descriptors). It is shared with the proxy that forwards Service traffic. */
  readonly connectionBudget: ConnectionBudget;
  readonly clock: Clock;
  readonly #log: Log;
  readonly #connections = new Set<ConnectionWithTimeouts>();
  readonly #lastWarningMs = new Map<string, number>();
  #timer: Timer | undefined;

  constructor(clock: Clock, log: Log, budget: ConnectionBudget) {
    this.clock = clock;
    this.#log = log;
    this.connectionBudget = budget;
  }

  configure(overrides: Partial<HttpSettings> | undefined): void {
    this.settings = { ...defaultHttpSettings, ...overrides };
    this.clientLimits.limits = this.settings;
    this.trustedProxies = new CidrSet(this.settings.trustedProxies);
    this.proxyProtocolFrom = new CidrSet(this.settings.proxyProtocolFrom);
  }

  startTimeoutChecks(connection: ConnectionWithTimeouts): void {
    this.#connections.add(connection);
    this.#scheduleCheck();
  }

  stopTimeoutChecks(connection: ConnectionWithTimeouts): void {
    this.#connections.delete(connection);
  }

  warnRateLimited(message: string, fields: Readonly<Record<string, string | number>>): void {
    const nowMs = this.clock.monotonicMs();
    if (nowMs - (this.#lastWarningMs.get(message) ?? Number.NEGATIVE_INFINITY) < warnIntervalMs) return;
    this.#lastWarningMs.set(message, nowMs);
    this.#log.warn(message, fields);
  }

  #warnLimitExceeded(limit: LimitName, client: string): void {
    const action = limit.startsWith("maxConnections") ? "rejected a connection" : "reset a slow connection";
    const hint = limit.endsWith("PerClient") ? ", or add the client to --ingress-trusted-proxies if it is a proxy" : "";
    this.warnRateLimited(`${action} because ${flagByLimit[limit]} was reached; raise the limit${hint}`, {
      client,
      limit: this.settings[limit],
    });
  }

  #scheduleCheck(): void {
    if (this.#timer !== undefined) return;
    const { idleTimeoutMs, headerTimeoutMs, bodyTimeoutMs } = this.settings;
    // The interval is a quarter of the shortest timeout, but at most one second.
    this.#timer = this.clock.schedule(Math.min(4000, idleTimeoutMs, headerTimeoutMs, bodyTimeoutMs) / 4, () => {
      this.#timer = undefined;
      if (this.#connections.size > 0) this.#scheduleCheck();
      const nowMs = this.clock.monotonicMs();
      for (const connection of this.#connections) connection.checkTimeouts(nowMs);
    });
  }
}
