import type { Buffer } from "node:buffer";
import type { Clock, Timer } from "../env/clock.ts";
import { describeError, type Log } from "../env/log.ts";
import type { Random } from "../env/random.ts";
import { ClientLimits, type LimitName, type Limits } from "../protocols/proxy/client_limits.ts";
import { parseClientHello } from "../protocols/tls/client_hello.ts";
import { type Newcomer, type NewcomerLimits, Newcomers } from "./newcomers.ts";
import { listenOnAll, PublishedPorts } from "./ports.ts";
import { tickMs } from "./protocol/control_channel.ts";
import { parseGreeting, startsLikeGreeting } from "./protocol/link_frames.ts";
import { controlServerName } from "./protocol/messages.ts";
import type { Session } from "./session.ts";
import { type RelayStorage, Sessions } from "./sessions.ts";
import { ignoreEvents, type KeyPair, type ListeningSocket, noBytes, type RelaySockets } from "./sockets.ts";
import { Visitors } from "./visitors.ts";

export type RelayLimits = Limits & NewcomerLimits;

/** The limits on connections are those of a server's ingress. The buffers fit a host with 256 MB. */
export const defaultRelayLimits: RelayLimits = {
  maxConnections: 10_000,
  maxConnectionsPerClient: 2000,
  maxBufferedBytes: 64 << 20,
  maxBufferedBytesPerClient: 16 << 20,
  maxNewcomers: 3072,
  maxNewcomersPerClient: 1024,
};

export interface RelayOptions {
  readonly sockets: RelaySockets;
  readonly addresses: readonly string[];
  /** Where ports 80 and 443 are bound. Only tests use other ports. */
  readonly ports: { readonly http: number; readonly https: number };
  readonly keyPair: KeyPair & { readonly publicKey: string };
  readonly storage: RelayStorage;
  readonly limits: RelayLimits;
  readonly clock: Clock;
  readonly random: Random;
  readonly log: Log;
}

/** How long the ports stay open without a server, so that visitors can wait while a server dials again. */
const keepPortsTicks = 15;
const warnIntervalTicks = 60;

/** The relay: its ports, the servers' sessions, and the visitors (DESIGN.md). */
export class Relay {
  readonly #options: RelayOptions;
  readonly #newcomers: Newcomers;
  readonly #sessions: Sessions;
  readonly #visitors: Visitors;
  readonly #publishedPorts: PublishedPorts;
  readonly #listeners: ListeningSocket[] = [];
  /** The last report of closed ports to each session. */
  readonly #reports = new WeakMap<Session, string>();
  readonly #lastWarningTicks = new Map<LimitName, number>();
  #ticks = 0;
  #lastConnectedTick = 0;
  #timer: Timer | undefined;

  constructor(options: RelayOptions) {
    const { sockets, addresses, keyPair, limits, clock } = options;
    this.#options = options;
    this.#newcomers = new Newcomers(limits);
    this.#sessions = new Sessions({
      ...options,
      relayKey: keyPair.publicKey,
      onChange: () => {
        this.#visitors.sessionsChanged();
        void this.#updatePorts();
      },
      onMembershipChange: () => this.#visitors.membershipChanged(),
    });
    const clientLimits = new ClientLimits(limits, (limit, client) => this.#warnAboutLimit(limit, client));
    this.#visitors = new Visitors(this.#sessions, clientLimits, clock);
    this.#publishedPorts = new PublishedPorts((port) =>
      listenOnAll(sockets, addresses, { port }, (socket) =>
        this.#visitors.add({ socket, address: socket.address(), port, serverName: "", firstBytes: noBytes }),
      ),
    );
  }

  /** Returns the bound ports. Throws if one of them cannot be opened. */
  async start(): Promise<RelayOptions["ports"]> {
    const { sockets, addresses, ports, keyPair } = this.#options;
    const host = { pair: keyPair, clientTrust: undefined };
    const listen = async (port: number, identify: Parameters<Newcomers["add"]>[1]) => {
      try {
        const listener = await listenOnAll(sockets, addresses, { port, tlsHost: () => host }, (socket) =>
          this.#newcomers.add(socket, identify),
        );
        this.#listeners.push(listener);
        return listener.port;
      } catch (cause) {
        await this.stop();
        throw new Error(
          `Cannot listen on port ${port}: ${describeError(cause)}. The relay needs ports 80 and 443 for itself, and CAP_NET_BIND_SERVICE to open them`,
          { cause },
        );
      }
    };
    const http = await listen(ports.http, (newcomer, bytes) => void this.#admit(newcomer, 80, "", bytes));
    const https = await listen(ports.https, (newcomer, bytes) => this.#identify(newcomer, bytes));
    this.#tick();
    return { http, https };
  }

  /** Closes every port and every connection. */
  async stop(): Promise<void> {
    this.#timer?.cancel();
    for (const listener of this.#listeners.splice(0)) listener.stop();
    this.#newcomers.closeAll();
    this.#visitors.closeAll();
    for (const { channel } of this.#sessions.all) channel.close();
    await this.#publishedPorts.update(new Set());
  }

  /** Tells a visitor, a control link and a visitor link apart, by their first bytes on port 443. */
  #identify(newcomer: Newcomer, bytes: Buffer): "incomplete" | undefined {
    const { socket } = newcomer;
    const parsed = startsLikeGreeting(bytes) ? parseGreeting(bytes) : parseClientHello(bytes);
    if (parsed === "incomplete") return parsed;
    if (parsed === "invalid") socket.reset();
    else if ("session" in parsed) {
      newcomer.release();
      if (this.#sessions.byId(parsed.session)?.addLink(socket, parsed)) this.#visitors.assignLinks();
      else socket.reset();
    } else if (parsed.serverName === controlServerName) {
      socket.events = ignoreEvents;
      socket.startTls(bytes, () => this.#sessions.accept(socket, newcomer.release), { offersHttp: false });
    } else this.#admit(newcomer, 443, parsed.serverName, bytes);
    return undefined;
  }

  #admit({ socket, address, release }: Newcomer, port: number, serverName: string, firstBytes: Uint8Array): void {
    release();
    this.#visitors.add({ socket, address, port, serverName, firstBytes });
  }

  async #updatePorts(): Promise<void> {
    const sessions = this.#sessions.all;
    if (sessions.length > 0) this.#lastConnectedTick = this.#ticks;
    else if (this.#ticks - this.#lastConnectedTick < keepPortsTicks) return;
    const ports = this.#sessions.freshest.flatMap(({ offer }) => offer.ports);
    await this.#publishedPorts.update(new Set(ports.filter((port) => this.#sessions.isPublished(port))));
    const { closed } = this.#publishedPorts;
    const report = JSON.stringify(closed);
    for (const session of sessions) {
      if (this.#reports.get(session) !== report) session.channel.send({ type: "ports", closed });
      this.#reports.set(session, report);
    }
  }

  #tick(): void {
    this.#timer = this.#options.clock.schedule(tickMs, () => this.#tick());
    this.#ticks++;
    this.#newcomers.tick();
    this.#sessions.tick();
    this.#visitors.tick();
    void this.#updatePorts();
  }

  /** Logs each limit once a minute at most, so that a visitor cannot fill the disk. */
  #warnAboutLimit(limit: LimitName, client: string): void {
    if (this.#ticks - (this.#lastWarningTicks.get(limit) ?? -warnIntervalTicks) < warnIntervalTicks) return;
    this.#lastWarningTicks.set(limit, this.#ticks);
    this.#options.log.warn("reset a connection because a limit was reached", { limit, client });
  }
}
