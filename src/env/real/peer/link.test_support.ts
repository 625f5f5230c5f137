/**
 * Fixtures for the tests of the real peer link: a raw TLS client, a connection that can be interrupted, a manual
 * heartbeat clock, and a peer with a forged key.
 */

import { spawn, spawnSync } from "node:child_process";
import { createPrivateKey, generateKeyPairSync } from "node:crypto";
import { connect, createServer, type Server, type Socket } from "node:net";
import { connect as tlsConnect } from "node:tls";
import type { Clock } from "../../clock.ts";
import type { PeerNetwork } from "../../peer_link.ts";
import type { KeyPair, PeerIdentity } from "../../pki.ts";
import { realClock } from "../clock.ts";
import { createLog } from "../log.ts";
import { realRandom } from "../random.ts";
import { pki, until } from "../real.test_support.ts";
import { tickMs } from "./connection.ts";
import { MessageReader } from "./frames.ts";
import { realPeerLink } from "./link.ts";

/**
 * Returns two identities, sorted by public key hash. The order matters if both peers dial each other, because the peer
 * with the lower hash decides which connection to keep.
 */
export async function twoIdentities(): Promise<[PeerIdentity, PeerIdentity]> {
  const one = await pki.createPeerIdentity("one");
  const other = await pki.createPeerIdentity("other");
  return one.publicKeySha256 < other.publicKeySha256 ? [one, other] : [other, one];
}

/** One end of a peer link, with the events, frames and log lines that it has recorded. */
export interface TestNode {
  readonly key: string;
  readonly network: PeerNetwork;
  readonly events: string[];
  readonly frames: Uint8Array[];
  readonly log: string[];
}

/** Opens a link that admits the given keys, and records its events, frames and log. */
export async function openNode(
  identity: KeyPair & { publicKeySha256?: string },
  admittedKeys: readonly string[],
  options: { clock?: Clock; listens?: boolean } = {},
): Promise<TestNode> {
  const { clock = realClock, listens = true } = options;
  const recorded = { events: [] as string[], frames: [] as Uint8Array[], log: [] as string[] };
  const log = createLog({ level: "debug", format: "text", clock, write: (line) => recorded.log.push(line) });
  const network = await realPeerLink({ clock, random: realRandom, log }).open(
    { listen: listens ? { address: "127.0.0.1", port: 0 } : undefined, identity, clusterId: () => 7n },
    {
      admits: (key) => admittedKeys.includes(key),
      received: (_from, frame) => void recorded.frames.push(frame),
      connected: () => void recorded.events.push("connected"),
      disconnected: () => void recorded.events.push("disconnected"),
    },
  );
  const key = identity.publicKeySha256 ?? (await pki.inspect(identity.certificatePem)).publicKeySha256;
  return { ...recorded, key, network };
}

/** A real clock, except that the heartbeat timer fires only when the test calls `tick`. */
export function manualHeartbeatClock(): { readonly clock: Clock; readonly tick: () => void } {
  const pendingCallbacks = new Set<() => void>();
  const schedule: Clock["schedule"] = (delayMs, callback) => {
    if (delayMs !== tickMs) return realClock.schedule(delayMs, callback);
    pendingCallbacks.add(callback);
    return { cancel: () => void pendingCallbacks.delete(callback) };
  };
  const tick = () => {
    for (const callback of [...pendingCallbacks]) if (pendingCallbacks.delete(callback)) callback();
  };
  return { clock: { ...realClock, schedule }, tick };
}

/** A TLS client that sends whatever bytes the test writes. */
export interface RawPeer {
  readonly messages: { readonly type: number; readonly payload: Uint8Array }[];
  readonly isClosed: boolean;
  write(bytes: Uint8Array): void;
  /** Stops reading. */
  pause(): void;
  /** Resumes reading. */
  resume(): void;
  close(): void;
}

export function rawPeer(port: number, identity: KeyPair | undefined): Promise<RawPeer> {
  const credentials = identity === undefined ? {} : { cert: identity.certificatePem, key: identity.privateKeyPem };
  const socket = tlsConnect({
    host: "127.0.0.1",
    port,
    rejectUnauthorized: false,
    minVersion: "TLSv1.3",
    ...credentials,
  });
  const reader = new MessageReader();
  const messages: { type: number; payload: Uint8Array }[] = [];
  let isClosed = false;
  socket.on("data", (chunk: Buffer) => reader.read(chunk, (type, payload) => messages.push({ type, payload }) > 0));
  socket.on("error", () => undefined);
  socket.on("close", () => {
    isClosed = true;
  });
  return new Promise((resolve) => {
    socket.once("secureConnect", () =>
      resolve({
        messages,
        get isClosed() {
          return isClosed;
        },
        write: (bytes) => void socket.write(bytes),
        pause: () => void socket.pause(),
        resume: () => void socket.resume(),
        close: () => void socket.destroy(),
      }),
    );
  });
}

/** A TCP proxy to a local port. It can simulate network failures. */
export class InterruptibleProxy {
  readonly #server: Server;
  readonly #pairs = new Set<{ readonly clientSide: Socket; readonly serverSide: Socket }>();
  #port = 0;

  private constructor(server: Server) {
    this.#server = server;
  }

