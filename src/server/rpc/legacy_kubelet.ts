import {
  bodyChunks,
  type ClientTls,
  type HttpClient,
  type WebSocketClient,
  type WebSocketClientConnection,
  WebSocketRejected,
} from "../../env/http.ts";
import { describeError } from "../../env/log.ts";
import { parseStatusError } from "../../kinds/meta/read_status.ts";
import { StatusError } from "../../kinds/meta/status_error.ts";
import { isRecord } from "../../lib/record.ts";
import type {
  AttachRequest,
  ByteStream,
  ContainerStream,
  ExecRequest,
  KubeletLink,
  PodRef,
} from "../../wherry_api/node/kubelet_request_handler.ts";

export interface LegacyKubeletOptions {
  readonly nodeName: string;
  readonly httpClient: HttpClient;
  readonly webSocketClient: WebSocketClient;
  /** The other server's API: "https://192.0.2.8:6443". */
  readonly server: string;
  /** Returns TLS settings with this server's client certificate. */
  readonly tls: () => Promise<ClientTls>;
  /** Connects to a port of the pod over the pod network. */
  readonly connect: (pod: PodRef, port: number) => Promise<ByteStream>;
}

const protocol = "v5.channel.k8s.io";
const channel = { stdin: 0, stdout: 1, stderr: 2, error: 3, resize: 4, close: 255 } as const;

/**
 * Returns a client for a kubelet that is reached through a server of an earlier release. Such a server has no RPC
 * route, so the client calls that server's Kubernetes API instead. StatusErrors from that API are rethrown unchanged.
 */
export function legacyKubeletClient(options: LegacyKubeletOptions): KubeletLink {
  const { server, tls } = options;
  const urlOf = (pod: PodRef, subresource: string, query: readonly (readonly [string, string])[]) => {
    const path = `/api/v1/namespaces/${encodeURIComponent(pod.namespace)}/pods/${encodeURIComponent(pod.name)}/${subresource}`;
    return `${server}${path}?${new URLSearchParams(query.map(([name, value]) => [name, value]))}`;
  };
  /** Converts a connection failure into a 503. The server may be down although its Node is still Ready. */
  const withStatusErrors = async <T>(pending: Promise<T>): Promise<T> => {
    try {
      return await pending;
    } catch (error) {
      if (error instanceof WebSocketRejected) throw statusErrorOf(error.status, error.body);
      const node = JSON.stringify(options.nodeName);
      throw new StatusError(
        503,
        "ServiceUnavailable",
        `cannot reach the server of node ${node}: ${describeError(error)}`,
        {},
      );
    }
  };
  const open = async (request: AttachRequest, subresource: string, command: readonly string[]) => {
    const flags = (["stdin", "stdout", "stderr", "tty"] as const).flatMap((name) =>
      request[name] ? [[name, "true"] as const] : [],
    );
    const query = [
      ...command.map((argument) => ["command", argument] as const),
      ["container", request.container] as const,
    ];
    const url = urlOf(request.pod, subresource, [...query, ...flags]).replace(/^https/, "wss");
    return containerStream(
      await withStatusErrors(options.webSocketClient.connect(url, { protocols: [protocol], tls: await tls() })),
    );
  };
  return {
    async logs(request, signal) {
      const query = Object.entries({
        container: request.container,
        follow: request.follow,
        previous: request.previous,
        timestamps: request.timestamps,
        tailLines: request.tailLines,
        limitBytes: request.limitBytes,
        sinceSeconds: request.sinceSeconds,
        sinceTime: request.sinceTime,
        stream: request.stream,
      }).flatMap(([name, value]) => (value === undefined || value === false ? [] : [[name, String(value)] as const]));
      const url = urlOf(request.pod, "log", query);
      const response = await withStatusErrors(options.httpClient.fetch(url, { tls: await tls(), signal }));
      if (!response.ok) throw statusErrorOf(response.status, await response.text());
      return bodyChunks(response.body);
    },
    exec: (request: ExecRequest) => open(request, "exec", request.command),
    attach: (request) => open(request, "attach", []),
    portForward: (pod, port) => options.connect(pod, port),
    serve: async (method, pathAndQuery, signal) => {
      const url = `${server}/api/v1/nodes/${encodeURIComponent(options.nodeName)}/proxy${pathAndQuery}`;
      return withStatusErrors(options.httpClient.fetch(url, { method, tls: await tls(), signal }));
    },
  };
}

function statusErrorOf(code: number, text: string): StatusError {
  const status = parseStatusError(code, text);
  return status.reason === "" ? new StatusError(status.code, "InternalError", status.message, status.details) : status;
}

/** Demultiplexes a process's streams from the channels of a v5.channel.k8s.io WebSocket. */
function containerStream(connection: WebSocketClientConnection): ContainerStream {
  const exit = Promise.withResolvers<number | undefined>();
  exit.promise.catch(() => undefined);
  const send = (channelNumber: number, bytes: Uint8Array) => {
    const frame = new Uint8Array(bytes.length + 1);
    frame[0] = channelNumber;
    frame.set(bytes, 1);
    return connection.send(frame);
  };
  async function* output(): AsyncGenerator<{ readonly stream: "stdout" | "stderr"; readonly bytes: Uint8Array }> {
    try {
      for await (const message of connection.messages) {
        const bytes = message.subarray(1);
        if (message[0] === channel.stdout) yield { stream: "stdout", bytes };
        else if (message[0] === channel.stderr) yield { stream: "stderr", bytes };
        else if (message[0] === channel.error) {
          exit.resolve(exitCodeOf(new TextDecoder().decode(bytes)));
          return;
        }
      }
      throw new StatusError(500, "InternalError", "lost the connection to the server that runs the pod", {});
    } catch (error) {
      exit.reject(error);
      throw error;
    } finally {
      connection.close(1000);
    }
  }
  return {
    output: output(),
    writeStdin: (bytes) => send(channel.stdin, bytes),
    endStdin: () => void send(channel.close, Uint8Array.of(channel.stdin)),
    resize: (columns, rows) =>
      send(channel.resize, new TextEncoder().encode(`${JSON.stringify({ Width: columns, Height: rows })}\n`)),
    exitCode: exit.promise,
    close: () => connection.close(1000),
  };
}

/**
 * Returns the exit code from the Status at the end of an exec stream. Throws StatusError if the command could not be
 * run at all.
 */
function exitCodeOf(text: string): number {
  const status: unknown = JSON.parse(text);
  if (!isRecord(status) || status.status === "Success") return 0;
  const causes = isRecord(status.details) && Array.isArray(status.details.causes) ? status.details.causes : [];
  const cause: unknown = causes.find((each: unknown) => isRecord(each) && each.reason === "ExitCode");
  if (status.reason === "NonZeroExitCode" && isRecord(cause)) return Number(cause.message) || 1;
  throw statusErrorOf(typeof status.code === "number" ? status.code : 500, text);
}
