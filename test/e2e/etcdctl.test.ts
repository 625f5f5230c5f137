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
function machineAddress(): string {
  const all = Object.values(networkInterfaces()).flatMap((addresses) => addresses ?? []);
  const found = all.find(
    ({ family, internal, address }) => family === "IPv4" && !internal && !address.startsWith("169.254."),
  );
  if (found === undefined) throw new Error("this machine has no address but loopback's");
  return found.address;
}

const address = machineAddress();

/** A server that runs only the store, the API and the etcd port, so it does not need Docker. */
class Shore {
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

  static async start(name: string, flags: readonly string[] = []): Promise<Shore> {
    const directory = await mkdtemp(join(tmpdir(), `wherry-etcdctl-${name}-`));
    const shore = new Shore(name, directory, [await freePort(), await freePort(), await freePort()], flags);
    await shore.launch();
    return shore;
  }

  async launch(): Promise<void> {
    const child = spawn(executable, ["up", ...this.#flags], { stdio: ["ignore", "pipe", "pipe"] });
    this.#process = child;
    child.stderr.on("data", (chunk: Buffer) => {
      this.#log = (this.#log + chunk.toString()).slice(-4000);
    });
    await new Promise<void>((resolve, reject) => {
      child.stdout.once("data", () => resolve());
      child.once("exit", (code) => reject(new Error(`wherry up ended with ${code}: ${this.#log}`)));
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
    if (code !== 0) throw new Error(`etcdctl ${args.join(" ")} ended with ${code}: ${stderr}${stdout}\n${this.#log}`);
    return stdout.trimEnd();
  }

  /** Runs etcdctl, which must fail, and returns its error message. */
  async refused(...args: string[]): Promise<string> {
    const { code, stderr } = await this.etcdctl(args);
    if (code === 0) throw new Error(`etcdctl ${args.join(" ")} succeeded`);
    return /^Error: (.*)$/m.exec(stderr)?.[1] ?? stderr;
  }

  /** Starts etcdctl and leaves it running. */
  start(...args: string[]): Running {
    return new Running(["--endpoints", this.url, ...this.credentials, ...args]);
  }

  async end(signal: "SIGTERM" | "SIGKILL" = "SIGTERM"): Promise<void> {
    const child = this.#process;
    if (child === undefined || child.exitCode !== null || child.signalCode !== null) return;
    const gone = new Promise((resolve) => child.once("exit", resolve));
    child.kill(signal);
    await gone;
  }

  async destroy(): Promise<void> {
    await this.end();
    await rm(this.directory, { recursive: true, force: true });
  }
}

/** A long-running etcdctl command, such as watch, lock or elect. */
class Running {
  readonly #child: ChildProcess;
  stdout = "";

  constructor(args: readonly string[]) {
    this.#child = spawn("etcdctl", [...args], { env: { ...process.env, ETCDCTL_API: "3" } });
    this.#child.stdout?.on("data", (chunk: Buffer) => {
      this.stdout += chunk.toString();
    });
  }

  async prints(text: string): Promise<void> {
    await eventually(
      `what etcdctl prints to have "${text}"`,
      () => {
        if (!this.stdout.includes(text)) throw new Error(`it has printed "${this.stdout}"`);
        return true;
      },
      20_000,
    );
  }

  /** Sends SIGINT, like Ctrl-C. */
  async end(): Promise<void> {
    if (this.#child.exitCode !== null || this.#child.signalCode !== null) return;
    const gone = new Promise((resolve) => this.#child.once("exit", resolve));
    this.#child.kill("SIGINT");
    await gone;
  }
}

/** Defines the tests that run against a single server, and against each server of a three-server cluster. */
function commands(shore: () => Shore, prefix: string) {
  const k = (name: string) => `${prefix}/${name}`;

  test("put, get with its flags, del", async () => {
    for (const [key, value] of [
      ["a", "3"],
      ["b", "1"],
      ["c", "2"],
    ] as const)
      expect(await shore().ok("put", k(key), value)).toBe("OK");
    expect(await shore().ok("get", k("a"))).toBe(`${k("a")}\n3`);
    expect(await shore().ok("get", k(""), "--prefix", "--print-value-only")).toBe("3\n1\n2");
    expect(await shore().ok("get", k("a"), k("c"), "--keys-only")).toBe(`${k("a")}\n\n${k("b")}`);
    expect(await shore().ok("get", k(""), "--prefix", "--limit", "2", "--print-value-only")).toBe("3\n1");
    const sorted = ["--sort-by", "VALUE", "--order", "DESCEND", "--print-value-only"];
    expect(await shore().ok("get", k(""), "--prefix", ...sorted)).toBe("3\n2\n1");
    const before = JSON.parse(await shore().ok("get", k("a"), "-w", "json"));
    expect(Buffer.from(before.kvs[0].value, "base64").toString()).toBe("3");
    expect(await shore().ok("put", k("a"), "4", "--prev-kv")).toBe(`OK\n${k("a")}\n3`);
    const rev = String(before.kvs[0].mod_revision);
    expect(await shore().ok("get", k("a"), "--rev", rev, "--print-value-only")).toBe("3");
    expect(await shore().ok("get", k("a"), "--consistency", "s", "--print-value-only")).toBe("4");
    expect(await shore().ok("del", k("a"), "--prev-kv")).toBe(`1\n${k("a")}\n4`);
    expect(await shore().ok("del", k(""), "--prefix")).toBe("2");
    expect(await shore().refused("get", k("a"), "--rev", "100000000")).toBe(
      "etcdserver: mvcc: required revision is a future revision",
    );
  });

  test("txn takes the branch that it should", async () => {
    await shore().ok("put", k("t"), "1");
    const script = `value("${k("t")}") = "1"\n\nput ${k("t")} 2\nget ${k("t")}\n\nget ${k("t")}\n\n`;
    expect((await shore().etcdctl(["txn"], script)).stdout).toBe(`SUCCESS\n\nOK\n\n${k("t")}\n2\n`);
    expect((await shore().etcdctl(["txn"], script)).stdout).toBe(`FAILURE\n\n${k("t")}\n2\n`);
    const twice = `\nput ${k("t")} 1\nput ${k("t")} 2\n\n\n`;
    expect((await shore().etcdctl(["txn"], twice)).stderr).toContain("etcdserver: duplicate key given in txn request");
  });

  test("watch begins in the past and goes on", async () => {
    await shore().ok("put", k("w"), "1");
    const { kvs } = JSON.parse(await shore().ok("get", k("w"), "-w", "json"));
    const watch = shore().start("watch", k("w"), "--rev", String(kvs[0].mod_revision), "--prev-kv");
    await watch.prints(`PUT\n${k("w")}\n1\n`);
    await shore().ok("put", k("w"), "2");
    await watch.prints(`PUT\n${k("w")}\n1\n${k("w")}\n2\n`);
    await shore().ok("del", k("w"));
    await watch.prints(`DELETE\n${k("w")}\n2\n${k("w")}\n\n`);
    await watch.end();
  });

  test("leases: grant, keys, keep-alive, time to live, list, revoke", async () => {
    const id =
      /^lease ([0-9a-f]+) granted with TTL\(300s\)$/.exec(await shore().ok("lease", "grant", "300"))?.[1] ?? "";
    await shore().ok("put", k("l"), "1", "--lease", id);
    expect(await shore().ok("lease", "keep-alive", "--once", id)).toBe(`lease ${id} keepalived with TTL(300)`);
    expect(await shore().ok("lease", "timetolive", id, "--keys")).toMatch(
      new RegExp(
        `^lease ${id} granted with TTL\\(300s\\), remaining\\(2\\d\\ds\\), attached keys\\(\\[${k("l")}\\]\\)$`,
      ),
    );
    expect(await shore().ok("lease", "list")).toContain(id);
    expect(await shore().ok("lease", "revoke", id)).toBe(`lease ${id} revoked`);
    expect(await shore().ok("get", k("l"))).toBe("");
    expect(await shore().ok("lease", "timetolive", id)).toBe(`lease ${id} already expired`);
    expect(await shore().refused("lease", "revoke", id)).toContain("etcdserver: requested lease not found");
  });

  test("lock and elect: one after the other", async () => {
    expect(await shore().ok("lock", k("lock"), "echo", "held")).toBe("held");
    const first = shore().start("lock", k("lock"));
    await first.prints(k("lock"));
    const second = shore().start("lock", k("lock"));
    await eventually(
      "a queue",
      async () => (await shore().ok("get", k("lock"), "--prefix", "--keys-only")).length > 40,
    );
    expect(second.stdout).toBe("");
    await first.end();
    await second.prints(k("lock"));
    await second.end();
    const candidate = shore().start("elect", k("election"), "me");
    await candidate.prints("me");
    const listener = shore().start("elect", "--listen", k("election"));
    await listener.prints("me");
    await listener.end();
    await candidate.end();
  });

  test("compaction: what is before it is gone", async () => {
    await shore().ok("put", k("c"), "1");
    await shore().ok("put", k("c"), "2");
    const { kvs } = JSON.parse(await shore().ok("get", k("c"), "-w", "json"));
    const revision: number = kvs[0].mod_revision;
    expect(await shore().ok("compaction", String(revision))).toBe(`compacted revision ${revision}`);
    expect(await shore().refused("get", k("c"), "--rev", String(revision - 1))).toBe(
      "etcdserver: mvcc: required revision has been compacted",
    );
    expect(await shore().ok("get", k("c"), "--rev", String(revision), "--print-value-only")).toBe("2");
    expect((await shore().etcdctl(["watch", k("c"), "--rev", String(revision - 1)])).stderr).toContain(
      "required revision has been compacted",
    );
  });

  test("snapshot save: Wherry's backup with etcd's check-sum behind it", async () => {
    const path = join(shore().directory, "saved.db");
    await shore().ok("snapshot", "save", path);
    const saved = await readFile(path);
    expect((await stat(path)).mode & 0o077).toBe(0);
    const hash = createHash("sha256").update(saved.subarray(0, -32)).digest();
    expect(hash.equals(saved.subarray(-32))).toBe(true);
    await rm(path);
  });

  test("alarms, defragmentation, status, health, hash", async () => {
    expect(await shore().ok("alarm", "list")).toBe("");
    expect(await shore().ok("alarm", "disarm")).toBe("");
    expect(await shore().ok("defrag")).toContain("Finished defragmenting etcd member");
    expect(await shore().ok("endpoint", "status")).toContain(shore().url);
    expect((await shore().etcdctl(["endpoint", "health"])).stderr).toContain("is healthy");
    expect(await shore().ok("endpoint", "hashkv")).toMatch(/^https:\S+, \d+$/);
  });

  test("check perf: its writes come through, as many as it wants", async () => {
    const written = ["--prefix", "/etcdctl-check-perf/"];
    // The full check takes a minute, but its load is constant, so the first seconds are enough.
    const check = shore().start("check", "perf", "--load", "s");
    await eventually("300 writes", async () => {
      const count = /"Count" : (\d+)/.exec(await shore().ok("get", ...written, "--limit", "1", "-w", "fields"))?.[1];
      return Number(count) >= 300;
    });
    await check.end();
    await shore().ok("del", ...written);
  });

  test("members: what cannot be is refused with the reason", async () => {
    expect(await shore().refused("member", "add", "x", "--peer-urls", "https://192.0.2.99:2380")).toContain(
      "wherry token create",
    );
    expect(await shore().refused("member", "remove", "1234")).toBe("etcdserver: member not found");
    const own = (await shore().ok("member", "list")).split(",")[0] ?? "";
    expect(await shore().refused("member", "promote", own)).toBe("etcdserver: can only promote a learner member");
  });
}

describe("one server", () => {
  let shore: Shore;
  beforeAll(async () => {
    shore = await Shore.start("one");
  });
  afterAll(() => shore?.destroy());

  commands(() => shore, "one");

  test("the only member stays, and keeps the lead", async () => {
    const [id = "", state, name, peers, clients] = (await shore.ok("member", "list")).split(", ");
    expect([state, name]).toEqual(["started", "one"]);
    expect([peers, clients]).toEqual([
      expect.stringContaining(`https://${address}:`),
      `https://${address}:${shore.etcdPort}`,
    ]);
    expect(await shore.refused("member", "remove", id)).toBe(
      "etcdserver: re-configuration failed due to not enough started members",
    );
    expect(await shore.ok("move-leader", id)).toBe(`Leadership transferred from ${id} to ${id}`);
  });

  test("without a certificate, or with one of another authority, nobody gets in", async () => {
    const pki = realPki(realClock, realRandom);
    const stranger = await pki.issue(await pki.createCa("wherry-etcd-ca", 1), {
      commonName: "wherry-etcd-client",
      usages: ["client"],
      validDays: 1,
    });
    await Bun.write(join(shore.directory, "foreign.crt"), stranger.certificatePem);
    await Bun.write(join(shore.directory, "foreign.key"), stranger.privateKeyPem);
    const common = ["--endpoints", shore.url, "--cacert", shore.file("ca.crt"), "--command-timeout", "2s"];
    const api = join(shore.directory, "pki");
    for (const pair of [
      [],
      ["--cert", join(shore.directory, "foreign.crt"), "--key", join(shore.directory, "foreign.key")],
      // The API server's certificate is not valid for the etcd port.
      ["--cert", join(api, "apiserver.crt"), "--key", join(api, "apiserver.key")],
    ]) {
      const { code, stdout } = await capture("etcdctl", [...common, ...pair, "get", "", "--prefix"], {
        env: { ETCDCTL_API: "3" },
      });
      expect([code, stdout]).toEqual([1, ""]);
    }
    for (const name of ["client.key", "server.key", "client.crt"])
      expect((await stat(shore.file(name))).mode & 0o077).toBe(0);
  });

  test("curl speaks JSON with it, as it comes", async () => {
    const credentials = [
      "--cacert",
      shore.file("ca.crt"),
      "--cert",
      shore.file("client.crt"),
      "--key",
      shore.file("client.key"),
    ];
    const curl = async (path: string, ...args: string[]) =>
      JSON.parse(await must("curl", ["-sS", "--max-time", "10", ...credentials, ...args, `${shore.url}${path}`]));
    const key = Buffer.from("curl").toString("base64");
    await curl("/v3/kv/put", "-d", JSON.stringify({ key, value: key }));
    expect((await curl("/v3/kv/range", "-d", JSON.stringify({ key }))).kvs[0].value).toBe(key);
    expect(await curl("/health")).toEqual({ health: "true" });
    const { code } = await capture("curl", ["-sS", "--cacert", shore.file("ca.crt"), `${shore.url}/health`]);
    expect(code).not.toBe(0);
  });

  test("a restart keeps the authority, the certificates and the keys", async () => {
    await shore.ok("put", "kept", "1");
    const before = await readFile(shore.file("client.crt"), "utf8");
    await shore.end();
    await shore.launch();
    expect(await shore.ok("get", "kept", "--print-value-only")).toBe("1");
    expect(await readFile(shore.file("client.crt"), "utf8")).toBe(before);
  });
});

describe("three servers", () => {
  const shores: Shore[] = [];
  beforeAll(async () => {
    const first = await Shore.start("n1");
    shores.push(first);
    const kubeconfig = ["--kubeconfig", join(first.directory, "kubeconfig.yaml")];
    const token = (await must(executable, ["token", "create", ...kubeconfig])).trim();
    const flags = ["--server", `https://${address}:${first.apiPort}`, "--token", token];
    for (const name of ["n2", "n3"]) shores.push(await Shore.start(name, flags));
    await eventually("three voters", async () => {
      const members = (await first.ok("member", "list")).split("\n");
      return members.length === 3 && members.every((line) => line.endsWith(", false") && line.includes(", started, "));
    });
  });
  afterAll(() => Promise.all(shores.map((shore) => shore.destroy())));

  const shore = (at: number) => () => {
    const one = shores[at];
    if (one === undefined) throw new Error(`there is no server ${at}`);
    return one;
  };
  const status = async (): Promise<{ url: string; id: string; leads: boolean }[]> =>
    (await shore(0)().ok("endpoint", "status", "--cluster")).split("\n").map((line) => {
      const [url = "", id = "", , , leads] = line.split(", ");
      return { url, id, leads: leads === "true" };
    });

  for (const at of [0, 1, 2]) describe(`through n${at + 1}`, () => commands(shore(at), `n${at + 1}`));

  test("each is found by its etcd port, all are healthy and hold the same", async () => {
    const all = await status();
    expect(all.map(({ url }) => url).sort()).toEqual(
      shores.map(({ etcdPort }) => `https://${address}:${etcdPort}`).sort(),
    );
    expect(all.filter(({ leads }) => leads)).toHaveLength(1);
    const { code, stderr } = await shore(2)().etcdctl(["endpoint", "health", "--cluster"]);
    expect([code, stderr.match(/is healthy/g)?.length]).toEqual([0, 3]);
    await eventually("equal hashes", async () => {
      const hashes = (await shore(1)().ok("endpoint", "hashkv", "--cluster")).split("\n");
      return hashes.length === 3 && new Set(hashes.map((line) => line.split(", ")[1])).size === 1;
    });
  });

  test("what one server takes the others tell at once, and any server's client gets in anywhere", async () => {
    const watch = shore(2)().start("watch", "shared");
    await shore(0)().ok("put", "ready", "1");
    await eventually("the watch to be there", async () => {
      await shore(0)().ok("put", "shared", "ahoy");
      return watch.stdout.includes("ahoy");
    });
    await watch.end();
    const { stdout } = await capture(
      "etcdctl",
      ["--endpoints", shore(1)().url, ...shore(0)().credentials, "get", "shared"],
      {
        env: { ETCDCTL_API: "3" },
      },
    );
    expect(stdout).toBe("shared\nahoy\n");
  });

  test("move-leader moves the lead", async () => {
    const before = await status();
    const from = before.find(({ leads }) => leads);
    const to = before.find(({ leads }) => !leads);
    if (from === undefined || to === undefined) throw new Error("one leads, and others do not");
    const all = ["--endpoints", before.map(({ url }) => url).join(","), "move-leader", to.id];
    const { stdout, stderr } = await shore(0)().etcdctl(all);
    expect(`${stdout}${stderr}`).toContain(`Leadership transferred from ${from.id} to ${to.id}`);
    await eventually("the new leader", async () => (await status()).find(({ leads }) => leads)?.id === to.id);
  });

  test("with the leader killed, a client of all endpoints goes on", async () => {
    const leader = (await status()).find(({ leads }) => leads);
    const victim = shores.find(({ etcdPort }) => leader?.url.endsWith(`:${etcdPort}`));
    if (victim === undefined) throw new Error("the leader is one of the three");
    await victim.end("SIGKILL");
    const endpoints = shores.map(({ url }) => url).join(",");
    const other = shores.find((one) => one !== victim);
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

  test("a watch of all endpoints misses and doubles nothing while servers are killed, one after the other", async () => {
    const endpoints = ["--endpoints", shores.map(({ url }) => url).join(",")];
    const credentials = shore(0)().credentials;
    const run = (...args: string[]) =>
      capture("etcdctl", [...endpoints, ...credentials, ...args], { env: { ETCDCTL_API: "3" } });
    const { kvs } = JSON.parse((await run("get", "after", "-w", "json")).stdout);
    const watch = new Running([...endpoints, ...credentials, "watch", "count", "--rev", String(kvs[0].mod_revision)]);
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
    for (const victim of shores) {
      await victim.end("SIGKILL");
      await write(5);
      await victim.launch();
      await eventually("its return", async () => (await victim.etcdctl(["get", "count"])).code === 0);
    }
    await watch.prints(`count\n${written.at(-1)}\n`);
    await watch.end();
    const told = [...watch.stdout.matchAll(/^PUT\ncount\n(\d+)$/gm)].map(([, value]) => Number(value));
    expect(told).toEqual([...new Set(told)].sort((a, b) => a - b));
    expect(told.map(String)).toEqual(expect.arrayContaining(written));
  });

  test("a member that is removed is gone from the list", async () => {
    const all = await status();
    const gone = all.find(({ leads }) => !leads);
    const leader = shores.find(({ etcdPort }) => all.find(({ leads }) => leads)?.url.endsWith(`:${etcdPort}`));
    expect(await leader?.ok("member", "remove", gone?.id ?? "")).toContain(`${gone?.id} removed from cluster`);
    expect((await leader?.ok("member", "list"))?.split("\n")).toHaveLength(2);
  });
});

test("a learner that keeps up is promoted, one that was never started is not", async () => {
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
  const face = await startEtcdServer({
    store: founder,
    listen: { address: "127.0.0.1", port: 0 },
    tls: undefined,
    ...common,
  });
  const promote = (id: bigint) =>
    capture("etcdctl", ["--endpoints", `http://127.0.0.1:${face.port}`, "member", "promote", id.toString(16)], {
      env: { ETCDCTL_API: "3" },
    });
  const options = await prepare("learner");
  const { publicKey, self } = options.cluster;
  const { id: memberId } = await founder.memberAdd({ ...self, publicKey, role: "learner" });
  expect((await promote(memberId)).stderr).toContain("can only promote a learner member which is in sync with leader");
  const place = { clusterId: founder.status().clusterId, memberId, members: founder.members() };
  const learner = await openEmbeddedStore({ ...options, slot: place });
  expect((await promote(memberId)).stdout).toMatch(/^Member +[0-9a-f]+ promoted in cluster/);
  expect(founder.members().map(({ role }) => role)).toEqual(["voter", "voter"]);
  await face.close(0);
  await Promise.all([founder.close(), learner.close()]);
  await rm(directory, { recursive: true, force: true });
});
