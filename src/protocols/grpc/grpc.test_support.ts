/** Fixtures for the gRPC tests: certificates, a recording log, and a server with each type of method. */

import { realClock } from "../../env/real/clock.ts";
import { createLog } from "../../env/real/log.ts";
import { pki } from "../../env/real/real.test_support.ts";
import { openChannel } from "./channel.ts";
import {
  GrpcCallError,
  type GrpcChannel,
  GrpcError,
  type GrpcMethods,
  type GrpcServer,
  grpcCodes,
  type OpenChannelOptions,
  type ServeGrpcOptions,
  type ServerStream,
  type StreamMethod,
  type UnaryMethod,
} from "./grpc.ts";
import { serveGrpc } from "./server.ts";

export interface Credentials {
  /** The CA certificate, in PEM format. */
  readonly authority: string;
  readonly certificate: string;
  readonly key: string;
}

export interface TestPki {
  readonly server: { readonly certificate: string; readonly key: string; readonly clientCa: string };
  readonly client: Credentials;
  /** Client credentials signed by a CA that the server does not trust. The client still trusts the server. */
  readonly untrustedClient: Credentials;
}

let cached: Promise<TestPki> | undefined;

/** Returns the test certificates, which are created once and shared by all tests in a file. */
export function testPki(): Promise<TestPki> {
  cached ??= (async () => {
    const trustedCa = await pki.createCa("ours", 1);
    const untrustedCa = await pki.createCa("foreign", 1);
    const server = await pki.issue(trustedCa, {
      commonName: "etcd",
      dnsNames: ["localhost", "etcd.example"],
      ipAddresses: ["127.0.0.1", "::1"],
      usages: ["server", "client"],
      validDays: 1,
    });
    const request = { commonName: "client", usages: ["client" as const], validDays: 1 };
    const client = await pki.issue(trustedCa, request);
    const untrustedClient = await pki.issue(untrustedCa, request);
    const authority = trustedCa.certificatePem;
    return {
      server: { certificate: server.certificatePem, key: server.privateKeyPem, clientCa: authority },
      client: { authority, certificate: client.certificatePem, key: client.privateKeyPem },
      untrustedClient: { authority, certificate: untrustedClient.certificatePem, key: untrustedClient.privateKeyPem },
    };
  })();
  return cached;
}

/** The events recorded by the test methods, and the open calls that the test must complete. */
export interface CallRecord {
  /** The events that the test methods recorded, such as "half-closed". */
  readonly events: string[];
  /** The lines that the server and its channels logged. */
  readonly log: string[];
  /** The calls to the Hold method, which stay pending until the test resolves or rejects them. */
  readonly pendingCalls: { resolve(response: Uint8Array): void; reject(error: Error): void }[];
  /** The server side of each stream that the Manual method has opened. */
  readonly streams: ServerStream[];
}

export const text = (message: Uint8Array) => Buffer.from(message).toString();
export const bytes = (message: string) => new Uint8Array(Buffer.from(message));

/**
 * The methods of the test service /t.T:
 * - Echo, EchoLater: return the request, synchronously or asynchronously.
 * - Size: returns the request's size.
 * - Fail: fails with NOT_FOUND, and uses the request as the error message.
 * - Bug: throws a TypeError.
 * - Hold: does not respond until the test completes the call.
 * - Stream: echoes each message, and ends when the client half-closes.
 * - Count: sends as many messages as the request specifies.
 * - Manual: lets the test control the stream.
 * - Reject: throws when the stream is opened.
 * - ThrowOnMessage: throws when a message arrives.
 */
