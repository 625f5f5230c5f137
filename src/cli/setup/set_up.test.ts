import { expect, test } from "bun:test";
import { spawnSync } from "node:child_process";
import { createHash } from "node:crypto";
import type { CommandRunner } from "../../env/command_runner.ts";
import { caHash } from "../../wherry_api/cluster/bootstrap_token.ts";
import { relayCheckPath, relayKeyPath, relayPath } from "../../wherry_api/networking/relay.ts";
import { type CliTestOptions, type Responder, wherry } from "../cluster.test_support.ts";
import { sshReadyLine } from "../ssh.ts";
import { endOfReply } from "./root_shell.ts";

const bareHost = "machine=Linux x86_64\nbits=64\nglibc=2.36\nsystemd=1\nmemoryKib=1000000\ndiskKib=9000000\napt=1";
const installed = "version=0.7.0+g1a2b3c4d";
const ownNode = (role: string) => [installed, `role=${role}`, "dataDir=/data", `caHash=${caHash("CA")}`];
const token = `w1.${caHash("CA")}.abcdef.0123456789abcdef`;

const identity = { publicKey: "relay-key", protocols: [1], version: "0.7.0+g1a2b3c4d" };
const recorded = { ...identity, address: "203.0.113.9", ips: ["203.0.113.9"], claim: "c" };
const otherRecorded = { ...recorded, publicKey: "old-key", address: "203.0.113.1", ips: ["203.0.113.1"] };
const runningRelay = (clusterKey = "cluster-key") => [
  ...[installed, "port=0050", "port=01BB", "relayActive=1", "relayRunning=1"],
  `relay=${JSON.stringify({ ...identity, clusterKey })}`,
];

function release(version: string, content = "package"): Record<string, string> {
  const names = [`wherry_${version}_amd64.deb`, `wherry-${version}-linux-amd64.tar.xz`];
  const sha256 = createHash("sha256").update("package").digest("hex");
  return {
    ...Object.fromEntries(names.map((name) => [`/dist/${name}`, content])),
    "/dist/SHA256SUMS": names.map((name) => `${sha256}  ${name}\n`).join(""),
  };
}

interface World extends CliTestOptions {
  /** They take precedence over those of `bareHost`. */
  readonly facts?: readonly string[];
  readonly relay?: typeof recorded;
  readonly domains?: readonly string[];
  readonly serverCount?: number;
  readonly nodeUrl?: string;
  readonly isPaused?: boolean;
  /** The addresses at which a relay does not answer. */
  readonly silent?: readonly string[];
  /** The scripts that contain this text fail. */
  readonly failing?: string;
  /** The host cannot connect to the names that match. */
  readonly unreachable?: RegExp;
}

function fakeSsh(
  { facts = [], unreachable, failing }: World,
  scripts: string[],
  commandLines: string[],
): CommandRunner {
  const login = { name: "me", accountId: "a", token: "t", isNew: true };
  const answer = {
    outcome: "LoggedIn",
    server: "https://127.0.0.1:6443",
    caData: btoa("-----BEGIN CERTIFICATE-----"),
    login,
  };
  const replies: readonly (readonly [string, string])[] = [
    ["uname -sm", [...facts, bareHost].join("\n")],
    ["kubeconfig --login", `192.0.2.1 1 192.0.2.7 22\n${JSON.stringify(answer)}`],
    ['wherry" relay identity', JSON.stringify({ ...identity, protocols: [2] })],
    ["relay identity", JSON.stringify(identity)],
  ];
  async function* output(args: readonly string[], input: AsyncIterable<Uint8Array> | undefined) {
    yield Buffer.from(args[0] === "-G" ? "user root\nhostname 203.0.113.9\n" : `${sshReadyLine}\n`);
    for await (const chunk of input ?? []) {
      const script = chunk.toString();
      scripts.push(script);
      if (script.includes("/dev/tcp") && unreachable?.test(script)) yield Buffer.from("unreachable\n");
      const code = failing !== undefined && script.includes(failing) ? 1 : 0;
      yield Buffer.from(`${replies.find(([text]) => script.includes(text))?.[1] ?? ""}\n${endOfReply} ${code}\n`);
    }
  }
  return {
    start(_, args, input) {
      commandLines.push(args.join(" "));
      return { output: output(args, input), exited: Promise.resolve({ code: 0, stderr: "" }) };
    },
  };
}

