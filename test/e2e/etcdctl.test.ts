/**
 * Runs the common etcdctl 3.4 commands against the etcd port of each server, in clusters of one and three.
 * etcd_differential.test.ts compares the responses with etcd's.
 */
import { afterAll, beforeAll, describe, expect, setDefaultTimeout, test } from "bun:test";
import { type ChildProcess, spawn } from "node:child_process";
import { createHash } from "node:crypto";
import { mkdtemp, readFile, rm, stat } from "node:fs/promises";
import { networkInterfaces, tmpdir } from "node:os";
import { join } from "node:path";
import { realClock } from "../../src/env/real/clock.ts";
import { realDisk } from "../../src/env/real/fs/disk.ts";
import { realPeerLink } from "../../src/env/real/peer/link.ts";
import { realPki } from "../../src/env/real/pki/pki.ts";
import { realRandom } from "../../src/env/real/random.ts";
import { freePort } from "../../src/env/real/real.test_support.ts";
import { openEmbeddedStore } from "../../src/store/embedded_store.ts";
import { startEtcdServer } from "../../src/store/etcd/server/server.ts";
import { silentLog } from "../../src/store/log.test_support.ts";
import { type CommandResult, capture, eventually, must } from "./support/command.ts";
import { executable } from "./support/node_under_test.ts";

setDefaultTimeout(60_000);

/** Returns the host's first routable IPv4 address, because servers cannot advertise a loopback address. */
function hostAddress(): string {
  const all = Object.values(networkInterfaces()).flatMap((addresses) => addresses ?? []);
  const found = all.find(
    ({ family, internal, address }) => family === "IPv4" && !internal && !address.startsWith("169.254."),
  );
  if (found === undefined) throw new Error("this host has only a loopback address");
  return found.address;
}

const address = hostAddress();

/** A server that runs only the store, the API and the etcd port, so it does not need Docker. */
class Server {
  readonly name: string;
  readonly directory: string;
  readonly apiPort: number;
  readonly etcdPort: number;
  readonly #flags: readonly string[];
  #process: ChildProcess | undefined;
  #log = "";

