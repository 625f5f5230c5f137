import { afterEach, beforeEach, describe, expect, test } from "bun:test";
import { mkdtempSync, rmSync, statSync } from "node:fs";
import net from "node:net";
import { tmpdir } from "node:os";
import { join } from "node:path";
import type { Log } from "../../../env/log.ts";
import { realClock } from "../../../env/real/clock.ts";
import { VirtualClock } from "../../../sim/clock.ts";
import { until } from "../relay/tcp_contract.ts";
import { connectControl } from "./client.ts";
import { LineReader } from "./line_reader.ts";
import { checkState, type Request } from "./protocol.ts";
import { type ControlServer, serveControl } from "./server.ts";

const silentLog: Log = { debug() {}, info() {}, warn() {}, error() {}, with: () => silentLog };
const status = { generation: 3, listeners: 2, connections: 1, refusedConnections: 0, flows: 0 };
const state = {
  version: 1,
  generation: 7,
  serviceCidr: "10.43.0.0/16",
  clusterCidr: "10.42.0.0/16",
  nodePortRange: { from: 30000, to: 32767 },
  listeners: [
    {
      key: "default/web:/TCP",
      protocol: "TCP",
      frontend: { type: "clusterIP", address: "10.43.0.5", port: 80 },
      endpoints: [{ address: "10.42.0.5", port: 8080 }],
      affinitySeconds: 60,
    },
  ],
};

describe("the control socket", () => {
  let directory = "";
  let path = "";
  let server: ControlServer;
  const requests: Request[] = [];

  beforeEach(async () => {
    directory = mkdtempSync(join(tmpdir(), "wherry-control-"));
    path = join(directory, "control.sock");
    requests.length = 0;
    const hello = { protocol: 1, version: "1.2.3", pid: 42 };
    const handle = async (request: Request) => {
      requests.push(request);
      if (request.type === "retire") throw new Error("not now");
      return request.type === "status" ? { status } : { generation: 7 };
    };
    server = await serveControl({ path, hello, log: silentLog, handle });
  });
  afterEach(() => {
    server.close();
    rmSync(directory, { recursive: true, force: true });
  });

  /**
   * Sends raw text, and returns the response lines. Stops reading after `lineCount` lines, or when the connection
   * closes.
   */
  function sendRaw(text: string, lineCount: number): Promise<string[]> {
    const socket = net.connect({ path });
    const reader = new LineReader(1 << 20);
    const received: string[] = [];
    return new Promise((resolve) => {
      const finish = () => {
        socket.destroy();
        resolve(received);
      };
      socket.on("data", (chunk: Buffer) => {
        received.push(...reader.push(chunk));
        if (received.length >= lineCount) finish();
      });
      socket.on("error", () => {});
      socket.on("close", finish);
      socket.write(text);
    });
  }

  test("sends a greeting and matches responses to requests by ID", async () => {
    const connection = await connectControl(path, realClock);
    expect(connection.hello).toEqual({ protocol: 1, version: "1.2.3", pid: 42 });
    const responses = await Promise.all([
      connection.request({ type: "status" }),
      connection.request({ type: "apply", state: checkState(state) }),
    ]);
    expect(responses).toEqual([
      { id: 1, ok: true, status },
      { id: 2, ok: true, generation: 7 },
    ]);
    await expect(connection.request({ type: "retire" })).rejects.toThrow("The proxy returned an error: not now");
    expect(requests[1]).toEqual({ id: 2, type: "apply", state: checkState(state) });
    connection.close();
    await connection.closed;
  });

  test("is accessible only to its owner", () => {
    expect(statSync(path).mode & 0o777).toBe(0o600);
  });

  test("transfers a 4 MB state intact", async () => {
    const listeners = Array.from({ length: 20_000 }, (_, n) => ({ ...state.listeners[0], key: `default/s-${n}:/TCP` }));
    const connection = await connectControl(path, realClock);
    await connection.request({ type: "apply", state: checkState({ ...state, listeners }) });
    expect(requests[0]).toMatchObject({ type: "apply", state: { listeners } });
    connection.close();
  });

  test("responds to an invalid request with an error, and keeps the connection open", async () => {
    const broken = { ...state, listeners: [{ ...state.listeners[0], protocol: "SCTP" }] };
    const lines = [
      "nonsense",
      "[]",
      '{"id":3,"type":"explode"}',
      JSON.stringify({ id: 4, type: "apply", state: broken }),
      '{"id":5,"type":"status"}',
    ];
    const [, ...responses] = (await sendRaw(`${lines.join("\n")}\n`, 6)).map((line) => JSON.parse(line));
    expect(responses.map(({ id, ok }) => [id, ok])).toEqual([
      [0, false],
      [0, false],
      [3, false],
      [4, false],
      [5, true],
    ]);
    expect(responses[3].error).toBe('state.listeners[0].protocol is "SCTP", expected TCP or UDP');
    expect(requests.map(({ type }) => type)).toEqual(["status"]);
  });

  test("rejects a fifth client until one of the first four disconnects", async () => {
    const connections = await Promise.all(Array.from({ length: 4 }, () => connectControl(path, realClock)));
    await expect(connectControl(path, realClock)).rejects.toThrow("closed its control socket");
    connections[0]?.close();
    await connections[0]?.closed;
    let fifth: Awaited<ReturnType<typeof connectControl>> | undefined;
    await until(() => {
      connectControl(path, realClock).then(
        (connection) => {
          fifth ??= connection;
          if (fifth !== connection) connection.close();
        },
        () => {},
      );
      return fifth !== undefined;
    });
    for (const connection of [...connections, fifth]) connection?.close();
  });

  test("the client times out if the server sends no greeting", async () => {
    const clock = new VirtualClock();
    const silentServer = net.createServer();
    const silentPath = join(directory, "mute.sock");
    await new Promise<void>((resolve) => silentServer.listen(silentPath, resolve));
    const outcome = connectControl(silentPath, clock).then(
      () => "connected",
      (error: Error) => error.message,
    );
    await clock.advance(3000);
    expect(await outcome).toBe(`The proxy at ${silentPath} sent no greeting within 3 s`);
    silentServer.close();
  });

  test("a request is rejected after the server closes", async () => {
    const connection = await connectControl(path, realClock);
    server.close();
    await connection.closed;
    await expect(connection.request({ type: "status" })).rejects.toThrow();
    await expect(connectControl(path, realClock)).rejects.toThrow();
  });
});

