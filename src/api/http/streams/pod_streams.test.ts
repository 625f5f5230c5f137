import { describe, expect, test } from "bun:test";
import type { WebSocketConnection } from "../../../env/http.ts";
import { badRequest, notFound } from "../../../kinds/meta/status_error.ts";
import type {
  AttachRequest,
  ExecRequest,
  KubeletLink,
  LogRequest,
} from "../../../wherry_api/node/kubelet_request_handler.ts";
import { pod, testServer } from "../http.test_support.ts";
import { serveChannels } from "./channel_stream.ts";
import { EchoProcess } from "./echo_process.test_support.ts";

const path = "/api/v1/namespaces/default/pods/web";
const bytes = (text: string) => new TextEncoder().encode(text);
const text = (frame: Uint8Array) => new TextDecoder().decode(frame);
/** Builds a frame. The channels are 0 (stdin), 1 (stdout), 2 (stderr), 3 (error), 4 (resize) and 255 (half-close). */
const frameOf = (channel: number, payload: string) => new Uint8Array([channel, ...bytes(payload)]);

/**
 * A connection from a fake client that sends `frames`. If `disconnects` is true, the client then disconnects.
 * Otherwise, it waits for the server to close the connection. `sent` collects the server's frames.
 */
function fakeConnection(protocol: string, frames: readonly Uint8Array[], disconnects = false) {
  const sent: Uint8Array[] = [];
  const closing = Promise.withResolvers<number>();
  const connection: WebSocketConnection = {
    protocol,
    messages: (async function* () {
      yield* frames;
      if (!disconnects) await closing.promise;
    })(),
    async send(frame) {
      sent.push(frame);
    },
    close: (code) => closing.resolve(code),
  };
  return { connection, sent, closed: closing.promise };
}

describe("channels", () => {
  test("relays stdin, stdout, stderr and resizes, then sends the exit code as a Status", async () => {
    const process = new EchoProcess(3);
    const frames = [
      frameOf(0, "a"),
      frameOf(4, '{"Width":80,"Height":24}\n'),
      frameOf(0, "b"),
      new Uint8Array([255, 0]),
    ];
    const { connection, sent, closed } = fakeConnection("v5.channel.k8s.io", frames);
    await serveChannels(connection, process, { stdin: true, stdout: true, stderr: true });
    expect(sent.slice(0, 2).map((frame) => [frame[0], text(frame.subarray(1))])).toEqual([
      [1, "ab"],
      [2, "AB"],
    ]);
    expect(sent[2]?.[0]).toBe(3);
    expect(JSON.parse(text((sent[2] ?? new Uint8Array()).subarray(1)))).toMatchObject({
      status: "Failure",
      reason: "NonZeroExitCode",
      details: { causes: [{ reason: "ExitCode", message: "3" }] },
    });
    expect(await closed).toBe(1000);
    expect(process.terminalSizes).toEqual([[80, 24]]);
  });

  test.each([
    [0, undefined],
    [3, "command terminated with non-zero exit code: exit status 3"],
  ])("channel.k8s.io reports exit code %d on the error channel as %p", async (code, expectedError) => {
    const { connection, sent, closed } = fakeConnection("channel.k8s.io", [frameOf(0, "x")], /* disconnects */ true);
    await serveChannels(connection, new EchoProcess(code), { stdin: true, stdout: true, stderr: false });
    const failure = sent.find((frame) => frame[0] === 3);
    expect(failure && text(failure.subarray(1))).toBe(expectedError);
    expect(await closed).toBe(1000);
  });

  test("exit code 0 is sent as a Success Status, and a client disconnect closes the process stream", async () => {
    const process = new EchoProcess(0);
    const { connection, sent } = fakeConnection("v4.channel.k8s.io", [frameOf(0, "x")], /* disconnects */ true);
    await serveChannels(connection, process, { stdin: true, stdout: true, stderr: false });
    expect(process.closed).toBe(true);
    expect(sent.map((frame) => frame[0])).toEqual([1, 3]);
    expect(JSON.parse(text((sent[1] ?? new Uint8Array()).subarray(1)))).toEqual({ metadata: {}, status: "Success" });
  });
});

