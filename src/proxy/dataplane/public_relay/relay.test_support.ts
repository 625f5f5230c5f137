/** A real relay and real servers on loopback. The relay reports each visitor at the address that a test chooses. */
import { generateKeyPairSync } from "node:crypto";
import { once } from "node:events";
import { mkdtempSync, rmSync } from "node:fs";
import net from "node:net";
import { tmpdir } from "node:os";
import { join } from "node:path";
import tls from "node:tls";
import type { Clock } from "../../../env/clock.ts";
import { realClock } from "../../../env/real/clock.ts";
import { realRandom } from "../../../env/real/random.ts";
import { RelayDataDirectory } from "../../../relay/real/data_directory.ts";
import { defaultRelayLimits, Relay, type RelayLimits } from "../../../relay/relay.ts";
import type { AcceptedSocket, RelaySockets } from "../../../relay/sockets.ts";
import type { RelayedPort, RelayState } from "../../relay_state.ts";
import { proxyState } from "../../state.test_support.ts";
import { address, HttpFixture, silentLog } from "../http/ingress_proxy.test_support.ts";
import type { SocketProvider } from "../http/transport/wire.ts";
import { bunSocketProvider } from "../http/transport/wire_bun.ts";
import { RelayClient } from "./relay_client.ts";

/** Runs five times as fast as real time, so that the link's timeouts pass sooner. */
export const fastClock: Clock = {
  now: () => realClock.now(),
  monotonicMs: () => realClock.monotonicMs() * 5,
  schedule: (delayMs, callback) => realClock.schedule(delayMs / 5, callback),
};

export async function until(condition: () => unknown, timeoutMs = 20_000): Promise<void> {
  const deadlineMs = performance.now() + timeoutMs;
  while (!(await condition())) {
    if (performance.now() > deadlineMs) throw new Error(`timed out waiting for ${condition}`);
    await Bun.sleep(5);
  }
}

export function newClusterKey(): { readonly publicKey: string; readonly privateKey: string } {
  const { publicKey, privateKey } = generateKeyPairSync("ed25519");
  return {
    publicKey: publicKey.export({ type: "spki", format: "der" }).toString("base64"),
    privateKey: privateKey.export({ type: "pkcs8", format: "pem" }).toString(),
  };
}

export const portOf = (server: net.Server): number => (server.address() as net.AddressInfo).port;

/** A socket that keeps what it receives. */
export class Peer {
  readonly socket: net.Socket;
  text = "";
  isClosed = false;

  constructor(socket: net.Socket) {
    this.socket = socket;
    socket.on("error", () => {});
    socket.on("data", (chunk: Buffer) => {
      this.text += chunk.toString("latin1");
    });
    socket.on("close", () => {
      this.isClosed = true;
    });
  }

  /** Resolves to all that was received when the connection has closed. */
  async rest(): Promise<string> {
    await until(() => this.isClosed);
    return this.text;
  }

  /** Sends `text`, and resolves to whether it came back before the connection closed. */
  async echoes(text: string): Promise<boolean> {
    this.socket.write(text);
    await until(() => this.text.endsWith(text) || this.isClosed);
    return this.text.endsWith(text);
  }
}

export interface TestServer {
  readonly http: HttpFixture;
  readonly client: RelayClient;
  readonly state: RelayState;
  /** Whether the proxy gets heartbeats from `wherry up`. */
  hasContact: boolean;
  publish(changes: Partial<RelayState>): void;
}

export class RelayFixture {
  readonly directory = mkdtempSync(join(tmpdir(), "wherry-relay-"));
  readonly storage = new RelayDataDirectory(join(this.directory, "relay"));
  readonly keyPair = this.storage.ensureKeyPair(realClock.now());
  readonly clusterKey = newClusterKey();
  readonly apiSocketPath = join(this.directory, "api.sock");
  /** The address at which the relay sees the next connections. */
  visitorAddress = "203.0.113.7";
  acceptedCount = 0;
  ports = { http: 0, https: 0 };
  relay: Relay | undefined;
  #listRevision = 0;
  readonly #sockets: SocketProvider;
  readonly #clock: Clock;
  readonly #cleanups: (() => unknown)[] = [];

  constructor(sockets: SocketProvider = bunSocketProvider, clock: Clock = realClock) {
    this.#sockets = sockets;
    this.#clock = clock;
    this.storage.trust(this.clusterKey.publicKey);
    this.addCleanup(() => rmSync(this.directory, { recursive: true, force: true }));
  }

  addCleanup(cleanup: () => unknown): void {
    this.#cleanups.push(cleanup);
  }

