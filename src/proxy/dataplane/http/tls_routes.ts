/** TLSRoutes: chooses a backend by the client's SNI, and relays the connection to it. */
import { Buffer } from "node:buffer";
import type { TlsRoute } from "../../../ingress/http_state.ts";
import { CidrSet } from "../../../lib/cidr/cidr_set.ts";
import { startTunnel, type TunnelOwner } from "../../../protocols/proxy/tunnel.ts";
import type { StreamEvents } from "../relay/stream.ts";
import type { ClientLink } from "./edge/client_link.ts";
import type { ClientConnection } from "./interfaces.ts";
import { chooseBackend, type LiveBackend } from "./routing/live_route.ts";
import type { Wire } from "./transport/wire.ts";
import type { Endpoint } from "./upstream/endpoints.ts";

/** A TLSRoute at run time, with a load balancer for each backend. */
export interface LiveTlsRoute {
  readonly mode: TlsRoute["mode"];
  readonly backends: readonly LiveBackend[];
}

/** The TLSRoutes of one port, keyed by server name. */
export type TlsRouteTable = ReadonlyMap<string, LiveTlsRoute>;

/** The entry for the exact name, or else for the closest wildcard, or else the default entry. */
export function findByServerName<T>(table: ReadonlyMap<string, T>, serverName: string): T | undefined {
  // Truncate to the maximum length of a DNS name, to bound the number of wildcard lookups.
  const name = serverName.slice(-253);
  const wildcards = [...name.matchAll(/(?<=.)\./g)].map(({ index }) => `*${name.slice(index)}`);
  return table.get([name, ...wildcards].find((candidate) => table.has(candidate)) ?? "");
}

/**
 * Chooses a backend by weight. Returns undefined if that backend has no endpoints or its NetworkPolicies deny the
 * client.
 */
export function backendFor(
  { backends }: LiveTlsRoute,
  clientAddress: string,
  randomFraction: () => number,
): LiveBackend | undefined {
  const totalWeight = backends.reduce((sum, { config }) => sum + config.weight, 0);
  const backend = chooseBackend({ backends, totalWeight, canary: undefined }, [], randomFraction);
  const isAdmitted = (backend?.config.filters ?? []).every(
    (filter) => filter.type === "sources" && new CidrSet(filter.allowed).has(clientAddress),
  );
  return isAdmitted && backend?.balancer.endpoints.length ? backend : undefined;
}

const maxAttempts = 8;
const connectTimeoutMs = 2000;

/** A TLSRoute connection: connects to the backend, then relays bytes in both directions. */
export class TlsRouteConnection implements ClientConnection, StreamEvents, TunnelOwner {
  readonly #link: ClientLink;
  readonly #backend: LiveBackend;
  readonly #triedEndpoints = new Set<Endpoint>();
  /** The bytes that the client sent before the backend was connected. Reading is paused until the backend connects. */
  #earlyData: Uint8Array[];
  #clientHasEnded = false;
  #connecting: { readonly endpoint: Endpoint; cancel(): void } | undefined;
  /** The socket to the backend. Undefined until it is connected. */
  #upstream: Wire | undefined;
  #lastActivityMs = 0;

  constructor(link: ClientLink, backend: LiveBackend, firstChunk: Uint8Array) {
    this.#link = link;
    this.#backend = backend;
    this.#earlyData = [firstChunk];
    link.wire.events = this;
    this.#connect();
  }

  get bufferedBytes(): number {
    return this.#upstream?.unwrittenBytes ?? this.#earlyData.reduce((sum, { length }) => sum + length, 0);
  }

  #connect(): void {
    const { balancer } = this.#backend;
    const endpoint = this.#triedEndpoints.size < maxAttempts ? balancer.pick("", this.#triedEndpoints) : undefined;
    this.#connecting = undefined;
    this.#lastActivityMs = this.#link.sharedState.clock.monotonicMs();
    if (endpoint === undefined) {
      this.#link.wire.reset();
      return;
    }
    this.#triedEndpoints.add(endpoint);
    const attempt = endpoint.openSocket({
      opened: (wire) => {
        balancer.recordSuccess(endpoint);
        this.#startRelaying(wire);
      },
      failed: () => this.#tryNext(endpoint),
    });
    this.#connecting = { endpoint, cancel: () => attempt.cancel() };
  }

  #tryNext(endpoint: Endpoint): void {
    this.#backend.balancer.recordFailure(endpoint);
    this.#connect();
  }

  #startRelaying(wire: Wire): void {
    const client = this.#link.wire;
    const leftoverBytes = Buffer.concat(this.#earlyData);
    this.#earlyData = [];
    this.#connecting = undefined;
    this.#upstream = wire;
    startTunnel({ wire: client, leftoverBytes }, { wire, leftoverBytes: new Uint8Array() }, this);
    if (this.#clientHasEnded) client.events.ended();
  }

  checkTimeouts(nowMs: number): void {
    const connecting = this.#connecting;
    const idleMs = nowMs - this.#lastActivityMs;
    if (connecting !== undefined && idleMs >= connectTimeoutMs) {
      connecting.cancel();
      this.#tryNext(connecting.endpoint);
    } else if (idleMs >= this.#link.sharedState.settings.streamTimeoutMs) {
      this.#upstream?.reset();
      this.#link.wire.reset();
    }
  }

  /**
   * Ignores the request to close gracefully. The proxy does not parse the relayed bytes, so it cannot tell when closing
   * is safe. The connection stays open until one side closes it.
   */
  drain(): void {}

  onTunnelActivity(isBuffered: boolean): void {
    this.#lastActivityMs = this.#link.sharedState.clock.monotonicMs();
    if (isBuffered) this.#link.reportBufferedBytes();
  }

  onTunnelClosed(): void {}

  // Socket events from the client. These handlers apply only until the backend is connected.

  data(chunk: Uint8Array): void {
    this.#earlyData.push(chunk);
    this.#link.wire.pause();
  }

  drained(): void {}

  ended(): void {
    this.#clientHasEnded = true;
  }

  closed(): void {
    this.#connecting?.cancel();
    this.#connecting = undefined;
  }
}