describe("checkState", () => {
  const listener = state.listeners[0];
  const withFrontend = (frontend: unknown) => ({ ...state, listeners: [{ ...listener, frontend }] });
  const cases: [string, unknown, string][] = [
    ["another version", { ...state, version: 2 }, "state.version is 2, expected 1"],
    ["a non-object", "x", "state is not an object"],
    ["an invalid CIDR", { ...state, serviceCidr: "10.43.0.0/16; flush ruleset" }, "expected an IPv4 network"],
    [
      "an invalid address",
      withFrontend({ type: "clusterIP", address: "10.43.0.5 }", port: 80 }),
      "expected an IPv4 address",
    ],
    ["a port above 65535", withFrontend({ type: "nodePort", port: 65536 }), "at most 65535"],
    ["a port of 0", withFrontend({ type: "nodePort", port: 0 }), "at least 1"],
    ["a frontend of another type", withFrontend({ type: "external", port: 1 }), "expected clusterIP or nodePort"],
    ["endpoints that are not a list", { ...state, listeners: [{ ...listener, endpoints: {} }] }, "is not a list"],
  ];
  for (const [description, value, message] of cases)
    test(`rejects ${description}`, () => {
      expect(() => checkState(value)).toThrow(message);
    });

  test("drops unknown fields from a valid state", () => {
    expect(checkState({ ...state, extra: 1 }) as unknown).toEqual(state);
  });
});

describe("LineReader", () => {
  test("returns the same lines for any chunk size", () => {
    const text = "eins\nzwölf\n\ndrei\n";
    const bytes = new TextEncoder().encode(text);
    for (let size = 1; size <= bytes.length; size++) {
      const reader = new LineReader(100);
      const lines: string[] = [];
      for (let at = 0; at < bytes.length; at += size) lines.push(...reader.push(bytes.slice(at, at + size)));
      expect(lines).toEqual(["eins", "zwölf", "", "drei"]);
    }
  });

  test("rejects an overlong line before it is complete", () => {
    const reader = new LineReader(8);
    reader.push(new Uint8Array(8).fill(97));
    expect(() => reader.push(new Uint8Array([97]))).toThrow("longer than 8 bytes");
  });
});