function fakeCluster({
  relay,
  isPaused = false,
  silent = [],
  domains = [],
  serverCount = 2,
  nodeUrl = "https://boat:6443",
}: World): Responder {
  let address = relay?.address ?? "";
  return ({ method, path, body }) => {
    if (method === "PUT") {
      const enrolment = body as { address: string; identity: typeof identity };
      const status = { kind: "Status", code: 422, reason: "Invalid", message: "it does not speak version 1" };
      if (!enrolment.identity.protocols.includes(1)) return Response.json(status, { status: 422 });
      address = enrolment.address;
    }
    const problem = silent.includes(address) ? "timed out" : undefined;
    const link = { isConnected: problem === undefined, problem, closedPorts: [] };
    const owner = { namespace: "shop", app: "shop" };
    const published = { domains: domains.map((domain) => ({ domain, owner })), ports: [], isApiPublished: false };
    return {
      "/apis/authorization.k8s.io/v1/selfsubjectaccessreviews": { status: { allowed: true } },
      "/version": { gitVersion: "v1.37.0+wherry.0.7.0.g1a2b3c4d" },
      "/api/v1/namespaces/kube-system/configmaps/kube-root-ca.crt": { data: { "ca.crt": "CA\n" } },
      "/wherry/v1/members": {
        members: Array(serverCount).fill({ connected: true, clientUrls: [nodeUrl] }),
      },
      "/wherry/v1/tokens": { token, expiresAt: "" },
      [relayPath]: { relay, isActive: relay !== undefined && !isPaused, published },
      [relayKeyPath]: { clusterKey: "cluster-key" },
      [relayCheckPath]: { servers: [{ name: "a", link }], ports: [{ port: 80, problem }], domains: [] },
    }[path];
  };
}

const everyScript = new Set<string>();

async function setUp(flags: string, world: World = {}) {
  const scripts: string[] = [];
  const commandLines: string[] = [];
  const result = await wherry(["setup", "ada@box", ...flags.split(" ").filter(Boolean)], {
    files: release("0.7.0"),
    respond: fakeCluster(world),
    commandRunner: fakeSsh(world, scripts, commandLines),
    maxTimerMs: 1000,
    ...world,
  });
  for (const script of scripts) everyScript.add(script);
  const changes = scripts.filter((script) => script.includes("flock 9")).join("\n");
  const records = result.requests.flatMap(({ method, body }) => (method === "PUT" ? [body] : []));
  return { ...result, changes, records, commandLines, scripts };
}

test("a bare host is installed, started and logged in to, over one connection and after one question", async () => {
  const { code, out, changes, commandLines, scripts, writtenFiles } = await setUp("--from /dist", {
    terminal: true,
    input: "yes\n",
  });
  expect(code).toBe(0);
  expect(out.match(/Continue\?/g)).toHaveLength(1);
  expect(scripts.join()).toContain("sha256sum --check");
  expect(changes).toMatch(/--configure --pending.*apt_get install --reinstall.*satisfy.*--fix.*enable --now wherry/s);
  expect(commandLines).toHaveLength(1);
  expect(writtenFiles["/home/me/config"]).toContain("current-context: box");
});

