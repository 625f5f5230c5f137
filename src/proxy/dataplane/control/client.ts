import { Buffer } from "node:buffer";
import { connect } from "node:net";
import type { Clock } from "../../../env/clock.ts";
import { LineReader } from "./line_reader.ts";
import { type Hello, maxLineBytes, parseHello, parseReply, type Reply, type Request } from "./protocol.ts";

/** A request of any type, without its `id`. */
type RequestBody = Request extends infer R ? (R extends Request ? Omit<R, "id"> : never) : never;
export type ControlResponse = Extract<Reply, { ok: true }>;

/** One connection to a proxy's control socket. */
export interface ControlConnection {
  readonly hello: Hello;
  /** Sends a request. Throws if the proxy returns an error, or if the connection breaks before the response arrives. */
  request(body: RequestBody): Promise<ControlResponse>;
  readonly isOpen: boolean;
  /** Resolves when the connection closes for any reason. */
  readonly closed: Promise<void>;
  close(): void;
}

/**
 * How long to wait for the proxy's greeting (the `Hello` message). A peer that stays silent for longer is either
 * suspended or not a proxy.
 */
const helloTimeoutMs = 3000;
const tooLargeMessage =
  `the proxy's state exceeds ${maxLineBytes >> 20} MiB. ` +
  "Remove routes, or large Secrets and ConfigMaps that Ingresses and Gateways use";

/**
 * Connects to the control socket and waits for the proxy's greeting. Throws the system error (ENOENT, ECONNREFUSED) if
 * no process is listening, or a timeout error after 3 s.
 */
export function connectControl(path: string, clock: Clock): Promise<ControlConnection> {
  const socket = connect({ path });
  const reader = new LineReader(maxLineBytes);
  const pendingRequests = new Map<number, { resolve(response: ControlResponse): void; reject(error: Error): void }>();
  const connected = Promise.withResolvers<ControlConnection>();
  const closed = Promise.withResolvers<void>();
  let hasGreeting = false;
  let nextId = 1;
  let failure = new Error(`The proxy closed its control socket ${path}`);

  const timeout = clock.schedule(helloTimeoutMs, () => {
    failure = new Error(`The proxy at ${path} sent no greeting within ${helloTimeoutMs / 1000} s`);
    socket.destroy();
  });

  const receive = (line: string) => {
    if (!hasGreeting) {
      hasGreeting = true;
      timeout.cancel();
      connected.resolve({
        hello: parseHello(line),
        request,
        closed: closed.promise,
        close: () => socket.destroy(),
        get isOpen() {
          return !socket.destroyed;
        },
      });
      return;
    }
    const reply = parseReply(line);
    const pending = pendingRequests.get(reply.id);
    pendingRequests.delete(reply.id);
    if (reply.ok) pending?.resolve(reply);
    else pending?.reject(new Error(`The proxy returned an error: ${reply.error}`));
  };
  const request = (body: RequestBody) =>
    new Promise<ControlResponse>((resolve, reject) => {
      if (socket.destroyed) return reject(failure);
      const id = nextId++;
      const line = JSON.stringify({ id, ...body });
      // Fail an oversized request here. If it were sent, the proxy would close the connection, and the control plane
      // would reconnect and resend the same state forever.
      if (Buffer.byteLength(line) > maxLineBytes) return reject(new Error(tooLargeMessage));
      pendingRequests.set(id, { resolve, reject });
      socket.write(`${line}\n`);
    });

  socket.on("data", (chunk: Buffer) => {
    try {
      for (const line of reader.push(chunk)) receive(line);
    } catch (error) {
      failure = error instanceof Error ? error : failure;
      socket.destroy();
    }
  });
  socket.on("error", (error) => {
    failure = error;
  });
  socket.on("end", () => socket.destroy());
  socket.on("close", () => {
    timeout.cancel();
    connected.reject(failure);
    for (const { reject } of pendingRequests.values()) reject(failure);
    pendingRequests.clear();
    closed.resolve();
  });
  return connected.promise;
}