  static async to(port: number): Promise<InterruptibleProxy> {
    const server = createServer();
    const proxy = new InterruptibleProxy(server);
    server.on("connection", (clientSide) => {
      const serverSide = connect(port, "127.0.0.1");
      const pair = { clientSide, serverSide };
      proxy.#pairs.add(pair);
      for (const [from, to] of [
        [clientSide, serverSide],
        [serverSide, clientSide],
      ] as const) {
        from.on("data", (chunk) => void to.write(chunk));
        from.on("error", () => undefined);
        from.on("close", () => proxy.#pairs.has(pair) && to.destroy());
      }
    });
    await new Promise<void>((resolve) => server.listen(0, "127.0.0.1", resolve));
    const address = server.address();
    proxy.#port = typeof address === "object" && address !== null ? address.port : 0;
    return proxy;
  }

  get address(): string {
    return `127.0.0.1:${this.#port}`;
  }

  /** Stops forwarding data on the existing connections, without notifying either side. New connections still work. */
  blackhole(): void {
    for (const pair of this.#pairs) {
      this.#pairs.delete(pair);
      for (const socket of [pair.clientSide, pair.serverSide]) {
        socket.removeAllListeners("data");
        socket.pause();
        this.#blackholedSockets.add(socket);
      }
    }
  }

  readonly #blackholedSockets = new Set<Socket>();

  /** Closes the connection on the dialling side only, which leaves the other side half-open. */
  resetClientSide(): void {
    const clientSockets = [...this.#pairs].map(({ clientSide }) => clientSide);
    this.blackhole();
    for (const clientSide of clientSockets) clientSide.destroy();
  }

  close(): void {
    for (const { clientSide, serverSide } of this.#pairs) {
      clientSide.destroy();
      serverSide.destroy();
    }
    for (const socket of this.#blackholedSockets) socket.destroy();
    this.#server.close();
  }
}

/**
 * True if Node.js is installed. `startForger` needs Node.js, because it uses a private key that embeds another key's
 * public key. Bun's TLS refuses to load such a key, but Node.js's OpenSSL accepts it.
 */
export const canForgeKeys = spawnSync("node", ["--version"]).status === 0;

const forgerScript = `
  const tls = require("tls"), { cert, key, port } = JSON.parse(process.argv[1]);
  const server = tls.createServer({ cert, key, requestCert: true, rejectUnauthorized: false }, () => console.log("accepted"));
  server.on("tlsClientError", (error) => console.log("server: " + error.message));
  server.listen(0, "127.0.0.1", () => {
    console.log("port " + server.address().port);
    const dial = () => {
      const client = tls.connect({ host: "127.0.0.1", port, cert, key, rejectUnauthorized: false });
      client.on("data", () => console.log("accepted"));
      let gotTlsAlert = false;
      client.on("error", (error) => {
        console.log("client: " + error.message);
        gotTlsAlert = error.code !== "ECONNRESET" && error.code !== "EPIPE";
      });
      // Redial until a TLS alert arrives. The peer closes at once, so the client may see only a reset, or EOF on Deno.
      client.on("close", () => gotTlsAlert || setTimeout(dial, 10));
    };
    dial();
  });`;

/**
 * Starts a forger: a process that presents the victim's certificate but signs with another key. The forger connects to
 * `port` as a client, and also listens as a server on the returned `address`. It prints "client: ERROR" or "server:
 * ERROR" for a failed handshake, and "accepted" for a successful handshake.
 */
export async function startForger(victim: KeyPair, port: number) {
  const forged = { cert: victim.certificatePem, key: forgedKey(victim.privateKeyPem), port };
  const child = spawn("node", ["-e", forgerScript, JSON.stringify(forged)], { stdio: ["ignore", "pipe", "inherit"] });
  let output = "";
  child.stdout.on("data", (chunk: Buffer) => {
    output += chunk.toString();
  });
  await until(() => /port \d+/.test(output), "the forger");
  return {
    address: `127.0.0.1:${/port (\d+)/.exec(output)?.[1]}`,
    output: () => output,
    stop: () => void child.kill(),
  };
}

/** Whether TLS rejected the forger because its signature did not match the certificate's key. */
export function wasForgerRejected(side: "client" | "server", forger: { output(): string }): boolean {
  return new RegExp(`^${side}: .*decrypt error`, "m").test(forger.output());
}

/** Generates a new private key, but embeds the public key of `privateKeyPem` in its `publicKey` field (RFC 5915). */
function forgedKey(privateKeyPem: string): string {
  const victim = createPrivateKey(privateKeyPem).export({ format: "jwk" });
  const forger = generateKeyPairSync("ec", { namedCurve: "P-256" }).privateKey.export({ format: "jwk" });
  const decodeBase64url = (text = "") => Buffer.from(text, "base64url");
  const derField = (tag: number, ...contents: Uint8Array[]) => {
    const content = Buffer.concat(contents);
    return Buffer.concat([Buffer.from([tag, content.length]), content]);
  };
  const curve = Buffer.from("06082a8648ce3d030107", "hex");
  const point = Buffer.concat([Buffer.from([0, 4]), decodeBase64url(victim.x), decodeBase64url(victim.y)]);
  const version = Buffer.from([2, 1, 1]);
  const key = derField(
    0x30,
    version,
    derField(4, decodeBase64url(forger.d)),
    derField(0xa0, curve),
    derField(0xa1, derField(3, point)),
  );
  return `-----BEGIN EC PRIVATE KEY-----\n${key.toString("base64")}\n-----END EC PRIVATE KEY-----\n`;
}
