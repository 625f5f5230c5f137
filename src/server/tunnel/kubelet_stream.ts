/**
 * Sends logs, exec, attach and port-forward over a tunnel. Contains both the client, which runs on a server, and the
 * handler, which runs on the pod's node.
 */
import { z } from "zod";
import { describeError } from "../../env/log.ts";
import { parseStatusError } from "../../kinds/meta/read_status.ts";
import { StatusError } from "../../kinds/meta/status_error.ts";
import type { Tunnel } from "../../protocols/tunnel/tunnel.ts";
import type { TunnelStream } from "../../protocols/tunnel/tunnel_stream.ts";
import type {
  ByteStream,
  ContainerStream,
  KubeletLink,
  LogRequest,
} from "../../wherry_api/node/kubelet_request_handler.ts";
import { fetchViaTunnel } from "./http_stream.ts";

const Pod = z.object({ namespace: z.string(), name: z.string(), uid: z.string() });
const AttachRequestSchema = z.object({
  pod: Pod,
  container: z.string(),
  stdin: z.boolean(),
  stdout: z.boolean(),
  stderr: z.boolean(),
  tty: z.boolean(),
});
const LogRequestSchema: z.ZodType<LogRequest> = z.object({
  pod: Pod,
  container: z.string(),
  follow: z.boolean(),
  previous: z.boolean(),
  timestamps: z.boolean(),
  tailLines: z.number().exactOptional(),
  limitBytes: z.number().exactOptional(),
  sinceSeconds: z.number().exactOptional(),
  sinceTime: z.string().exactOptional(),
  stream: z.enum(["All", "Stdout", "Stderr"]).exactOptional(),
});

export const KubeletStreamHeader = z.discriminatedUnion("type", [
  z.object({ type: z.literal("logs"), request: LogRequestSchema }),
  z.object({
    type: z.literal("exec"),
    request: AttachRequestSchema.extend({ command: z.array(z.string()).readonly(), mark: z.string().optional() }),
  }),
  z.object({ type: z.literal("attach"), request: AttachRequestSchema }),
  z.object({ type: z.literal("portForward"), pod: Pod, port: z.int() }),
]);
export type KubeletStreamHeader = z.infer<typeof KubeletStreamHeader>;

/**
 * The outcome of a request. The handler sends it in reply to the stream's header, to accept or reject the request. For
 * exec and attach, a second outcome follows when the process exits. `failure` is a Kubernetes Status in JSON.
 */
const RequestOutcome = z.object({ failure: z.string().optional(), exitCode: z.int().optional() });
const TerminalSize = z.tuple([z.number(), z.number()]);
const channels = { stdin: 0, stdout: 1, stderr: 2, outcome: 3, resize: 4, endOfStdin: 5 } as const;

const encode = (value: unknown) => Buffer.from(JSON.stringify(value));
const decode = (bytes: Uint8Array): unknown => JSON.parse(new TextDecoder().decode(bytes));

function failureOf(error: unknown): z.infer<typeof RequestOutcome> {
  const status = error instanceof StatusError ? error : new StatusError(500, "InternalError", describeError(error), {});
  return { failure: JSON.stringify(status.toStatus()) };
}

/** Returns the outcome's exit code, or throws its failure if it has one. */
function unwrapOutcome(outcome: unknown): number | undefined {
  const { failure, exitCode } = RequestOutcome.parse(outcome);
  if (failure !== undefined) throw parseStatusError(500, failure);
  return exitCode;
}

/** Returns a client for the kubelet at the other end of a tunnel. The kubelet's StatusErrors are rethrown unchanged. */
export function kubeletViaTunnel(tunnel: Tunnel, nodeName: string): KubeletLink {
  const toStatusError = (error: unknown) =>
    error instanceof StatusError
      ? error
      : new StatusError(
          503,
          "ServiceUnavailable",
          `lost the connection to node "${nodeName}": ${describeError(error)}`,
          {},
        );
  const waitUntilAccepted = async (stream: TunnelStream) => {
    try {
      unwrapOutcome(await stream.peerReply);
      return stream;
    } catch (error) {
      stream.reset("the request failed");
      throw toStatusError(error);
    }
  };
  const open = (header: KubeletStreamHeader) => waitUntilAccepted(tunnel.open(header));
  return {
    async logs(request, signal) {
      const stream = tunnel.open({ type: "logs", request });
      const cancel = () => {
        signal.removeEventListener("abort", cancel);
        stream.reset("the request was cancelled");
      };
      signal.addEventListener("abort", cancel);
      if (signal.aborted) cancel();
      await waitUntilAccepted(stream);
      return (async function* () {
        try {
          yield* bytesOf(stream);
        } catch (error) {
          if (!signal.aborted) throw toStatusError(error);
        } finally {
          cancel();
        }
      })();
    },
    exec: async (request) => containerStream(await open({ type: "exec", request }), toStatusError),
    attach: async (request) => containerStream(await open({ type: "attach", request }), toStatusError),
    async portForward(pod, port) {
      const stream = await open({ type: "portForward", pod, port });
      return {
        input: bytesOf(stream),
        write: (bytes) => stream.write(bytes),
        end: () => stream.end(),
        close: () => stream.close(),
      };
    },
    serve: (method, path, signal) =>
      fetchViaTunnel(tunnel, "kubelet", path, { method, signal }).catch((error: unknown) => {
        throw toStatusError(error);
      }),
  };
}

