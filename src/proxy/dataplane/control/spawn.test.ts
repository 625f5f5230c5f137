import { afterEach, beforeEach, describe, expect, test } from "bun:test";
import { existsSync, mkdirSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import type { Log } from "../../../env/log.ts";
import { realClock } from "../../../env/real/clock.ts";
import { proxyState } from "../../state.test_support.ts";
import { ProxyDirectory } from "../directory.ts";
import { until } from "../relay/tcp_contract.ts";
import { maxLineBytes, protocolVersion, type Request } from "./protocol.ts";
import { type ControlServer, serveControl } from "./server.ts";
import { connectProxy, type ProxyConnection } from "./spawn.ts";

const silentLog: Log = { debug() {}, info() {}, warn() {}, error() {}, with: () => silentLog };
const stateOf = (generation: number) => proxyState({ generation });

/**
 * Tests the control plane's connection to the proxy (the "link") against a fake control server. For tests with real
 * proxies, see network.test.ts.
 */
describe("the link to the proxy", () => {
  let directory = "";
  let server: ControlServer | undefined;
  let link: ProxyConnection | undefined;
  let requests: Request[] = [];
  let respond: (request: Request) => Promise<object> = async () => ({});

  beforeEach(() => {
    directory = join(mkdtempSync(join(tmpdir(), "wherry-link-")), "proxy");
    mkdirSync(directory);
    requests = [];
    respond = async () => ({});
  });
  afterEach(() => {
    link?.close();
    server?.close();
    rmSync(join(directory, ".."), { recursive: true, force: true });
  });

  async function startFakeProxy(version = "1.0.0"): Promise<void> {
    const handle = (request: Request) => {
      requests.push(request);
      return respond(request);
    };
    const hello = { protocol: protocolVersion, version, pid: 42 };
    server = await serveControl({ path: join(directory, "control.sock"), hello, log: silentLog, handle });
  }
  /** Connects to the proxy. If no proxy is listening, the link starts `executable`. */
  const connect = (executable = "/nonexistent/wherry", args: string[] = []) =>
    connectProxy({ directory, executable, args, version: "1.0.0", clock: realClock, log: silentLog });
  const generations = () => requests.flatMap((request) => (request.type === "apply" ? [request.state.generation] : []));

  test("connects to a running proxy", async () => {
    await startFakeProxy();
    link = await connect();
    expect(link.pid).toBe(42);
    await link.apply(stateOf(1));
    expect(generations()).toEqual([1]);
  });

  test("sends heartbeats if the state has a relay", async () => {
    await startFakeProxy();
    link = await connect();
    const roster = { claim: "c", revision: 1, servers: ["n1"] };
    const nothing = { domains: [], ports: [] };
    const keys = { address: "r", relayKey: "k", clusterKey: "k", server: "n1" };
    await link.apply(proxyState({ publicRelay: { ...keys, roster, list: { revision: 1, ...nothing }, ...nothing } }));
    await until(() => requests.some(({ type }) => type === "heartbeat"));
  });

  test("apply throws the proxy's error, and the next state can still be applied", async () => {
    await startFakeProxy();
    link = await connect();
    respond = () => Promise.reject(new Error("nft is not installed"));
    await expect(link.apply(stateOf(1))).rejects.toThrow("nft is not installed");
    respond = async () => ({});
    await link.apply(stateOf(2));
  });

  test("apply throws if the state is too large to send, and the next state can still be applied", async () => {
    await startFakeProxy();
    link = await connect();
    const certificates = [{ hosts: [], certificate: "é".repeat(maxLineBytes / 2), key: "" }];
    await expect(link.apply({ ...stateOf(1), http: { listeners: [], certificates } })).rejects.toThrow(
      "exceeds 48 MiB",
    );
    await link.apply(stateOf(2));
    expect(generations()).toEqual([2]);
  });

  test("sends incremental changes, but sends the full state again after the proxy rejects a change", async () => {
    await startFakeProxy();
    link = await connect();
    for (const generation of [1, 2]) await link.apply(stateOf(generation));
    respond = () => Promise.reject(new Error("nft failed"));
    await expect(link.apply(stateOf(3))).rejects.toThrow("nft failed");
    respond = async () => ({});
    for (const generation of [4, 5]) await link.apply(stateOf(generation));
    expect(requests.map(({ type }) => type)).toEqual(["apply", "change", "change", "apply", "change"]);
  });

  test("resends the latest state after reconnecting", async () => {
    await startFakeProxy();
    link = await connect();
    respond = () => new Promise(() => {});
    const pendingApplies = [link.apply(stateOf(1)), link.apply(stateOf(2))];
    await until(() => generations().length === 1);
    server?.close();
    respond = async () => ({});
    await startFakeProxy();
    await Promise.all(pendingApplies);
    expect(generations()).toEqual([1, 2]);
  });

  test("replaces a proxy that runs another version", async () => {
    await startFakeProxy("0.9.0");
    respond = async (request) => {
      // A "retire" request tells the old proxy to hand over to a new process.
      if (request.type === "retire")
        realClock.schedule(20, () => {
          server?.close();
          rmSync(join(directory, "control.sock"), { force: true });
        });
      return {};
    };
    await expect(connect("/bin/sh", ["-c", "echo started >&2"])).rejects.toThrow("exited with exit code 0: started");
    expect(requests.map(({ type }) => type)).toEqual(["retire"]);
  });

  test("replaces an old proxy that misses the first attempt, with whichever new one gets the lock", async () => {
    const logPath = join(directory, "proxy.log");
    const startedPids = () => readFileSync(logPath, "utf8").split("\n").slice(0, -1).map(Number);
    respond = async () => {
      realClock.schedule(20, () => {
        server?.close();
        rmSync(join(directory, "control.sock"), { force: true });
        new ProxyDirectory(directory).lock(startedPids()[0] ?? 0);
      });
      return {};
    };
    writeFileSync(logPath, "");
    // The first process is slow to start. The second one finds the lock taken.
    const script = `echo $$; [ ! -e ${directory}/proxy.pid ] || exit 1; while [ -d ${directory} ]; do sleep 0.1; done`;
    const connecting = connect("sh", ["-c", script]);
    await until(() => startedPids().length === 1);
    await startFakeProxy("0.9.0");
    await until(() => startedPids().length === 2 && !existsSync(`/proc/${startedPids()[1]}`));
    // Long enough for several polls.
    await Bun.sleep(100);
    await startFakeProxy();
    link = await connecting;
    expect(requests.map(({ type }) => type)).toEqual(["retire"]);
  });

  test("waits a minute for a proxy that starts slowly", async () => {
    let nowMs = 0;
    // Each read of this clock advances it by a second. The fake proxy starts listening only after 59 seconds.
    const monotonicMs = () => {
      if (nowMs === 59_000) void startFakeProxy();
      nowMs = Math.min(nowMs + 1000, 60_000);
      return nowMs;
    };
    const slowProxyCommand = { executable: "sh", args: ["-c", `while [ -d ${directory} ]; do sleep 0.1; done`] };
    link = await connectProxy({
      directory,
      ...slowProxyCommand,
      version: "1.0.0",
      clock: { ...realClock, monotonicMs },
      log: silentLog,
    });
    expect(link.pid).toBe(42);
  });

  test.each([false, true])(
    "logs no failure if the link is closed while a proxy is starting (systemd: %p)",
    async (systemd) => {
      const messages: string[] = [];
      const record = (message: string) => void messages.push(message);
      const log = { ...silentLog, warn: record, error: record };
      let isClosed = false;
      // Use the clock as a hook to close the link while a new proxy is starting. The link first logs that it lost the
      // old proxy, then spawns a new proxy, and then reads the clock. The first clock read after a log message
      // therefore happens during the new proxy's startup.
      const monotonicMs = () => {
        if (messages.length > 0) {
          link?.close();
          isClosed = true;
        }
        return 0;
      };
      const clock = { now: () => realClock.now(), monotonicMs, schedule: realClock.schedule.bind(realClock) };
      await startFakeProxy();
      link = await connectProxy({
        directory,
        executable: "/bin/true",
        args: [],
        version: "1.0.0",
        clock,
        log,
        systemd,
      });
      server?.close();
      await until(() => isClosed);
      await Bun.sleep(100);
      expect(messages).toEqual(["the proxy's control socket closed; reconnecting"]);
    },
  );

  test("reports why the proxy cannot be started", async () => {
    await expect(connect()).rejects.toThrow("Cannot start the proxy (/nonexistent/wherry)");
    await expect(connect("/bin/sh", ["-c", "echo out of order >&2; exit 3"])).rejects.toThrow(
      "exited with exit code 3: out of order",
    );
  });

  describe("with systemd", () => {
    const path = process.env.PATH;
    afterEach(() => {
      process.env.PATH = path;
    });
    /** Puts a fake systemd-run on the PATH. */
    const fakeSystemdRun = (script: string) => {
      writeFileSync(join(directory, "..", "systemd-run"), `#!/bin/sh\n${script}\n`, { mode: 0o755 });
      process.env.PATH = `${join(directory, "..")}:${path}`;
    };
    const connectWithSystemd = () =>
      connectProxy({
        directory,
        executable: "/bin/sh",
        args: ["-c", "echo the proxy >&2; exit 3"],
        version: "1.0.0",
        clock: realClock,
        log: silentLog,
        systemd: true,
      });
    const readProxyLog = () => readFileSync(join(directory, "proxy.log"), "utf8");

    test("starts the proxy in a scope", async () => {
      fakeSystemdRun('echo "in a scope: $1 $4" >&2; while [ "$1" != -- ]; do shift; done; shift; exec "$@"');
      await expect(connectWithSystemd()).rejects.toThrow("exited with exit code 3: the proxy");
      expect(readProxyLog()).toMatch(/^in a scope: --scope --unit=wherry-proxy-\d+-\d+\.scope\nthe proxy\n/);
    });

    test("starts the proxy without a scope if systemd-run fails or is missing", async () => {
      fakeSystemdRun("echo no bus >&2; exit 1");
      await expect(connectWithSystemd()).rejects.toThrow("The proxy (/bin/sh -c echo the proxy >&2; exit 3");
      expect(readProxyLog()).toBe("no bus\nthe proxy\n");
      process.env.PATH = "/nonexistent";
      await expect(connectWithSystemd()).rejects.toThrow("exited with exit code 3: the proxy");
    });
  });

  test("rejects a directory if its socket path is too long", async () => {
    const longDirectory = join(directory, "x".repeat(100));
    const options = { directory: longDirectory, executable: "/nonexistent", args: [], version: "1.0.0" };
    await expect(connectProxy({ ...options, clock: realClock, log: silentLog })).rejects.toThrow("the limit is 107");
  });

  test("closing the link makes both pending and later apply calls fail", async () => {
    await startFakeProxy();
    link = await connect();
    respond = () => new Promise(() => {});
    const pendingApply = link.apply(stateOf(1));
    link.close();
    await expect(pendingApply).rejects.toThrow("closed");
    await expect(link.apply(stateOf(2))).rejects.toThrow("closed");
  });
});