  async close(): Promise<void> {
    for (const cleanup of this.#cleanups.splice(0).reverse()) await cleanup();
  }

  /** Starts the relay, at its earlier ports if it has run before. */
  async startRelay(limits: Partial<RelayLimits> = {}): Promise<void> {
    const withAddress = (socket: AcceptedSocket) => {
      this.acceptedCount++;
      return Object.assign(socket, { address: () => this.visitorAddress });
    };
    const sockets: RelaySockets = {
      listen: (options, accept) => this.#sockets.listen(options, (socket) => accept(withAddress(socket))),
    };
    const relay = new Relay({
      sockets,
      addresses: [address],
      ports: this.ports,
      keyPair: this.keyPair,
      storage: this.storage,
      limits: { ...defaultRelayLimits, ...limits },
      clock: this.#clock,
      random: realRandom,
      log: silentLog,
    });
    this.relay = relay;
    this.addCleanup(() => relay.stop());
    this.ports = await relay.start();
  }

  /** Unless `changes` has a list, the state has a newer one, with its own domains and ports. */
  relayState(changes: Partial<RelayState> = {}): RelayState {
    const { domains = ["shop.test"], ports = [] } = changes;
    return {
      list: { revision: ++this.#listRevision, domains, ports: ports.map(({ port }) => port) },
      address: "relay.test",
      relayKey: this.keyPair.publicKey,
      clusterKey: this.clusterKey.privateKey,
      server: "n1",
      roster: { claim: "original", revision: 1, servers: ["n1", "n2"] },
      domains,
      ports,
      ...changes,
    };
  }

  /** Starts a server that dials `port`, without waiting for its link. */
  addServer(changes: Partial<RelayState> = {}, port = this.ports.https): TestServer {
    const http = new HttpFixture(this.#sockets);
    const client = new RelayClient({
      sockets: this.#sockets,
      resolve: async () => [address],
      port,
      apiSocketPath: this.apiSocketPath,
      hasContact: (): boolean => server.hasContact,
      http: http.ingressProxy,
      budget: http.connectionBudget,
      clock: this.#clock,
      log: silentLog,
    });
    const server = {
      http,
      client,
      hasContact: true,
      state: this.relayState(),
      publish: (newChanges: Partial<RelayState>) => {
        const { list: _list, ...kept } = server.state;
        server.state = this.relayState({ ...kept, ...newChanges });
        client.apply(proxyState({ publicRelay: server.state }));
      },
    };
    server.publish(changes);
    this.addCleanup(() => {
      client.abort();
      return http.close();
    });
    return server;
  }

  async connectServer(changes: Partial<RelayState> = {}, port = this.ports.https): Promise<TestServer> {
    const server = this.addServer(changes, port);
    await until(() => server.client.status?.isConnected);
    return server;
  }

  /** Starts a TCP server whose connections close with the fixture. */
  async listen(accept: (socket: net.Socket) => void, path?: string): Promise<net.Server> {
    const server = net.createServer({ allowHalfOpen: true }, (socket) => {
      this.addCleanup(() => socket.destroy());
      accept(socket.on("error", () => {}));
    });
    this.addCleanup(() => server.close());
    await once(path === undefined ? server.listen(0, address) : server.listen(path), "listening");
    return server;
  }

  /** Starts a target, and returns it with a free port for the relay. */
  async publishedPort(accept: (socket: net.Socket) => void): Promise<RelayedPort> {
    const target = { address, port: portOf(await this.listen(accept)) };
    return { port: await this.freePort(), target, allowLists: [] };
  }

  async freePort(): Promise<number> {
    const placeholder = await this.listen(() => {});
    const port = portOf(placeholder);
    await once(placeholder.close(), "close");
    return port;
  }

  connect(port: number): Peer {
    return this.#track(net.connect({ host: address, port }));
  }

  async isOpen(port: number): Promise<boolean> {
    const { socket } = this.connect(port);
    const isOpen = await once(socket, "connect").then(
      () => true,
      () => false,
    );
    socket.destroy();
    return isOpen;
  }

  untilOpen(port: number): Promise<void> {
    return until(() => this.isOpen(port));
  }

  connectTls(servername: string): Peer {
    const options = { host: address, port: this.ports.https, servername, rejectUnauthorized: false };
    return this.#track(tls.connect({ ...options, ALPNProtocols: ["http/1.1"] }));
  }

  #track(socket: net.Socket): Peer {
    this.addCleanup(() => socket.destroy());
    return new Peer(socket);
  }

  /** Resolves to the whole response, or to "" if the connection is refused. */
  https(serverName: string, host = serverName, headers = ""): Promise<string> {
    const peer = this.connectTls(serverName);
    peer.socket.write(requestText(host, "/", headers));
    return peer.rest();
  }

  http(host: string, path: string): Promise<string> {
    const peer = this.connect(this.ports.http);
    peer.socket.write(requestText(host, path));
    return peer.rest();
  }
}

export const requestText = (host: string, path: string, headers = ""): string =>
  `GET ${path} HTTP/1.1\r\nHost: ${host}\r\nConnection: close\r\n${headers}\r\n`;

export const echo = (socket: net.Socket): void => void socket.pipe(socket);