function podServer(link: Partial<KubeletLink>, podFields: Record<string, unknown> = {}) {
  const unused = () => Promise.reject(new Error("not used here"));
  const kubelet: KubeletLink = {
    logs: unused,
    exec: unused,
    attach: unused,
    portForward: unused,
    serve: unused,
    ...link,
  };
  const server = testServer({ kubelets: (node) => (node === "n1" ? kubelet : undefined) });
  server.core.respond = ({ name }) => {
    if (name !== "web") throw notFound({ group: "", plural: "pods" }, name ?? "");
    return { code: 200, object: pod("web", podFields), warnings: [] };
  };
  return server;
}
const twoContainers = {
  spec: { nodeName: "n1", containers: [{ name: "a" }, { name: "b" }], initContainers: [{ name: "i" }] },
};

describe("exec and attach", () => {
  test("the request reaches the pod's kubelet unchanged", async () => {
    const requests: (ExecRequest | AttachRequest)[] = [];
    const server = podServer({
      exec: async (request) => {
        requests.push(request);
        return new EchoProcess(0);
      },
    });
    const result = await server.upgrade(
      `${path}/exec?command=sh&command=-c&command=ls+-l&stdin=true&stdout=1&stderr=true`,
    );
    expect(result).toMatchObject({ protocol: "v5.channel.k8s.io" });
    expect(requests).toEqual([
      {
        pod: { namespace: "default", name: "web", uid: "uid-web" },
        container: "main",
        command: ["sh", "-c", "ls -l"],
        stdin: true,
        stdout: true,
        stderr: true,
        tty: false,
      },
    ]);
  });

  test.each([
    ["exec?command=ls&stdout=1&container=zz", {}, 400, "container zz is not valid for pod web"],
    ["exec?command=ls", {}, 400, "you must specify at least 1 of stdin, stdout, stderr"],
    ["exec?stdout=1", {}, 400, "you must specify a command to execute"],
    ["exec?command=ls&stdout=1", { upgrade: "SPDY/3.1" }, 403, "unable to negotiate protocol"],
    ["exec?command=ls&stdout=1", { upgrade: "h2c" }, 400, "requires WebSocket or SPDY/3.1"],
    ["exec?command=ls&stdout=1", { "sec-websocket-protocol": "v1" }, 403, "are not served"],
    ["exec?command=ls&stdout=1", { authorization: "Bearer wrong" }, 401, "Unauthorized"],
  ])("%s with %p is rejected with %d: %s", async (query, headers, code, message) => {
    const server = podServer({});
    const result = await server.upgrade(`${path}/${query}`, headers);
    if (!(result instanceof Response)) throw new Error("the upgrade was not rejected");
    expect(result.status).toBe(code);
    expect((await result.json()).message).toContain(message);
  });

  test("a kubelet error is sent on the error channel instead of failing the handshake", async () => {
    const rejectingServer = podServer({ exec: () => Promise.reject(badRequest('container "main" is not running')) });
    const result = await rejectingServer.upgrade(`${path}/exec?command=ls&stdout=1`);
    if (!("protocol" in result)) throw new Error("the upgrade was rejected");
    const { connection, sent, closed } = fakeConnection("v5.channel.k8s.io", []);
    await result.serve(connection);
    expect(sent).toHaveLength(1);
    expect(sent[0]?.[0]).toBe(3);
    expect(JSON.parse(text((sent[0] ?? new Uint8Array()).subarray(1)))).toMatchObject({
      status: "Failure",
      message: 'container "main" is not running',
      code: 400,
    });
    expect(await closed).toBe(1000);
  });

  test.each(["exec?command=ls&stdout=1", "portforward"])(
    "a SPDY request for %s is rejected if the pod is not scheduled",
    async (query) => {
      const unscheduled = podServer({}, { spec: { containers: [{ name: "main" }] } });
      const result = await unscheduled.upgrade(`${path}/${query}`, { upgrade: "SPDY/3.1" });
      if (!(result instanceof Response)) throw new Error("the upgrade was not rejected");
      expect((await result.json()).message).toBe("pod web does not have a host assigned");
    },
  );

  test.each(["exec?command=ls&stdout=1", "attach?stdout=1", "portforward?ports=80"])(
    "a WebSocket for %s is accepted without a subprotocol",
    async (query) => {
      const open = async () => new EchoProcess(0);
      const result = await podServer({ exec: open, attach: open }).upgrade(`${path}/${query}`, {
        "sec-websocket-protocol": "",
      });
      expect(result).toMatchObject({ protocol: "" });
    },
  );

  test.each(["base64.channel.k8s.io", "v4.base64.channel.k8s.io"])(
    "%s uses text frames with a channel digit followed by base64",
    async (protocol) => {
      const process = new EchoProcess(0);
      const server = podServer({ exec: async () => process });
      const result = await server.upgrade(`${path}/exec?command=sh&stdin=1&stdout=1`, {
        "sec-websocket-protocol": `base64url.bearer.authorization.k8s.io.x, ${protocol}`,
      });
      if (!("protocol" in result)) throw new Error("the upgrade was rejected");
      const frames = [bytes(`0${btoa("hello")}`), bytes(`4${btoa('{"Width":80,"Height":24}')}`)];
      const { connection, sent } = fakeConnection(result.protocol, frames, /* disconnects */ true);
      await result.serve(connection);
      const status = protocol.startsWith("v4") ? [`3${btoa('{"metadata":{},"status":"Success"}')}`] : [];
      expect([result.protocol, result.sendsText]).toEqual([protocol, true]);
      expect(sent.map(text)).toEqual([`1${btoa("hello")}`, ...status]);
      expect(process.terminalSizes).toEqual([[80, 24]]);
      const broken = fakeConnection(result.protocol, [bytes("0%")]);
      await result.serve(broken.connection);
      expect(await broken.closed).toBe(1007);
    },
  );

  test("a missing pod or an ambiguous container is rejected with a Status", async () => {
    const multiContainerServer = podServer({}, twoContainers);
    const result = await multiContainerServer.upgrade(`${path}/exec?command=ls&stdout=1`);
    if (!(result instanceof Response)) throw new Error("the upgrade was not rejected");
    expect((await result.json()).message).toBe(
      "a container name must be specified for pod web, choose one of: [i a b]",
    );
    const missing = await multiContainerServer.upgrade("/api/v1/namespaces/default/pods/none/attach?stdout=1");
    expect(missing instanceof Response && missing.status).toBe(404);
  });
});