test.each([
  ["--from /dist", { terminal: true, input: "no\n" }, "Nothing was changed"],
  ["--from /dist", {}, "not a terminal: use --yes"],
  ["--from /dist", { facts: ["memoryKib=468000"] }, "use --yes, and --swap if you want the swap file"],
  ["--from /dist -y", { files: release("0.7.0", "damaged") }, "is incomplete or was altered"],
  ["--from /empty -y", {}, "/empty/SHA256SUMS does not exist"],
  ["--from /dist -y --name c", {}, 'a different cluster named "c"'],
  ["--from /dist -y", { facts: ["bits=32"] }, "needs 64-bit Linux"],
  ["--from /dist -y", { facts: ["systemd="] }, "does not run systemd"],
  ["--from /dist -y", { facts: ["memoryKib=200000"] }, "of memory, but a server needs"],
  ["--from /dist -y", { facts: ["diskKib=200000"] }, "free in /var/lib"],
  ["--from /dist -y", { facts: ["apt="] }, "Install Docker there first"],
  ["--from /dist -y", { facts: ["port=192B", 'socket=*:6443 users:(("k3s",pid=1))'] }, "k3s listens on port 6443"],
  ["--from /dist -y", { facts: ["missingDataDir=/data"] }, "Mount its disk first"],
  ["--from /dist -y", { facts: ["triedToJoin=1"] }, "has tried to join"],
  ["--from /dist -y", { facts: runningRelay() }, "is a relay"],
  ["-y", { facts: ownNode("agent") }, "is an agent, which has no logins"],
  ["--role agent --from /dist -y", { files: release("0.8.0") }, "has only version 0.8.0"],
  ["--role agent -y", { facts: ["caHash=other", ...ownNode("agent")] }, "belongs to another cluster"],
  ["--role agent -y", { facts: ownNode("server") }, "is already a server"],
  ["--role witness -y", { serverCount: 1 }, "a witness needs two servers"],
  ["--role agent -y", { respond: () => ({ status: { allowed: false } }) }, "only an admin"],
  ["--role relay --from /dist -y", { files: release("0.8.0") }, "has only version 0.8.0"],
  ["--role relay -y", { facts: ["port=01BB"] }, "listens on port 443"],
  ["--role relay -y", { facts: ownNode("witness") }, "A relay needs a host of its own"],
  ["--role relay -y --address 127.0.0.1", {}, "is a loopback address"],
  ["--role relay -y", { relay: recorded, isPaused: true }, "wherry backup adopt"],
  ["--role relay --from /dist -y", { relay: otherRecorded }, "use --yes --replace"],
  ["--role relay -y", { facts: runningRelay("other-key") }, "use --yes --replace"],
  [
    "--role relay --from /dist -y",
    { relay: recorded, facts: runningRelay(), files: release("0.8.0") },
    "would lose its relay",
  ],
  ["--address 203.0.113.9", {}, "--address needs --role relay"],
  ["--role server --swap", {}, "only a single server or an agent gets a swap file"],
  ["--swap -y", { facts: ownNode("server") }, 'run "sudo wherry doctor --swap" there'],
  ["ada@other", {}, "expected one host"],
] satisfies [string, World, string][])("setup %s changes nothing (%#)", async (flags, world, message) => {
  const { out, err, changes, writtenFiles } = await setUp(flags, world);
  expect(out + err).toContain(message);
  expect([changes, writtenFiles]).toEqual(["", {}]);
});

const with512Mb = "memoryKib=470000";
const answeringYes = { terminal: true, input: "yes\n" };

test.each<[flags: string, facts: string[], addsSwap: boolean]>([
  ["", [with512Mb], true],
  ["", ["memoryKib=740000"], true],
  ["", [with512Mb, "swap=/dev/vda2", "swapKib=100000"], true],
  ["--role agent", [with512Mb], true],
  ["--swap -y", [with512Mb], true],
  ["--swap", ["memoryKib=4000000"], true],
  // The least that a host reports which is sold with 1 GB.
  ["", ["memoryKib=925000"], false],
  ["--no-swap", [with512Mb], false],
  ["-y", [with512Mb], false],
  ["--role server", [with512Mb], false],
  ["--role witness", [with512Mb], false],
  ["", [with512Mb, "swap=/dev/zram0", "swapKib=100000"], false],
  ["--swap", [with512Mb, "swap=/dev/vda2", "swapKib=1000000"], false],
])("setup %p with %j adds swap: %p, and only after it has named the cost", async (flags, facts, addsSwap) => {
  const { code, out, changes } = await setUp(`--from /dist ${flags}`, { ...answeringYes, facts });
  expect(code).toBe(0);
  expect(changes.includes("doctor --swap")).toBe(addsSwap);
  expect(/Changes:.*Add a swap file.*Secrets.*reach the disk.*Copying/s.test(out)).toBe(addsSwap);
  expect(out.match(/Continue\?/g) ?? []).toHaveLength(flags.includes("-y") ? 0 : 1);
});

test("a host that cannot have swap is set up without it, unless --swap asks for it", async () => {
  const world = { ...answeringYes, facts: [with512Mb], failing: "doctor --swap" };
  const offered = await setUp("--from /dist", world);
  expect(offered).toMatchObject({ code: 0, err: expect.stringMatching(/cannot add swap.*continues without swap/s) });
  const required = await setUp("--from /dist --swap", world);
  expect(required).toMatchObject({ code: 1, changes: expect.not.stringContaining("enable --now") });
});

test("a second run only logs in, even with a newer package, and names the way to upgrade", async () => {
  const world = { facts: [...ownNode("server"), "running=1"], files: release("0.8.0") };
  const { code, out, changes } = await setUp("--from /dist", world);
  expect([code, changes]).toEqual([0, ""]);
  expect(out).toMatch(/To upgrade it, install the new Debian package.*Logged in/s);
});

