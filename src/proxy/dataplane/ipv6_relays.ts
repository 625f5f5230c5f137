/** The sockets that accept IPv6 clients of published ports, and forward them to the pods over IPv4. */
import { describeError, type Log } from "../../env/log.ts";
import type { Ipv6Port } from "../state.ts";
import type { Ipv6Redirect } from "./nftables/ipv6_ports.ts";
import type { LiveRelay, RelayTargets } from "./relay/relays.ts";

export interface Ipv6RelaysOptions {
  /** Adds the address that the relays listen on. */
  prepare(): Promise<void>;
  open(port: Ipv6Port, targets: RelayTargets): Promise<LiveRelay>;
  readonly log: Log;
}

const keyOf = ({ port, protocol }: Ipv6Port) => `${port}/${protocol}`;

export class Ipv6Relays {
  readonly #options: Ipv6RelaysOptions;
  readonly #relays = new Map<string, LiveRelay>();
  #redirects: readonly Ipv6Redirect[] = [];
  #lastError = "";

  constructor(options: Ipv6RelaysOptions) {
    this.#options = options;
  }

  get redirects(): readonly Ipv6Redirect[] {
    return this.#redirects;
  }

  /**
   * Returns the last time at which a removed endpoint was picked. Never throws: a port that cannot be opened stays
   * closed, and must not hold up the IPv4 rules.
   */
  async apply(ports: readonly Ipv6Port[]): Promise<number> {
    let lastPickMs = Number.NEGATIVE_INFINITY;
    const wantedKeys = new Set(ports.map(keyOf));
    for (const [key, relay] of this.#relays) {
      if (wantedKeys.has(key)) continue;
      this.#relays.delete(key);
      const noTargets = { endpoints: [], affinitySeconds: undefined, relayOptions: {} };
      lastPickMs = Math.max(lastPickMs, await relay.setTargets(noTargets));
      await relay.stop();
    }
    const redirects: Ipv6Redirect[] = [];
    for (const port of ports) {
      const { endpoints, affinitySeconds, relay: relayOptions = {}, ...frontend } = port;
      const targets = { endpoints, affinitySeconds, relayOptions };
      const relay = this.#relays.get(keyOf(port)) ?? (await this.#open(port, targets));
      if (relay === undefined) continue;
      lastPickMs = Math.max(lastPickMs, await relay.setTargets(targets));
      redirects.push({ ...frontend, privatePort: relay.port });
    }
    this.#redirects = redirects;
    return lastPickMs;
  }

  async #open(port: Ipv6Port, targets: RelayTargets): Promise<LiveRelay | undefined> {
    const { prepare, open, log } = this.#options;
    try {
      if (this.#relays.size === 0) await prepare();
      const relay = await open(port, targets);
      this.#relays.set(keyOf(port), relay);
      return relay;
    } catch (error) {
      const text = describeError(error);
      if (text !== this.#lastError) log.warn("cannot publish a port over IPv6", { port: keyOf(port), error: text });
      this.#lastError = text;
      return undefined;
    }
  }
}