  private constructor(name: string, directory: string, ports: readonly number[], flags: readonly string[]) {
    const [apiPort = 0, peerPort = 0, etcdPort = 0] = ports;
    this.name = name;
    this.directory = directory;
    this.apiPort = apiPort;
    this.etcdPort = etcdPort;
    this.#flags = [
      ...["--data-dir", directory, "--node-name", name, "--node-ip", address],
      ...["--disable", "scheduler,controllers,kubelet,proxy"],
      ...["--https-listen-port", String(apiPort), "--peer-port", String(peerPort), "--etcd-port", String(etcdPort)],
      ...flags,
    ];
  }

  static async start(name: string, flags: readonly string[] = []): Promise<Server> {
    const directory = await mkdtemp(join(tmpdir(), `wherry-etcdctl-${name}-`));
    const server = new Server(name, directory, [await freePort(), await freePort(), await freePort()], flags);
    await server.launch();
    return server;
  }

  async launch(): Promise<void> {
    const child = spawn(executable, ["up", ...this.#flags], { stdio: ["ignore", "pipe", "pipe"] });
    this.#process = child;
    child.stderr.on("data", (chunk: Buffer) => {
      this.#log = (this.#log + chunk.toString()).slice(-4000);
    });
    await new Promise<void>((resolve, reject) => {
      child.stdout.once("data", () => resolve());
      child.once("exit", (code) => reject(new Error(`wherry up exited with ${code}: ${this.#log}`)));
    });
  }

  get url(): string {
    return `https://127.0.0.1:${this.etcdPort}`;
  }

  file(name: string): string {
    return join(this.directory, "pki", "etcd", name);
  }

  get credentials(): string[] {
    return ["--cacert", this.file("ca.crt"), "--cert", this.file("client.crt"), "--key", this.file("client.key")];
  }

  /** Runs etcdctl and waits for it to exit. */
  etcdctl(args: readonly string[], input?: string): Promise<CommandResult> {
    return capture("etcdctl", ["--endpoints", this.url, ...this.credentials, ...args], {
      env: { ETCDCTL_API: "3" },
      ...(input === undefined ? {} : { input }),
    });
  }

  /** Runs etcdctl, which must succeed, and returns its output without the trailing newline. */
  async ok(...args: string[]): Promise<string> {
    const { code, stdout, stderr } = await this.etcdctl(args);
    if (code !== 0) throw new Error(`etcdctl ${args.join(" ")} exited with ${code}: ${stderr}${stdout}\n${this.#log}`);
    return stdout.trimEnd();
  }

  /** Runs etcdctl, which must fail, and returns its error message. */
  async errorOf(...args: string[]): Promise<string> {
    const { code, stderr } = await this.etcdctl(args);
    if (code === 0) throw new Error(`etcdctl ${args.join(" ")} succeeded`);
    return /^Error: (.*)$/m.exec(stderr)?.[1] ?? stderr;
  }

  /** Starts etcdctl and leaves it running. */
  start(...args: string[]): RunningEtcdctl {
    return new RunningEtcdctl(["--endpoints", this.url, ...this.credentials, ...args]);
  }

  async stop(signal: "SIGTERM" | "SIGKILL" = "SIGTERM"): Promise<void> {
    const child = this.#process;
    if (child === undefined || child.exitCode !== null || child.signalCode !== null) return;
    const exited = new Promise((resolve) => child.once("exit", resolve));
    child.kill(signal);
    await exited;
  }

  async destroy(): Promise<void> {
    await this.stop();
    await rm(this.directory, { recursive: true, force: true });
  }
}

/** A long-running etcdctl command, such as watch, lock or elect. */
class RunningEtcdctl {
  readonly #child: ChildProcess;
  stdout = "";

  constructor(args: readonly string[]) {
    this.#child = spawn("etcdctl", [...args], { env: { ...process.env, ETCDCTL_API: "3" } });
    this.#child.stdout?.on("data", (chunk: Buffer) => {
      this.stdout += chunk.toString();
    });
  }

  async waitForOutput(text: string): Promise<void> {
    await eventually(
      `etcdctl to print "${text}"`,
      () => {
        if (!this.stdout.includes(text)) throw new Error(`it has printed "${this.stdout}"`);
        return true;
      },
      20_000,
    );
  }

  /** Sends SIGINT, like Ctrl-C. */
  async stop(): Promise<void> {
    if (this.#child.exitCode !== null || this.#child.signalCode !== null) return;
    const exited = new Promise((resolve) => this.#child.once("exit", resolve));
    this.#child.kill("SIGINT");
    await exited;
  }
}

/** Defines the tests that run against a single server, and against each server of a three-server cluster. */
function commandTests(server: () => Server, prefix: string) {
  const prefixed = (name: string) => `${prefix}/${name}`;

  test("put, get with its flags, del", async () => {
    for (const [key, value] of [
      ["a", "3"],
      ["b", "1"],
      ["c", "2"],
    ] as const)
      expect(await server().ok("put", prefixed(key), value)).toBe("OK");
    expect(await server().ok("get", prefixed("a"))).toBe(`${prefixed("a")}\n3`);
    expect(await server().ok("get", prefixed(""), "--prefix", "--print-value-only")).toBe("3\n1\n2");
    expect(await server().ok("get", prefixed("a"), prefixed("c"), "--keys-only")).toBe(
      `${prefixed("a")}\n\n${prefixed("b")}`,
    );
    expect(await server().ok("get", prefixed(""), "--prefix", "--limit", "2", "--print-value-only")).toBe("3\n1");
    const sorted = ["--sort-by", "VALUE", "--order", "DESCEND", "--print-value-only"];
    expect(await server().ok("get", prefixed(""), "--prefix", ...sorted)).toBe("3\n2\n1");
    const before = JSON.parse(await server().ok("get", prefixed("a"), "-w", "json"));
    expect(Buffer.from(before.kvs[0].value, "base64").toString()).toBe("3");
    expect(await server().ok("put", prefixed("a"), "4", "--prev-kv")).toBe(`OK\n${prefixed("a")}\n3`);
    const rev = String(before.kvs[0].mod_revision);
    expect(await server().ok("get", prefixed("a"), "--rev", rev, "--print-value-only")).toBe("3");
    expect(await server().ok("get", prefixed("a"), "--consistency", "s", "--print-value-only")).toBe("4");
    expect(await server().ok("del", prefixed("a"), "--prev-kv")).toBe(`1\n${prefixed("a")}\n4`);
    expect(await server().ok("del", prefixed(""), "--prefix")).toBe("2");
    expect(await server().errorOf("get", prefixed("a"), "--rev", "100000000")).toBe(
      "etcdserver: mvcc: required revision is a future revision",
    );
  });

  test("txn takes the correct branch", async () => {
    await server().ok("put", prefixed("t"), "1");
    const script = `value("${prefixed("t")}") = "1"\n\nput ${prefixed("t")} 2\nget ${prefixed("t")}\n\nget ${prefixed("t")}\n\n`;
    expect((await server().etcdctl(["txn"], script)).stdout).toBe(`SUCCESS\n\nOK\n\n${prefixed("t")}\n2\n`);
    expect((await server().etcdctl(["txn"], script)).stdout).toBe(`FAILURE\n\n${prefixed("t")}\n2\n`);
    const twice = `\nput ${prefixed("t")} 1\nput ${prefixed("t")} 2\n\n\n`;
    expect((await server().etcdctl(["txn"], twice)).stderr).toContain("etcdserver: duplicate key given in txn request");
  });

  test("watch replays past events and then streams new ones", async () => {
    await server().ok("put", prefixed("w"), "1");
    const { kvs } = JSON.parse(await server().ok("get", prefixed("w"), "-w", "json"));
    const watch = server().start("watch", prefixed("w"), "--rev", String(kvs[0].mod_revision), "--prev-kv");
    await watch.waitForOutput(`PUT\n${prefixed("w")}\n1\n`);
    await server().ok("put", prefixed("w"), "2");
    await watch.waitForOutput(`PUT\n${prefixed("w")}\n1\n${prefixed("w")}\n2\n`);
    await server().ok("del", prefixed("w"));
    await watch.waitForOutput(`DELETE\n${prefixed("w")}\n2\n${prefixed("w")}\n\n`);
    await watch.stop();
  });

  test("leases: grant, keys, keep-alive, time to live, list, revoke", async () => {
    const id =
      /^lease ([0-9a-f]+) granted with TTL\(300s\)$/.exec(await server().ok("lease", "grant", "300"))?.[1] ?? "";
    await server().ok("put", prefixed("l"), "1", "--lease", id);
    expect(await server().ok("lease", "keep-alive", "--once", id)).toBe(`lease ${id} keepalived with TTL(300)`);
    expect(await server().ok("lease", "timetolive", id, "--keys")).toMatch(
      new RegExp(
        `^lease ${id} granted with TTL\\(300s\\), remaining\\(2\\d\\ds\\), attached keys\\(\\[${prefixed("l")}\\]\\)$`,
      ),
    );
    expect(await server().ok("lease", "list")).toContain(id);
    expect(await server().ok("lease", "revoke", id)).toBe(`lease ${id} revoked`);
    expect(await server().ok("get", prefixed("l"))).toBe("");
    expect(await server().ok("lease", "timetolive", id)).toBe(`lease ${id} already expired`);
    expect(await server().errorOf("lease", "revoke", id)).toContain("etcdserver: requested lease not found");
  });

  test("lock admits one holder at a time, and elect announces the leader", async () => {
    expect(await server().ok("lock", prefixed("lock"), "echo", "held")).toBe("held");
    const first = server().start("lock", prefixed("lock"));
    await first.waitForOutput(prefixed("lock"));
    const second = server().start("lock", prefixed("lock"));
    await eventually(
      "a queue",
      async () => (await server().ok("get", prefixed("lock"), "--prefix", "--keys-only")).length > 40,
    );
    expect(second.stdout).toBe("");
    await first.stop();
    await second.waitForOutput(prefixed("lock"));
    await second.stop();
    const candidate = server().start("elect", prefixed("election"), "me");
    await candidate.waitForOutput("me");
    const listener = server().start("elect", "--listen", prefixed("election"));
    await listener.waitForOutput("me");
    await listener.stop();
    await candidate.stop();
  });

  test("compaction removes earlier revisions", async () => {
    await server().ok("put", prefixed("c"), "1");
    await server().ok("put", prefixed("c"), "2");
    const { kvs } = JSON.parse(await server().ok("get", prefixed("c"), "-w", "json"));
    const revision: number = kvs[0].mod_revision;
    expect(await server().ok("compaction", String(revision))).toBe(`compacted revision ${revision}`);
    expect(await server().errorOf("get", prefixed("c"), "--rev", String(revision - 1))).toBe(
      "etcdserver: mvcc: required revision has been compacted",
    );
    expect(await server().ok("get", prefixed("c"), "--rev", String(revision), "--print-value-only")).toBe("2");
    expect((await server().etcdctl(["watch", prefixed("c"), "--rev", String(revision - 1)])).stderr).toContain(
      "required revision has been compacted",
    );
  });

  test("snapshot save writes a Wherry backup followed by etcd's checksum", async () => {
    const path = join(server().directory, "saved.db");
    await server().ok("snapshot", "save", path);
    const saved = await readFile(path);
    expect((await stat(path)).mode & 0o077).toBe(0);
    const hash = createHash("sha256").update(saved.subarray(0, -32)).digest();
    expect(hash.equals(saved.subarray(-32))).toBe(true);
    await rm(path);
  });

  test("alarms, defragmentation, status, health, hash", async () => {
    expect(await server().ok("alarm", "list")).toBe("");
    expect(await server().ok("alarm", "disarm")).toBe("");
    expect(await server().ok("defrag")).toContain("Finished defragmenting etcd member");
    expect(await server().ok("endpoint", "status")).toContain(server().url);
    expect((await server().etcdctl(["endpoint", "health"])).stderr).toContain("is healthy");
    expect(await server().ok("endpoint", "hashkv")).toMatch(/^https:\S+, \d+$/);
  });

  test("the writes of check perf succeed", async () => {
    const written = ["--prefix", "/etcdctl-check-perf/"];
    // The full check takes a minute, but its load is constant, so the first seconds are enough.
    const check = server().start("check", "perf", "--load", "s");
    await eventually("300 writes", async () => {
      const count = /"Count" : (\d+)/.exec(await server().ok("get", ...written, "--limit", "1", "-w", "fields"))?.[1];
      return Number(count) >= 300;
    });
    await check.stop();
    await server().ok("del", ...written);
  });

  test("invalid member commands are rejected with a reason", async () => {
    expect(await server().errorOf("member", "add", "x", "--peer-urls", "https://192.0.2.99:2380")).toContain(
      "wherry token create",
    );
    expect(await server().errorOf("member", "remove", "1234")).toBe("etcdserver: member not found");
    const memberId = (await server().ok("member", "list")).split(",")[0] ?? "";
    expect(await server().errorOf("member", "promote", memberId)).toBe("etcdserver: can only promote a learner member");
  });
}

describe("one server", () => {
  let server: Server;
  beforeAll(async () => {
    server = await Server.start("one");
  });
  afterAll(() => server?.destroy());

  commandTests(() => server, "one");

  test("the only member cannot be removed, and remains the leader", async () => {
    const [id = "", state, name, peers, clients] = (await server.ok("member", "list")).split(", ");
    expect([state, name]).toEqual(["started", "one"]);
    expect([peers, clients]).toEqual([
      expect.stringContaining(`https://${address}:`),
      `https://${address}:${server.etcdPort}`,
    ]);
    expect(await server.errorOf("member", "remove", id)).toBe(
      "etcdserver: re-configuration failed due to not enough started members",
    );
    expect(await server.ok("move-leader", id)).toBe(`Leadership transferred from ${id} to ${id}`);
  });

  test("a client without a certificate, or with one from another CA, is rejected", async () => {
    const pki = realPki(realClock, realRandom);
    const foreign = await pki.issue(await pki.createCa("wherry-etcd-ca", 1), {
      commonName: "wherry-etcd-client",
      usages: ["client"],
      validDays: 1,
    });
    await Bun.write(join(server.directory, "foreign.crt"), foreign.certificatePem);
    await Bun.write(join(server.directory, "foreign.key"), foreign.privateKeyPem);
    const common = ["--endpoints", server.url, "--cacert", server.file("ca.crt"), "--command-timeout", "2s"];
    const api = join(server.directory, "pki");
    for (const pair of [
      [],
      ["--cert", join(server.directory, "foreign.crt"), "--key", join(server.directory, "foreign.key")],
      // The API server's certificate is not valid for the etcd port.
      ["--cert", join(api, "apiserver.crt"), "--key", join(api, "apiserver.key")],
    ]) {
      const { code, stdout } = await capture("etcdctl", [...common, ...pair, "get", "", "--prefix"], {
        env: { ETCDCTL_API: "3" },
      });
      expect([code, stdout]).toEqual([1, ""]);
    }
    for (const name of ["client.key", "server.key", "client.crt"])
      expect((await stat(server.file(name))).mode & 0o077).toBe(0);
  });

  test("curl can use the JSON gateway", async () => {
    const credentials = [
      "--cacert",
      server.file("ca.crt"),
      "--cert",
      server.file("client.crt"),
      "--key",
      server.file("client.key"),
    ];
    const curl = async (path: string, ...args: string[]) =>
      JSON.parse(await must("curl", ["-sS", "--max-time", "10", ...credentials, ...args, `${server.url}${path}`]));
    const key = Buffer.from("curl").toString("base64");
    await curl("/v3/kv/put", "-d", JSON.stringify({ key, value: key }));
    expect((await curl("/v3/kv/range", "-d", JSON.stringify({ key }))).kvs[0].value).toBe(key);
    expect(await curl("/health")).toEqual({ health: "true" });
    const { code } = await capture("curl", ["-sS", "--cacert", server.file("ca.crt"), `${server.url}/health`]);
    expect(code).not.toBe(0);
  });

  test("a restart keeps the CA, the certificates and the data", async () => {
    await server.ok("put", "kept", "1");
    const before = await readFile(server.file("client.crt"), "utf8");
    await server.stop();
    await server.launch();
    expect(await server.ok("get", "kept", "--print-value-only")).toBe("1");
    expect(await readFile(server.file("client.crt"), "utf8")).toBe(before);
  });
});

describe("three servers", () => {
  const servers: Server[] = [];
  beforeAll(async () => {
    const first = await Server.start("n1");
    servers.push(first);
    const kubeconfig = ["--kubeconfig", join(first.directory, "kubeconfig.yaml")];
    const token = (await must(executable, ["token", "create", ...kubeconfig])).trim();
    const flags = ["--server", `https://${address}:${first.apiPort}`, "--token", token];
    for (const name of ["n2", "n3"]) servers.push(await Server.start(name, flags));
    await eventually("three voters", async () => {
      const members = (await first.ok("member", "list")).split("\n");
      return members.length === 3 && members.every((line) => line.endsWith(", false") && line.includes(", started, "));
    });
  });
  afterAll(() => Promise.all(servers.map((server) => server.destroy())));

  const server = (at: number) => () => {
    const candidate = servers[at];
    if (candidate === undefined) throw new Error(`there is no server ${at}`);
    return candidate;
  };
  const status = async (): Promise<{ url: string; id: string; isLeader: boolean }[]> =>
    (await server(0)().ok("endpoint", "status", "--cluster")).split("\n").map((line) => {
      const [url = "", id = "", , , isLeader] = line.split(", ");
      return { url, id, isLeader: isLeader === "true" };
    });

  for (const at of [0, 1, 2]) describe(`through n${at + 1}`, () => commandTests(server(at), `n${at + 1}`));

  test("each member advertises its etcd port, is healthy and has the same hash", async () => {
    const all = await status();
    expect(all.map(({ url }) => url).sort()).toEqual(
      servers.map(({ etcdPort }) => `https://${address}:${etcdPort}`).sort(),
    );
    expect(all.filter(({ isLeader }) => isLeader)).toHaveLength(1);
    const { code, stderr } = await server(2)().etcdctl(["endpoint", "health", "--cluster"]);
    expect([code, stderr.match(/is healthy/g)?.length]).toEqual([0, 3]);
    await eventually("equal hashes", async () => {
      const hashes = (await server(1)().ok("endpoint", "hashkv", "--cluster")).split("\n");
      return hashes.length === 3 && new Set(hashes.map((line) => line.split(", ")[1])).size === 1;
    });
  });

  test("a write to one server is seen on the others, and a client certificate is valid on every server", async () => {
    const watch = server(2)().start("watch", "shared");
    await server(0)().ok("put", "ready", "1");
    await eventually("the watch to start", async () => {
      await server(0)().ok("put", "shared", "ahoy");
      return watch.stdout.includes("ahoy");
    });
    await watch.stop();
    const { stdout } = await capture(
      "etcdctl",
      ["--endpoints", server(1)().url, ...server(0)().credentials, "get", "shared"],
      {
        env: { ETCDCTL_API: "3" },
      },
    );
    expect(stdout).toBe("shared\nahoy\n");
  });

  test("move-leader transfers leadership", async () => {
    const before = await status();
    const from = before.find(({ isLeader }) => isLeader);
    const to = before.find(({ isLeader }) => !isLeader);
    if (from === undefined || to === undefined) throw new Error("expected a leader and a follower");
    const all = ["--endpoints", before.map(({ url }) => url).join(","), "move-leader", to.id];
    const { stdout, stderr } = await server(0)().etcdctl(all);
    expect(`${stdout}${stderr}`).toContain(`Leadership transferred from ${from.id} to ${to.id}`);
    await eventually("the new leader", async () => (await status()).find(({ isLeader }) => isLeader)?.id === to.id);
  });

  test("a client with all endpoints can still write after the leader is killed", async () => {
    const leader = (await status()).find(({ isLeader }) => isLeader);
    const victim = servers.find(({ etcdPort }) => leader?.url.endsWith(`:${etcdPort}`));
    if (victim === undefined) throw new Error("the leader is not among the servers");
    await victim.stop("SIGKILL");
    const endpoints = servers.map(({ url }) => url).join(",");
    const other = servers.find((candidate) => candidate !== victim);
    await eventually("a write", async () => {
      const { code } = await capture(
        "etcdctl",
        ["--endpoints", endpoints, ...(other?.credentials ?? []), "put", "after", "1"],
        { env: { ETCDCTL_API: "3" } },
      );
      return code === 0;
    });
    await victim.launch();
    expect(await victim.ok("get", "after", "--print-value-only")).toBe("1");
  });

  test("a watch on all endpoints loses and duplicates no event while each server is killed in turn", async () => {
    const endpoints = ["--endpoints", servers.map(({ url }) => url).join(",")];
    const credentials = server(0)().credentials;
    const run = (...args: string[]) =>
      capture("etcdctl", [...endpoints, ...credentials, ...args], { env: { ETCDCTL_API: "3" } });
    const { kvs } = JSON.parse((await run("get", "after", "-w", "json")).stdout);
    const watch = new RunningEtcdctl([
      ...endpoints,
      ...credentials,
      "watch",
      "count",
      "--rev",
      String(kvs[0].mod_revision),
    ]);
    const written: string[] = [];
    let number = 0;
    /** A put whose response was lost may have been applied, so only acknowledged puts are expected. */
    const write = async (count: number) => {
      for (let done = 0; done < count; number++) {
        const { code } = await run("put", "count", String(number));
        if (code !== 0) continue;
        written.push(String(number));
        done++;
      }
    };
    await write(5);
    for (const victim of servers) {
      await victim.stop("SIGKILL");
      await write(5);
      await victim.launch();
      await eventually("the restarted server", async () => (await victim.etcdctl(["get", "count"])).code === 0);
    }
    await watch.waitForOutput(`count\n${written.at(-1)}\n`);
    await watch.stop();
    const received = [...watch.stdout.matchAll(/^PUT\ncount\n(\d+)$/gm)].map(([, value]) => Number(value));
    expect(received).toEqual([...new Set(received)].sort((a, b) => a - b));
    expect(received.map(String)).toEqual(expect.arrayContaining(written));
  });

  test("a removed member is no longer listed", async () => {
    const all = await status();
    const follower = all.find(({ isLeader }) => !isLeader);
    const leader = servers.find(({ etcdPort }) => all.find(({ isLeader }) => isLeader)?.url.endsWith(`:${etcdPort}`));
    expect(await leader?.ok("member", "remove", follower?.id ?? "")).toContain(`${follower?.id} removed from cluster`);
    expect((await leader?.ok("member", "list"))?.split("\n")).toHaveLength(2);
  });
});

test("a learner is promoted only if it is in sync with the leader", async () => {
  // `wherry up` promotes its learner immediately, so this test opens two stores directly.
  const common = { clock: realClock, random: realRandom, log: silentLog };
  const pki = realPki(realClock, realRandom);
  const directory = await mkdtemp(join(tmpdir(), "wherry-promote-"));
  const prepare = async (name: string) => {
    const identity = await pki.createPeerIdentity(name);
    const port = await freePort();
    const self = { name, peerAddresses: [`127.0.0.1:${port}`], clientUrls: [] };
    const cluster = {
      link: realPeerLink(common),
      listen: { address: "127.0.0.1", port },
      identity,
      publicKey: identity.publicKeySha256,
      self,
    };
    return { ...common, disk: realDisk, directory: join(directory, name), cluster };
  };
  const founder = await openEmbeddedStore(await prepare("founder"));
  const etcdServer = await startEtcdServer({
    store: founder,
    listen: { address: "127.0.0.1", port: 0 },
    tls: undefined,
    ...common,
  });
  const promote = (id: bigint) =>
    capture("etcdctl", ["--endpoints", `http://127.0.0.1:${etcdServer.port}`, "member", "promote", id.toString(16)], {
      env: { ETCDCTL_API: "3" },
    });
  const options = await prepare("learner");
  const { publicKey, self } = options.cluster;
  const { id: memberId } = await founder.memberAdd({ ...self, publicKey, role: "learner" });
  expect((await promote(memberId)).stderr).toContain("can only promote a learner member which is in sync with leader");
  const slot = { clusterId: founder.status().clusterId, memberId, members: founder.members() };
  const learner = await openEmbeddedStore({ ...options, slot });
  expect((await promote(memberId)).stdout).toMatch(/^Member +[0-9a-f]+ promoted in cluster/);
  expect(founder.members().map(({ role }) => role)).toEqual(["voter", "voter"]);
  await etcdServer.close(0);
  await Promise.all([founder.close(), learner.close()]);
  await rm(directory, { recursive: true, force: true });
});
