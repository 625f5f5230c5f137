import { connect, createServer, type Server, type Socket } from "node:net";

/** A TCP proxy to a local server, for injecting network faults. */
export class TcpProxy {
  readonly port: number;
  /** Drops data in both directions, but keeps the connections open. */
  isHeld = false;
  /** Forwards requests but drops responses. */
  dropsResponses = false;
  /** The number of connections accepted so far. */
  count = 0;
  readonly #server: Server;
  readonly #pairs = new Set<readonly [Socket, Socket]>();

  private constructor(server: Server, port: number) {
    this.#server = server;
    this.port = port;
  }

  static async to(target: number): Promise<TcpProxy> {
    const server = createServer();
    await new Promise<void>((resolve) => server.listen(0, "127.0.0.1", resolve));
    const address = server.address();
    if (address === null || typeof address === "string") throw new Error("no port");
    const proxy = new TcpProxy(server, address.port);
    server.on("connection", (near) => proxy.#take(near, target));
    return proxy;
  }

  get url(): string {
    return `http://127.0.0.1:${this.port}`;
  }

  #take(near: Socket, target: number): void {
    this.count++;
    const far = connect({ host: "127.0.0.1", port: target });
    const pair = [near, far] as const;
    this.#pairs.add(pair);
    const end = () => {
      this.#pairs.delete(pair);
      near.destroy();
      far.destroy();
    };
    for (const socket of pair) socket.on("error", end).on("close", end).setNoDelay(true);
    near.on("data", (chunk) => {
      if (!this.isHeld) far.write(chunk);
    });
    far.on("data", (chunk) => {
      if (!this.isHeld && !this.dropsResponses) near.write(chunk);
    });
  }

  /** Closes all open connections. New ones are still accepted. */
  cut(): void {
    for (const [near, far] of [...this.#pairs]) {
      near.destroy();
      far.destroy();
    }
  }

  async close(): Promise<void> {
    this.cut();
    await new Promise<void>((resolve) => this.#server.close(() => resolve()));
  }
}
