import { connect, createServer, type Server, type Socket } from "node:net";

/** A TCP proxy to a local server, for injecting network faults. */
export class TcpProxy {
  readonly port: number;
  /** Drops data in both directions, but keeps the connections open. */
  dropsAllData = false;
  /** Forwards requests but drops responses. */
  dropsResponses = false;
  /** The number of connections accepted so far. */
  connectionCount = 0;
  readonly #server: Server;
  readonly #pairs = new Set<readonly [Socket, Socket]>();

  private constructor(server: Server, port: number) {
    this.#server = server;
    this.port = port;
  }

  static async forwardTo(targetPort: number): Promise<TcpProxy> {
    const server = createServer();
    await new Promise<void>((resolve) => server.listen(0, "127.0.0.1", resolve));
    const address = server.address();
    if (address === null || typeof address === "string") throw new Error("no port");
    const proxy = new TcpProxy(server, address.port);
    server.on("connection", (clientSocket) => proxy.#accept(clientSocket, targetPort));
    return proxy;
  }

  get url(): string {
    return `http://127.0.0.1:${this.port}`;
  }

  #accept(clientSocket: Socket, targetPort: number): void {
    this.connectionCount++;
    const serverSocket = connect({ host: "127.0.0.1", port: targetPort });
    const pair = [clientSocket, serverSocket] as const;
    this.#pairs.add(pair);
    const closePair = () => {
      this.#pairs.delete(pair);
      clientSocket.destroy();
      serverSocket.destroy();
    };
    for (const socket of pair) socket.on("error", closePair).on("close", closePair).setNoDelay(true);
    clientSocket.on("data", (chunk) => {
      if (!this.dropsAllData) serverSocket.write(chunk);
    });
    serverSocket.on("data", (chunk) => {
      if (!this.dropsAllData && !this.dropsResponses) clientSocket.write(chunk);
    });
  }

  /** Closes all open connections. New ones are still accepted. */
  dropConnections(): void {
    for (const [clientSocket, serverSocket] of [...this.#pairs]) {
      clientSocket.destroy();
      serverSocket.destroy();
    }
  }

  async close(): Promise<void> {
    this.dropConnections();
    await new Promise<void>((resolve) => this.#server.close(() => resolve()));
  }
}