function testMethods(record: CallRecord): GrpcMethods {
  return new Map<string, UnaryMethod | StreamMethod>([
    ["/t.T/Echo", { kind: "unary", handle: (request) => request }],
    ["/t.T/EchoLater", { kind: "unary", handle: async (request) => request }],
    ["/t.T/Size", { kind: "unary", handle: (request) => bytes(String(request.length)) }],
    [
      "/t.T/Fail",
      {
        kind: "unary",
        handle: async (request) => {
          throw new GrpcError(grpcCodes.notFound, text(request));
        },
      },
    ],
    [
      "/t.T/Bug",
      {
        kind: "unary",
        handle: () => {
          throw new TypeError("a bug");
        },
      },
    ],
    [
      "/t.T/Hold",
      {
        kind: "unary",
        handle: (_request, call) =>
          new Promise((resolve, reject) => {
            record.pendingCalls.push({ resolve, reject });
            call.onCancel(() => record.events.push("unary cancelled"));
          }),
      },
    ],
    [
      "/t.T/Stream",
      {
        kind: "stream",
        open: (call) => ({
          message: (message) => void call.send(message),
          halfClosed: () => call.end(),
          cancelled: () => record.events.push("stream cancelled"),
        }),
      },
    ],
    [
      "/t.T/Count",
      {
        kind: "stream",
        open: (call) => ({
          message: (message) => {
            const count = Number(text(message));
            for (let at = 0; at < count; at++) call.send(bytes(String(at)));
            call.end(new GrpcError(grpcCodes.outOfRange, "no more"));
          },
          halfClosed: () => undefined,
          cancelled: () => undefined,
        }),
      },
    ],
    [
      "/t.T/Manual",
      {
        kind: "stream",
        open: (call) => {
          record.streams.push(call);
          return {
            message: (message) => record.events.push(`message ${text(message)}`),
            halfClosed: () => record.events.push("half-closed"),
            cancelled: () => record.events.push("stream cancelled"),
          };
        },
      },
    ],
    [
      "/t.T/Reject",
      {
        kind: "stream",
        open: () => {
          throw new GrpcError(grpcCodes.permissionDenied, "not for you");
        },
      },
    ],
    [
      "/t.T/ThrowOnMessage",
      {
        kind: "stream",
        open: () => ({
          message: () => {
            throw new TypeError("receiver bug");
          },
          halfClosed: () => undefined,
          cancelled: () => record.events.push("throwing stream cancelled"),
        }),
      },
    ],
  ]);
}

export interface TestServer extends CallRecord {
  readonly server: GrpcServer;
  readonly url: string;
  open(options?: Partial<OpenChannelOptions>): GrpcChannel;
  close(): Promise<void>;
}

/** Starts a test server, without TLS unless `isSecure` is set. */
export async function startServer(
  options: Partial<ServeGrpcOptions> & { readonly isSecure?: boolean } = {},
): Promise<TestServer> {
  const { isSecure = false, ...serverOptions } = options;
  const record: CallRecord = { events: [], log: [], pendingCalls: [], streams: [] };
  const log = createLog({ level: "debug", format: "text", clock: realClock, write: (line) => record.log.push(line) });
  const credentials = await testPki();
  const server = await serveGrpc({
    listen: { address: "127.0.0.1", port: 0 },
    tls: isSecure ? credentials.server : undefined,
    methods: testMethods(record),
    log,
    clock: realClock,
    ...serverOptions,
  });
  const url = `${isSecure ? "https" : "http"}://127.0.0.1:${server.port}`;
  const channels: GrpcChannel[] = [];
  return {
    ...record,
    server,
    url,
    open(options = {}) {
      const channel = openChannel({
        endpoints: [url],
        ...(isSecure ? { tls: credentials.client } : {}),
        log,
        clock: realClock,
        ...options,
      });
      channels.push(channel);
      return channel;
    },
    async close() {
      for (const channel of channels) channel.close();
      await server.close(0);
    },
  };
}

/** Returns the error of a call that is expected to fail. Throws if the call succeeds. */
export async function errorOfCall(call: Promise<unknown>): Promise<GrpcCallError> {
  const outcome = await call.then(
    (response) => response,
    (error: unknown) => error,
  );
  if (outcome instanceof GrpcCallError) return outcome;
  throw new Error(`The call should have failed: ${String(outcome)}`, { cause: outcome });
}
