/**
 * exec, attach and port-forward over SPDY/3.1, for kubectl 1.30 and earlier and the matching client-go versions. The
 * client opens a separate SPDY stream for stdin, stdout and so on, and names each in the `streamtype` header.
 */

import type { ProtocolSwitch, RawConnection } from "../../../env/http.ts";
import { describeError } from "../../../env/log.ts";
import { badRequest, StatusError } from "../../../kinds/meta/status_error.ts";
import { SpdySession, type SpdyStream } from "../../../protocols/spdy/session.ts";
import type { ContainerStream } from "../../../wherry_api/node/kubelet_request_handler.ts";
import { type ChannelOptions, exitStatus, internalErrorStatus, parseTerminalSize } from "./channel_stream.ts";

const encoder = new TextEncoder();

export function isSpdy(request: Request): boolean {
  return /^spdy\/3\.1$/i.test(request.headers.get("upgrade") ?? "");
}

/** Accepts an upgrade to SPDY. Throws 403 unless the client offers one of `supportedProtocols`. */
export function switchToSpdy(
  request: Request,
  supportedProtocols: readonly string[],
  serveRaw: ProtocolSwitch["serveRaw"],
): ProtocolSwitch {
  const offered = (request.headers.get("x-stream-protocol-version") ?? "").split(",").map((offer) => offer.trim());
  const protocol = offered.find((offer) => supportedProtocols.includes(offer));
  if (protocol === undefined)
    throw new StatusError(
      403,
      "Forbidden",
      `unable to upgrade: unable to negotiate protocol: client supports ${JSON.stringify(offered)}, server accepts ${JSON.stringify(supportedProtocols)}`,
      {},
    );
  const responseHeaders = new Headers({
    connection: "Upgrade",
    upgrade: "SPDY/3.1",
    "x-stream-protocol-version": protocol,
  });
  return { upgradeHeaders: responseHeaders, serveRaw };
}

export interface ContainerStreamOptions extends ChannelOptions {
  readonly tty: boolean;
}

const streamTypes: readonly string[] = ["error", "stdin", "stdout", "stderr", "resize"];

/**
 * Copies data in both directions until the process exits or the client disconnects. If opening the container stream
 * (`containerStreamPromise`) fails, the error is sent to the client.
 */
export async function serveSpdyStreams(
  connection: RawConnection,
  containerStreamPromise: Promise<ContainerStream>,
  options: ContainerStreamOptions,
): Promise<void> {
  // Avoid an unhandled rejection. The error is handled below, once the client has opened all streams.
  containerStreamPromise.catch(() => undefined);
  const expectedStreams = ["error", ...(["stdin", "stdout", "stderr"] as const).filter((name) => options[name])];
  if (options.tty) expectedStreams.push("resize");
  const streams = new Map<string, SpdyStream>();
  const allStreamsOpen = Promise.withResolvers<void>();
  const session = new SpdySession({
    send: (bytes) => connection.write(bytes),
    onStream(stream) {
      const name = stream.headers.get("streamtype") ?? "";
      if (!streamTypes.includes(name) || streams.has(name))
        throw badRequest(`invalid stream type ${JSON.stringify(name)}`);
      streams.set(name, stream);
      if (name === "stdin") forwardStdin(stream, containerStreamPromise);
      if (name === "resize") forwardResizes(stream, containerStreamPromise);
      // Compare only the number of streams, not their types, as Kubernetes does. A client with a TTY may open a
      // "stderr" stream instead of a "resize" stream.
      if (streams.size === expectedStreams.length) allStreamsOpen.resolve();
    },
  });
  const readLoop = (async () => {
    try {
      for await (const bytes of connection.input) await session.receive(bytes);
    } finally {
      session.close();
      allStreamsOpen.reject(new Error("the client disconnected"));
      containerStreamPromise.then((stream) => stream.close()).catch(() => undefined);
    }
  })();
  readLoop.catch(() => connection.close());
  allStreamsOpen.promise.catch(() => undefined);

  let status: unknown;
  try {
    await allStreamsOpen.promise;
    const stream = await containerStreamPromise;
    for await (const { stream: name, bytes } of stream.output) if (options[name]) await streams.get(name)?.write(bytes);
    status = exitStatus(await stream.exitCode);
    stream.close();
  } catch (error) {
    status =
      error instanceof StatusError
        ? error.toStatus()
        : internalErrorStatus(`error executing command in container: ${describeError(error)}`);
  }
  await streams.get("error")?.write(encoder.encode(JSON.stringify(status)));
  for (const stream of streams.values()) await stream.end();
  connection.end();
  await readLoop.catch(() => undefined);
}

function forwardStdin(stream: SpdyStream, containerStreamPromise: Promise<ContainerStream>): void {
  // Ignore write errors, which occur after the process has exited. The exit itself is reported on the error stream.
  stream.onData = (bytes) =>
    containerStreamPromise.then((process) => process.writeStdin(bytes.slice())).catch(() => undefined);
  stream.onEnd = () => void containerStreamPromise.then((process) => process.endStdin()).catch(() => undefined);
}

function forwardResizes(stream: SpdyStream, containerStreamPromise: Promise<ContainerStream>): void {
  stream.onData = (bytes) => {
    const size = parseTerminalSize(bytes);
    return (
      size && containerStreamPromise.then((process) => process.resize(size.columns, size.rows)).catch(() => undefined)
    );
  };
}
