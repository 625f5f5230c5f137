import { expect, test } from "bun:test";
import { type WebSocketClientConnection, WebSocketRejected } from "../../env/http.ts";
import { StatusError } from "../../kinds/meta/status_error.ts";
import { legacyKubeletClient } from "./legacy_kubelet.ts";

const pod = { namespace: "default", name: "web", uid: "u" };
const execRequest = {
  pod,
  container: "c",
  stdin: true,
  stdout: true,
  stderr: true,
  tty: false,
  command: ["cat", "a b"],
};
const logRequest = { pod, container: "c", follow: false, previous: true, timestamps: false, tailLines: 2 };
const text = (bytes: Uint8Array) => new TextDecoder().decode(bytes);
const frame = (channel: number, content: string) => Uint8Array.of(channel, ...new TextEncoder().encode(content));

/**
 * Creates a kubelet client that talks to a fake server. The server responds with `frames`. `urls` records the URLs that
 * the client requests, and `sent` records the frames that the client sends.
 */
function clientWithFakeServer(frames: readonly Uint8Array[], respond: () => Response = () => new Response("")) {
  const sent: Uint8Array[] = [];
  const urls: string[] = [];
  const connection: WebSocketClientConnection = {
    protocol: "v5.channel.k8s.io",
    send: async (bytes) => void sent.push(bytes),
    messages: (async function* () {
      yield* frames;
    })(),
    close: () => undefined,
    closed: Promise.resolve({ code: 1000, reason: "" }),
  };
  const kubeletClient = legacyKubeletClient({
    nodeName: "n2",
    server: "https://192.0.2.8:6443",
    tls: async () => ({}),
    httpClient: {
      fetch: async (url) => {
        urls.push(url);
        return respond();
      },
    },
    webSocketClient: {
      connect: async (url) => {
        urls.push(url);
        return connection;
      },
    },
    connect: () => Promise.reject(new Error("not tried here")),
  });
  return { kubeletClient, sent, urls };
}

test("exec through another server relays all streams and the exit code", async () => {
  const status = {
    status: "Failure",
    reason: "NonZeroExitCode",
    details: { causes: [{ reason: "ExitCode", message: "3" }] },
  };
  const { kubeletClient, sent, urls } = clientWithFakeServer([
    frame(1, "out"),
    frame(2, "err"),
    frame(3, JSON.stringify(status)),
  ]);
  const stream = await kubeletClient.exec(execRequest);
  await stream.writeStdin(new TextEncoder().encode("in"));
  stream.endStdin();
  await stream.resize(80, 24);
  const outputs: string[] = [];
  for await (const { stream: name, bytes } of stream.output) outputs.push(`${name} ${text(bytes)}`);
  expect(outputs).toEqual(["stdout out", "stderr err"]);
  expect(await stream.exitCode).toBe(3);
  expect(sent.map((bytes) => [bytes[0], text(bytes.subarray(1))])).toEqual([
    [0, "in"],
    [255, "\u0000"],
    [4, '{"Width":80,"Height":24}\n'],
  ]);
  expect(urls[0]).toBe(
    "wss://192.0.2.8:6443/api/v1/namespaces/default/pods/web/exec?command=cat&command=a+b&container=c&stdin=true&stdout=true&stderr=true",
  );
});

test("an interrupted stream is reported as an error", async () => {
  const { kubeletClient } = clientWithFakeServer([frame(1, "half")]);
  const stream = await kubeletClient.exec(execRequest);
  const read = async () => {
    for await (const _ of stream.output);
  };
  expect(await read().catch((error: unknown) => String(error))).toContain("lost the connection");
  expect(await stream.exitCode.catch((error: unknown) => String(error))).toContain("lost the connection");
});

test("logs are streamed, and an error keeps its code and reason", async () => {
  const { kubeletClient, urls } = clientWithFakeServer([], () => new Response("one\ntwo\n"));
  let logText = "";
  for await (const chunk of await kubeletClient.logs(logRequest, new AbortController().signal)) logText += text(chunk);
  expect(logText).toBe("one\ntwo\n");
  expect(urls[0]).toEndWith("/pods/web/log?container=c&previous=true&tailLines=2");
  const body = JSON.stringify({ kind: "Status", reason: "BadRequest", message: "no such container", code: 400 });
  const rejected = clientWithFakeServer([], () => new Response(body, { status: 400 }));
  const error = await rejected.kubeletClient
    .logs(logRequest, new AbortController().signal)
    .catch((cause: unknown) => cause);
  expect(error).toBeInstanceOf(StatusError);
  if (error instanceof StatusError)
    expect([error.code, error.reason, error.message]).toEqual([400, "BadRequest", "no such container"]);
});

test("connection failures become 503 errors, and API errors keep their message", async () => {
  const refuseConnection = () => Promise.reject(new Error("dial tcp 192.0.2.8:6443: connect: connection refused"));
  const body = JSON.stringify({ kind: "Status", reason: "BadRequest", message: "no such container", code: 400 });
  const options = { nodeName: "n2", server: "https://192.0.2.8:6443", tls: async () => ({}) };
  const kubeletClient = legacyKubeletClient({
    ...options,
    httpClient: { fetch: refuseConnection },
    webSocketClient: { connect: (url) => Promise.reject(new WebSocketRejected(url, 400, body)) },
    connect: refuseConnection,
  });
  const { signal } = new AbortController();
  const unreachableError = {
    code: 503,
    reason: "ServiceUnavailable",
    message: 'cannot reach the server of node "n2": dial tcp 192.0.2.8:6443: connect: connection refused',
  };
  expect(await kubeletClient.logs(logRequest, signal).catch((cause: unknown) => cause)).toMatchObject(unreachableError);
  expect(await kubeletClient.serve("GET", "/pods", signal).catch((cause: unknown) => cause)).toMatchObject(
    unreachableError,
  );
  expect(await kubeletClient.exec(execRequest).catch((cause: unknown) => cause)).toMatchObject({
    code: 400,
    reason: "BadRequest",
    message: "no such container",
  });
});
