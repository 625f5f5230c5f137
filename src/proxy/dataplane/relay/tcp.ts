import type { Clock, Timer } from "../../../env/clock.ts";
import type { Balancer } from "../../balancer.ts";
import type { EndpointAddress, RelayOptions } from "../../state.ts";
import { proxyProtocolHeader } from "./proxy_protocol.ts";
import { RelayedConnection } from "./relay.ts";
import type { TcpSockets } from "./stream.ts";

/** How many connections the process may hold; each costs two file descriptors. */
export interface ConnectionBudget {
  readonly limit: number;
  open: number;
  /** Connections that were reset because the limit was reached. */
  refused: number;
}

export interface TcpListenerOptions {
  readonly sockets: TcpSockets;
  readonly clock: Clock;
  readonly address: string;
  /** The port to listen on. If it is 0, the kernel chooses a free port. */
  readonly port: number;
  readonly balancer: Balancer;
  readonly budget: ConnectionBudget;
  /** Returns the Service's current options for the userspace proxy, such as its connection limit. */
  readonly relayOptions?: () => RelayOptions;
  /** The address that clients connect to, for the PROXY protocol header. */
  readonly frontend?: EndpointAddress;
  readonly connectTimeoutMs?: number;
  readonly maxAttempts?: number;
}

export interface TcpListener {
  readonly port: number;
  /** The number of open connections, which may outlive `stop`. */
  readonly connections: number;
  /** Stops accepting connections. Open connections continue until they close. */
  stop(): void;
  /** Resets all open connections. */
  abort(): void;
}

/**
 * The interval of the sweep that enables TCP keepalive on all open connections. Enabling keepalive on accept would cost
 * system calls for every connection. With a sweep, most short connections close before they incur that cost.
 */
const keepAliveSweepIntervalMs = 30_000;

export async function listenTcp(options: TcpListenerOptions): Promise<TcpListener> {
  const { sockets, balancer, budget, clock } = options;
  const openConnections = new Set<RelayedConnection>();
  let sweepTimer: Timer | undefined;
  const scheduleSweep = () => {
    sweepTimer ??= clock.schedule(keepAliveSweepIntervalMs, () => {
      sweepTimer = undefined;
      for (const connection of openConnections) connection.enableKeepAlive();
      if (openConnections.size > 0) scheduleSweep();
    });
  };
  const listener = await sockets.listen(options.address, options.port, (stream, clientAddress, clientPort) => {
    const { maxConnections = Number.POSITIVE_INFINITY, proxyProtocol: proxyProtocolVersion } =
      options.relayOptions?.() ?? {};
    if (budget.open >= budget.limit || openConnections.size >= maxConnections) {
      budget.refused++;
      queueMicrotask(() => stream.reset());
      return noopEvents;
    }
    budget.open++;
    const connection: RelayedConnection = new RelayedConnection(stream, clientAddress, {
      sockets,
      balancer,
      clock,
      connectTimeoutMs: options.connectTimeoutMs ?? 2000,
      maxAttempts: options.maxAttempts ?? 8,
      preamble:
        proxyProtocolVersion &&
        (() =>
          proxyProtocolHeader(
            proxyProtocolVersion,
            { address: clientAddress(), port: clientPort() },
            options.frontend ?? options,
          )),
      onFinished: () => {
        budget.open--;
        openConnections.delete(connection);
      },
    });
    openConnections.add(connection);
    scheduleSweep();
    return connection.clientEvents;
  });
  return {
    port: listener.port,
    get connections() {
      return openConnections.size;
    },
    stop: () => listener.stop(),
    abort: () => {
      sweepTimer?.cancel();
      for (const connection of [...openConnections]) connection.abort();
    },
  };
}

const noopEvents = { data() {}, drained() {}, ended() {}, closed() {} };