describe("logs", () => {
  test("options reach the kubelet, and the log reaches the client", async () => {
    const requests: LogRequest[] = [];
    const server = podServer({
      logs: async (request) => {
        requests.push(request);
        return (async function* () {
          yield bytes("one\n");
          yield bytes("two\n");
        })();
      },
    });
    const response = await server.fetch(
      `${path}/log?follow=true&tailLines=5&timestamps=true&sinceSeconds=60&limitBytes=9`,
    );
    expect(response.headers.get("content-type")).toStartWith("text/plain");
    expect(await response.text()).toBe("one\ntwo\n");
    expect(requests).toEqual([
      {
        pod: { namespace: "default", name: "web", uid: "uid-web" },
        container: "main",
        follow: true,
        previous: false,
        timestamps: true,
        tailLines: 5,
        limitBytes: 9,
        sinceSeconds: 60,
      },
    ]);
  });

  test("a WebSocket client gets the log in frames, followed by a normal close", async () => {
    const server = podServer({
      logs: async () =>
        (async function* () {
          yield bytes("one\n");
          yield bytes("two\n");
        })(),
    });
    for (const [protocol, sendsText, frames] of [
      ["binary.k8s.io", false, ["one\n", "two\n"]],
      ["base64.binary.k8s.io", true, ["b25lCg==", "dHdvCg=="]],
    ] as const) {
      const result = await server.upgrade(`${path}/log?container=main`, { "sec-websocket-protocol": protocol });
      if (!("protocol" in result)) throw new Error("the upgrade was rejected");
      const { connection, sent, closed } = fakeConnection(result.protocol, []);
      await result.serve(connection);
      expect([result.protocol, result.sendsText ?? false, sent.map(text)]).toEqual([protocol, sendsText, [...frames]]);
      expect(await closed).toBe(1000);
    }
  });

  test("messages from a WebSocket client are drained, so that the connection does not stall", async () => {
    const server = podServer({ logs: async () => (async function* () {})() });
    const result = await server.upgrade(`${path}/log?container=main`, { "sec-websocket-protocol": "binary.k8s.io" });
    if (!("protocol" in result)) throw new Error("the upgrade was rejected");
    const messageConsumed = Promise.withResolvers<void>();
    const messages = (async function* () {
      yield bytes("hello?");
      messageConsumed.resolve();
    })();
    await result.serve({ ...fakeConnection(result.protocol, []).connection, messages });
    await messageConsumed.promise;
  });

  test.each([
    ["", twoContainers, 400, "a container name must be specified for pod web, choose one of: [i a b]"],
    ["?container=x", {}, 400, "container x is not valid for pod web"],
    ["?tailLines=-1", {}, 422, "tailLines: Invalid value: -1: must be greater than or equal to 0"],
    ["?sinceSeconds=1&sinceTime=2026-01-01T00:00:00Z", {}, 422, "at most one of `sinceTime` or `sinceSeconds`"],
    ["?sinceTime=yesterday", {}, 400, "not an RFC 3339 time"],
  ])("rejects the log query '%s' for pod fields %p with %d: %s", async (query, podFields, code, message) => {
    const response = await podServer({}, podFields).fetch(`${path}/log${query}`);
    expect(response.status).toBe(code);
    expect((await response.json()).message).toContain(message);
  });

  test("a log request for a waiting container fails with the reason from the pod's status", async () => {
    const waiting = (reason: string) => ({
      status: { containerStatuses: [{ name: "main", state: { waiting: { reason } } }] },
    });
    const link = { logs: () => Promise.reject(notFound({ group: "", plural: "containers" }, "main")) };
    const message = async (podFields: Record<string, unknown>, query = "") =>
      (await (await podServer(link, podFields).fetch(`${path}/log${query}`)).json()).message;
    expect(await message(waiting("ContainerCreating"))).toBe(
      'container "main" in pod "web" is waiting to start: ContainerCreating',
    );
    expect(await message(waiting("ImagePullBackOff"))).toBe(
      'container "main" in pod "web" is waiting to start: trying and failing to pull image',
    );
    expect(await message({}, "?previous=true")).toBe('previous terminated container "main" in pod "web" not found');
  });

  test("returns an empty log for an unscheduled pod, and an error if the kubelet is unreachable or fails", async () => {
    const unscheduled = podServer({}, { spec: { containers: [{ name: "main" }] } });
    expect(await (await unscheduled.fetch(`${path}/log`)).text()).toBe("");
    const unreachable = podServer({}, { spec: { nodeName: "n2", containers: [{ name: "main" }] } });
    expect((await unreachable.fetch(`${path}/log`)).status).toBe(503);
    const rejectingServer = podServer({ logs: () => Promise.reject(badRequest("not yet")) });
    expect((await rejectingServer.fetch(`${path}/log`)).status).toBe(400);
  });

  test("the kubelet request is aborted if reading the log fails, or if a client disconnects while following the log", async () => {
    const signals: AbortSignal[] = [];
    const server = podServer({
      logs: async ({ follow }, signal) => {
        signals.push(signal);
        return (async function* () {
          yield bytes("one\n");
          if (!follow) throw new Error("the runtime is unavailable");
          await new Promise<void>((resolve) => signal.addEventListener("abort", () => resolve(), { once: true }));
        })();
      },
    });
    await expect((await server.fetch(`${path}/log`)).text()).rejects.toThrow("the runtime is unavailable");
    const reader = (await server.fetch(`${path}/log?follow=true`)).body?.getReader();
    await reader?.read();
    const waiting = reader?.read();
    await reader?.cancel();
    expect((await waiting)?.done).toBe(true);
    expect(signals.map(({ aborted }) => aborted)).toEqual([true, true]);
  });
});
