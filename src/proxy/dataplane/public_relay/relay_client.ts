import type { Timer } from "../../../env/clock.ts";
import { tickMs } from "../../../relay/protocol/control_channel.ts";
import type { ProxyLinkStatus } from "../../../wherry_api/networking/relay_change.ts";
import type { RelayState } from "../../relay_state.ts";
import type { EndpointAddress, ProxyState } from "../../state.ts";
import type { PublicRelay } from "../dataplane.ts";
import { tokenHost } from "../http/probe.ts";
import type { Wire } from "../http/transport/wire.ts";
import { ControlLink } from "./control_link.ts";
import { Dialer, type DialerOptions } from "./dialer.ts";
import { LinkPool } from "./link_pool.ts";
import { RelayedVisitors, type RelayedVisitorsOptions } from "./relayed_visitors.ts";

export type RelayClientOptions = RelayedVisitorsOptions &
  Pick<DialerOptions, "resolve" | "port"> & {
    /** False while `wherry up` is silent, because the routes may then be stale. */
    hasContact(): boolean;
  };

const ticksAfterRefusal = 3;
const missingKeyProblem = "the proxy has restarted, and waits for the cluster's key";

/** A change of these needs a new control link. */
const identityOf = (state: RelayState | undefined) =>
  state && JSON.stringify([state.address, state.relayKey, state.clusterKey, state.server, state.roster.claim]);

/** The servers' end of the link (`src/relay/DESIGN.md`). */
export class RelayClient implements PublicRelay {
  readonly #options: RelayClientOptions;
  readonly #visitors: RelayedVisitors;
  readonly #dialer: Dialer;
  /** The pool of the current session, and those of earlier sessions that still have links. */
  readonly #pools = new Set<LinkPool>();
  #state: RelayState | undefined;
  #control: ControlLink | undefined;
  #problem: string | undefined;
  #ticksUntilDial = 0;
  #isRetiring = false;
  #hasOfferedWithContact = false;
  #isStopped = false;
  #timer: Timer | undefined;

  constructor(options: RelayClientOptions) {
    this.#options = options;
    this.#visitors = new RelayedVisitors(options);
    this.#dialer = new Dialer({
      ...options,
      opened: (wire, relay) => this.#startControlLink(wire, relay),
      failed: (problem) => this.#setProblem(problem),
    });
  }

  get status(): ProxyLinkStatus | undefined {
    const state = this.#state;
    if (state === undefined) return undefined;
    if (!this.#control?.isConnected)
      return { isConnected: false, problem: this.#problem ?? "the server is still dialling", closedPorts: [] };
    const closedPorts = this.#control.closedPorts
      .filter(({ port }) => state.ports.some((published) => published.port === port))
      .map(({ port, code }) => ({ port, problem: portProblem(port, code) }));
    const isListPending = this.#control.listRevision !== state.list.revision;
    return { isConnected: true, closedPorts, ...(isListPending && { isListPending }) };
  }

  apply(proxyState: ProxyState): void {
    const previous = this.#state;
    const state = proxyState.publicRelay;
    this.#state = state;
    this.#visitors.apply(proxyState);
    if (this.#isStopped) return;
    if (identityOf(state) === identityOf(previous)) {
      if (JSON.stringify(state) !== JSON.stringify(previous)) this.#control?.sendOffer();
      return;
    }
    this.#disconnect();
    // The links of a relay that was removed or replaced must not bring another visitor.
    if (state?.relayKey !== previous?.relayKey) this.#closeAll();
    this.#problem = undefined;
    this.#ticksUntilDial = 0;
    this.#dialIfDue();
    this.#scheduleTick();
  }

  handOver(): void {
    this.#isRetiring = true;
    this.#control?.sendOffer();
  }

  stop(): void {
    this.#isStopped = true;
    this.#visitors.stop();
    this.#disconnect();
  }

  abort(): void {
    this.stop();
    this.#closeAll();
    this.#timer?.cancel();
  }

  #disconnect(): void {
    const control = this.#control;
    this.#control = undefined;
    this.#dialer.cancel();
    control?.close();
  }

  #closeAll(): void {
    for (const pool of this.#pools) pool.abort();
    this.#visitors.closeAll();
  }

  #startControlLink(wire: Wire, relay: EndpointAddress): void {
    const state = this.#state;
    if (state === undefined) {
      wire.reset();
      return;
    }
    const { sockets, log } = this.#options;
    let pool: LinkPool | undefined;
    const control: ControlLink = new ControlLink(wire, state, {
      offer: () => {
        const { roster, list, domains, ports, isStandby = false } = this.#state ?? state;
        this.#hasOfferedWithContact = this.#options.hasContact();
        // A proxy that hands over gets no further state.
        const isStale = this.#isRetiring || !this.#hasOfferedWithContact;
        const served = { domains: [...domains, tokenHost], ports: ports.map(({ port }) => port) };
        return { roster, list, ...served, isRetiring: isStale || isStandby, isStale };
      },
      welcomed: (session, key) => {
        pool = new LinkPool({ sockets, relay, session, key, onVisitor: (visitor) => this.#visitors.add(visitor) });
        this.#pools.add(pool);
        this.#problem = undefined;
        log.info("connected to the relay", { address: relay.address });
      },
      withdrawn: (domains) => this.#visitors.setWithdrawn(domains),
      closed: (problem, isRefused) => {
        pool?.close();
        if (this.#control !== control) return;
        this.#control = undefined;
        this.#ticksUntilDial = isRefused ? ticksAfterRefusal : 0;
        this.#setProblem(problem);
      },
    });
    this.#control = control;
  }

  #setProblem(problem: string): void {
    // Only the first problem of an outage is logged, so that a long outage does not fill the disk.
    if (this.#problem === undefined) this.#options.log.warn("not connected to the relay", { problem });
    this.#problem = problem;
  }

  #dialIfDue(): void {
    const state = this.#state;
    if (state === undefined || this.#isStopped || this.#control !== undefined || this.#ticksUntilDial-- > 0) return;
    if (state.clusterKey === "") this.#setProblem(missingKeyProblem);
    else this.#dialer.dial(state);
  }

  #scheduleTick(): void {
    this.#timer ??= this.#options.clock.schedule(tickMs, () => {
      this.#timer = undefined;
      if (this.#options.hasContact() !== this.#hasOfferedWithContact) this.#control?.sendOffer();
      this.#control?.tick();
      this.#dialer.tick();
      for (const pool of this.#pools) {
        pool.tick();
        if (pool.isFinished) this.#pools.delete(pool);
      }
      this.#dialIfDue();
      if (this.#pools.size > 0 || (this.#state !== undefined && !this.#isStopped)) this.#scheduleTick();
    });
  }
}

function portProblem(port: number, code: string): string {
  if (code === "EADDRINUSE")
    return `port ${port} is in use on the relay's host. Publish another port, or free this one`;
  return `the relay cannot open port ${port} (${code}). Check "journalctl -u wherry-relay" on its host`;
}
