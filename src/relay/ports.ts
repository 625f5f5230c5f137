import type { ClosedPort } from "./protocol/messages.ts";
import type { AcceptedSocket, ListeningSocket, ListenOptions, RelaySockets } from "./sockets.ts";

const errorCodeOf = (error: unknown) => {
  const code = error instanceof Error && "code" in error ? String(error.code) : "";
  return /^[A-Z]{1,20}$/.test(code) ? code : "UNKNOWN";
};

const ipv6DisabledCodes = ["EAFNOSUPPORT", "EADDRNOTAVAIL", "EPROTONOSUPPORT"];

/** Listens on all `addresses` or on none. An IPv6 address is left out if the host has IPv6 disabled. */
export async function listenOnAll(
  sockets: RelaySockets,
  addresses: readonly string[],
  options: Pick<ListenOptions, "port" | "tlsHost">,
  accept: (socket: AcceptedSocket) => void,
): Promise<ListeningSocket> {
  const listeners: ListeningSocket[] = [];
  const stop = () => {
    for (const listener of listeners) listener.stop();
  };
  let { port } = options;
  for (const address of addresses)
    try {
      const listener = await sockets.listen(
        { ...options, address, port, isExclusive: true, readsBeforeTls: true },
        accept,
      );
      listeners.push(listener);
      port = listener.port;
    } catch (error) {
      if (address.includes(":") && ipv6DisabledCodes.includes(errorCodeOf(error))) continue;
      stop();
      throw error;
    }
  return { port, stop };
}

/** The published TCP ports. A port that cannot be opened is tried again at each `update`. */
export class PublishedPorts {
  closed: readonly ClosedPort[] = [];
  readonly #listen: (port: number) => Promise<ListeningSocket>;
  readonly #open = new Map<number, ListeningSocket>();
  #queue = Promise.resolve();

  constructor(listen: (port: number) => Promise<ListeningSocket>) {
    this.#listen = listen;
  }

  /** Never throws. Closing a port leaves its connections to the servers. */
  update(ports: ReadonlySet<number>): Promise<void> {
    this.#queue = this.#queue.then(() => this.#update(ports));
    return this.#queue;
  }

  async #update(ports: ReadonlySet<number>): Promise<void> {
    for (const [port, listener] of this.#open) {
      if (ports.has(port)) continue;
      listener.stop();
      this.#open.delete(port);
    }
    const closed: ClosedPort[] = [];
    for (const port of ports)
      try {
        if (!this.#open.has(port)) this.#open.set(port, await this.#listen(port));
      } catch (error) {
        closed.push({ port, code: errorCodeOf(error) });
      }
    this.closed = closed;
  }
}