test("an interrupted run continues without the package, and leaves a Docker with containers alone", async () => {
  const { code, changes } = await setUp("--role agent -y", { facts: [installed, "docker=1", "containers=c1"] });
  expect(code).toBe(0);
  expect(changes).toContain("wherry join");
  expect(changes).not.toMatch(/--reinstall|doctor/);
  const unfinished = await setUp("--role agent -y", { facts: ownNode("agent") });
  expect(unfinished.changes).toContain("wherry join");
  expect(unfinished.changes).not.toContain("apt");
});

test("a host joins the address that it reaches and that the plan shows, or is refused before any change", async () => {
  const join = (unreachable: RegExp, more = "") =>
    setUp(`--role agent --from /dist -y ${more}`, { unreachable, nodeUrl: "https://192.168.1.20:6443" });
  for (const [unreachable, server] of [
    [/boat/, "https://192.168.1.20:6443"],
    [/192\.168/, "https://boat:6443"],
  ] as const) {
    const { out, changes } = await join(unreachable);
    expect(out).toContain(`Join ${server} as an agent`);
    expect(changes).toContain(`'--server' '${server}'`);
  }
  expect(await join(/./)).toMatchObject({ changes: "", err: expect.stringContaining("cannot reach the cluster at") });
  expect((await join(/./, "-- --server=https://vpn:6443")).out).toContain("Join https://vpn:6443");
});

test("a witness gets no Docker, and its token is short-lived, revoked, and in no command line or output", async () => {
  const { code, out, changes, requests, commandLines } = await setUp("--role witness --from /dist -y -- --name w1", {
    facts: ["apt="],
  });
  expect(code).toBe(0);
  expect(changes).toContain(
    `WHERRY_TOKEN='${token}' wherry join '--witness' '--server' 'https://boat:6443' '--name' 'w1'`,
  );
  expect(changes).not.toContain("docker");
  expect(commandLines.join() + out).not.toContain(token);
  expect(requests.find(({ path }) => path.endsWith("/tokens"))?.body).toMatchObject({
    role: "witness",
    ttlSeconds: 600,
  });
  expect(requests.at(-1)).toMatchObject({ method: "DELETE", path: expect.stringContaining("abcdef") });
});

test("a new relay gets no Docker, replaces a lost one, and is dialled at the host name behind the alias", async () => {
  const automatic = "shop.relay.ip-203-0-113-1.sslip.io";
  const world = { relay: otherRecorded, silent: [otherRecorded.address], domains: [automatic, "a.example"] };
  const { code, out, changes, records } = await setUp("--role relay --from /dist -y", world);
  expect(code).toBe(0);
  expect(out).toContain("Point these domains to 203.0.113.9: a.example\n");
  expect(out).toContain(`wherry deploy --name shop --saved-files --host auto --relay auto --relay ${automatic}-`);
  expect(changes).toMatch(/--no-install-recommends.*relay trust 'cluster-key'.*restart wherry-relay/s);
  expect(changes).not.toContain("docker");
  expect(records).toMatchObject([{ address: "203.0.113.9", identity, replaces: true }]);
});

test("a relay that is up to date is only checked, and is not taken back to its cluster's version", async () => {
  for (const facts of [runningRelay(), ["version=0.8.0", ...runningRelay()]]) {
    const { code, changes, records } = await setUp("--role relay", { relay: recorded, facts });
    expect([code, changes, records]).toEqual([0, "", []]);
  }
});

test("if the ports of a new relay are blocked, setup names the firewall, and the working relay stays", async () => {
  const world = { relay: otherRecorded, silent: [recorded.address], facts: ["firewall=ufw"] };
  const { code, err, records } = await setUp("--role relay --from /dist -y --replace", world);
  expect(code).toBe(1);
  expect(err).toMatch(/port 80: timed out.*ufw is active.*keeps its relay 203\.0\.113\.1/s);
  expect(records.at(-1)).toMatchObject({ address: otherRecorded.address, identity: { publicKey: "old-key" } });
});

test.skipIf(Bun.which("shellcheck") === null)("ShellCheck accepts the scripts sent above (needs shellcheck)", () => {
  const input = [...everyScript].filter((script) => script !== "package").join("\n");
  const flags = ["--norc", "--shell=sh", "--severity=warning", "-"];
  const { status, stdout } = spawnSync("shellcheck", flags, { input, encoding: "utf8" });
  expect([status, stdout]).toEqual([0, ""]);
});