async function* bytesOf(stream: TunnelStream): AsyncGenerator<Uint8Array> {
  for await (const { bytes } of stream.chunks()) yield bytes;
}

function containerStream(stream: TunnelStream, toConnectionError: (error: unknown) => StatusError): ContainerStream {
  const exit = Promise.withResolvers<number | undefined>();
  exit.promise.catch(() => undefined);
  let isClosed = false;
  // Ignore write errors, because `output` reports a broken stream.
  const send = (bytes: Uint8Array, channel: number) => stream.write(bytes, channel).catch(() => undefined);
  async function* output(): AsyncGenerator<{ readonly stream: "stdout" | "stderr"; readonly bytes: Uint8Array }> {
    try {
      for await (const { channel, bytes } of stream.chunks()) {
        if (channel === channels.outcome) return exit.resolve(unwrapOutcome(decode(bytes)));
        yield { stream: channel === channels.stderr ? "stderr" : "stdout", bytes };
      }
      throw new Error("the stream ended before the process");
    } catch (error) {
      if (isClosed) return;
      exit.reject(toConnectionError(error));
      throw toConnectionError(error);
    } finally {
      exit.resolve(undefined);
      stream.close();
    }
  }
  return {
    output: output(),
    writeStdin: (bytes) => send(bytes, channels.stdin),
    endStdin: () => void send(Uint8Array.of(0), channels.endOfStdin),
    resize: (columns, rows) => send(encode([columns, rows]), channels.resize),
    exitCode: exit.promise,
    close() {
      isClosed = true;
      stream.close();
    },
  };
}

/** Serves a stream that `kubeletViaTunnel` opened. */
export async function serveKubeletStream(
  header: KubeletStreamHeader,
  stream: TunnelStream,
  kubelet: KubeletLink,
): Promise<void> {
  let serve: () => Promise<void>;
  try {
    serve = await startKubeletRequest(header, stream, kubelet);
  } catch (error) {
    return stream.reply(failureOf(error));
  }
  stream.reply({});
  return serve();
}

/** Passes the request to the kubelet. Returns a function that transfers the request's data over `stream`. */
async function startKubeletRequest(header: KubeletStreamHeader, stream: TunnelStream, kubelet: KubeletLink) {
  if (header.type === "logs") {
    const chunks = await kubelet.logs(header.request, stream.signal);
    return async () => {
      for await (const bytes of chunks) await stream.write(bytes);
    };
  }
  if (header.type === "portForward") {
    const socket = await kubelet.portForward(header.pod, header.port);
    return () => runThenClose(stream, socket, () => servePortForward(stream, socket));
  }
  const process = await (header.type === "exec" ? kubelet.exec(header.request) : kubelet.attach(header.request));
  return () => runThenClose(stream, process, () => serveProcess(stream, process));
}

/** Closes `resource` when the work is done or the stream is reset, whichever is first. */
async function runThenClose(stream: TunnelStream, resource: { close(): void }, work: () => Promise<unknown>) {
  stream.signal.addEventListener("abort", () => resource.close(), { once: true });
  try {
    if (!stream.signal.aborted) await work();
  } finally {
    resource.close();
  }
}

function servePortForward(stream: TunnelStream, socket: ByteStream): Promise<unknown> {
  const copy = async (from: AsyncIterable<Uint8Array>, to: Pick<ByteStream, "write" | "end">) => {
    for await (const bytes of from) await to.write(bytes);
    to.end();
  };
  return Promise.all([copy(bytesOf(stream), socket), copy(socket.input, stream)]);
}

async function serveProcess(stream: TunnelStream, process: ContainerStream): Promise<void> {
  const forwardInput = async () => {
    for await (const { channel, bytes } of stream.chunks()) {
      // Ignore errors from writing and resizing. They occur if the process has closed its stdin or has no terminal, and
      // its output must still be delivered.
      if (channel === channels.stdin) await process.writeStdin(bytes).catch(() => undefined);
      else if (channel === channels.endOfStdin) process.endStdin();
      else await process.resize(...TerminalSize.parse(decode(bytes))).catch(() => undefined);
    }
  };
  forwardInput().catch((error: unknown) => stream.reset(describeError(error)));
  let outcome: z.infer<typeof RequestOutcome>;
  try {
    for await (const { stream: name, bytes } of process.output) await stream.write(bytes, channels[name]);
    outcome = { exitCode: await process.exitCode };
  } catch (error) {
    outcome = failureOf(error);
  }
  await stream.write(encode(outcome), channels.outcome);
}
