import { describe, expect, test } from "bun:test";
import type { HostDiagnostics } from "../../../env/host_inspector.ts";
import { SimulatedPki } from "../../../sim/devices/pki.ts";
import { type CliTestOptions, nowMs, type Responder, wherry } from "../../cluster.test_support.ts";

const timeMinutesAgo = (minutesAgo: number) => `${new Date(nowMs - minutesAgo * 60_000).toISOString().slice(0, 19)}Z`;
const ready = (status = "True") => ({ type: "Ready", status });
const node = (name: string, conditions: readonly object[] = [ready()]) => ({
  metadata: { name, creationTimestamp: timeMinutesAgo(999) },
  spec: {},
  status: { conditions },
});
const member = (name: string, connected = true) => ({
  id: name,
  name,
  role: "voter",
  peerAddresses: [],
  isLeader: name === "a",
  connected,
});

/** The objects of a healthy three-server cluster, by resource name. */
const healthyObjects: Readonly<Record<string, readonly object[]>> = {
  nodes: [node("a"), node("b"), node("c")],
  leases: ["a", "b", "c"].map((name) => ({ metadata: { name }, spec: { renewTime: timeMinutesAgo(0) } })),
};
const healthyHost: HostDiagnostics = {
  hostName: "a",
  disks: [{ path: "/var/lib/wherry", sizeBytes: 100e9, availableBytes: 60e9, inodes: 1e6, freeInodes: 9e5 }],
  memory: { totalBytes: 4e9, availableBytes: 2e9, swapBytes: 0, freeSwapBytes: 0 },
  clockSynchronised: true,
  docker: { version: "28.5.1", liveRestore: true, rootDir: "/var/lib/docker", storageDriver: "overlay2" },
  dockerSettings: '{"log-driver":"journald"}',
  inotify: { used: 20, limit: 128 },
  units: { wherry: "enabled", docker: "enabled" },
  listening: [{ protocol: "TCP", port: 6443, program: "wherry" }],
  routes: [],
  missingPrograms: [],
  firewall: undefined,
};

interface Fault {
  readonly host?: Partial<HostDiagnostics>;
  readonly lists?: Readonly<Record<string, readonly object[]>>;
  readonly members?: readonly object[];
  readonly backup?: object | "none";
  /** The text of alerts.yaml. */
  readonly alerts?: string;
}

function withFault(fault: Fault, overrides: CliTestOptions = {}): CliTestOptions {
  const respond: Responder = ({ path }) => {
    if (path === "/version") return { gitVersion: "v1.35.0" };
    if (path === "/wherry/v1/members")
      return { members: fault.members ?? [member("a"), member("b"), member("c")], tolerates: 1, hasQuorum: true };
    if (path.endsWith("/configmaps/wherry-backup")) {
      // The backup state: when the schedule was set, its destination, and the times of the next and the last backup.
      const data = {
        set: timeMinutesAgo(90),
        to: "/mnt/backups",
        due: timeMinutesAgo(-600),
        last: timeMinutesAgo(60),
        ...(fault.backup as object),
      };
      return fault.backup === "none" ? undefined : { metadata: {}, data };
    }
    if (path.endsWith("/secrets/wherry-alerts")) {
      const { alerts = "{ to: [{ ntfy: https://ntfy.example/a }], heartbeat: { url: https://up.example } }" } = fault;
      return alerts === "" ? undefined : { metadata: {}, data: { "alerts.yaml": btoa(alerts) } };
    }
    const kind = /\/([a-z]+)\?/.exec(path)?.[1] ?? "";
    return { items: fault.lists?.[kind] ?? healthyObjects[kind] ?? [] };
  };
  return {
    respond,
    runningNodeDataDir: "/var/lib/wherry",
    files: { "/var/lib/wherry": "", "/var/lib/wherry/pki/ca.crt": "" },
    hostInspector: {
      inspect: async () => ({ ...healthyHost, ...fault.host }),
      run: () => Promise.reject(new Error("no command is expected")),
    },
    ...overrides,
  };
}

const pod = (overrides: object) => ({
  metadata: { name: "web-1", namespace: "shop", creationTimestamp: timeMinutesAgo(60) },
  spec: { containers: [{ name: "app", image: "shop:1", ports: [{ containerPort: 80, hostPort: 80 }] }] },
  status: { phase: "Running", conditions: [ready()], containerStatuses: [] },
  ...overrides,
});

const faults: readonly (readonly [name: string, fault: Fault, id: string, command: string])[] = [
  [
    "a full disk",
    { host: { disks: [{ path: "/", sizeBytes: 100e9, availableBytes: 4e9, inodes: 0, freeInodes: 0 }] } },
    "DiskFull",
    "wherry images prune",
  ],
  ["a clock without NTP", { host: { clockSynchronised: false } }, "ClockFree", "timedatectl set-ntp true"],
  [
    "a server whose clock is off",
    { lists: { leases: [{ metadata: { name: "b" }, spec: { renewTime: timeMinutesAgo(-2) } }] } },
    "ClockOff",
    "timedatectl set-ntp true",
  ],
  [
    "a firewall that cuts pods off",
    {
      lists: {
        nodes: [
          {
            ...node("a", [ready(), { type: "NetworkProblem", status: "True", message: "firewalld drops" }]),
            metadata: {
              ...node("a").metadata,
              annotations: { "wherry.io/network-fix": "firewall-cmd --zone=trusted" },
            },
          },
        ],
      },
    },
    "PodsCutOff",
    "firewall-cmd --zone=trusted",
  ],
  [
    "Docker without live-restore",
    { host: { docker: { version: "28", liveRestore: false, rootDir: "/var/lib/docker", storageDriver: "" } } },
    "NoLiveRestore",
    `printf '%s\\n' '{"log-driver":"journald","live-restore":true}' > /etc/docker/daemon.json`,
  ],
  ["no Docker", { host: { docker: { problem: "ENOENT" } } }, "DockerAway", "systemctl restart docker"],
  ["no backup", { backup: "none" }, "NoBackup", "wherry backup schedule"],
  ["a backup that failed", { backup: { problem: "disk full" } }, "BackupFailed", "wherry backup schedule"],
  [
    "a server that is lost",
    { members: [member("a"), member("b"), member("c", false)] },
    "MemberLost",
    "member remove c",
  ],
  ["an even number of servers", { members: [member("a"), member("b")] }, "EvenMembers", "--role witness"],
  [
    "a port that another process uses",
    {
      host: { listening: [{ protocol: "TCP", port: 80, program: "apache2" }] },
      lists: { pods: [pod({})] },
    },
    "PortTaken",
    "ss -ltnp 'sport = :80'",
  ],
  [
    "no memory",
    { host: { memory: { totalBytes: 1e9, availableBytes: 3e7, swapBytes: 0, freeSwapBytes: 0 } } },
    "MemoryShort",
    "wherry top pods",
  ],
  [
    "a claim without a volume",
    {
      lists: {
        persistentvolumeclaims: [
          {
            metadata: { name: "data", namespace: "shop", creationTimestamp: timeMinutesAgo(60) },
            spec: {},
            status: { phase: "Lost" },
          },
        ],
      },
    },
    "ClaimUnbound",
    "wherry describe pvc data -n shop",
  ],
  ["too few inotify instances", { host: { inotify: { used: 126, limit: 128 } } }, "InotifyShort", "sysctl -p"],
  [
    "a node that does not start at boot",
    { host: { units: { wherry: "disabled", docker: "enabled" } } },
    "NotAtBoot",
    "systemctl enable wherry",
  ],
];

describe("doctor finds", () => {
  for (const [name, fault, id, command] of faults)
    test(name, async () => {
      const { out, code } = await wherry(["doctor", "-o", "json"], withFault(fault));
      expect(JSON.parse(out)).toEqual([expect.objectContaining({ id, command: expect.stringContaining(command) })]);
      expect(code).toBe(1);
    });
});

test("doctor reports a down app once in text output, but lists both the app and its pod in JSON output", async () => {
  const appDownOptions = withFault({
    lists: { pods: [pod({ status: { phase: "Running", conditions: [ready("False")] } })] },
  });
  const { out, code } = await wherry(["doctor", "-o", "json"], appDownOptions);
  const command = "wherry why pod/web-1 -n shop";
  expect(JSON.parse(out)).toMatchObject([
    { id: "AppDown", severity: "high", command },
    { id: "PodFails", severity: "medium", command },
  ]);
  expect(code).toBe(1);
  expect((await wherry(["doctor"], appDownOptions)).out).toMatch(
    /^HIGH +shop\/web-1 is down[\s\S]*Problems: 1 high\.$/m,
  );
});

test("doctor does not report Wherry's own port as taken if the executable was renamed", async () => {
  const listening = [{ protocol: "TCP", port: 6443, program: "k8s", isWherry: true }] as const;
  expect((await wherry(["doctor"], withFault({ host: { listening } }))).code).toBe(0);
});

test.each([
  ["a receiver", "", "wherry alerts set --ntfy"],
  ["a heartbeat", "to: [{ ntfy: https://ntfy.example/a }]", "wherry alerts set --heartbeat"],
])("doctor suggests alerts while they lack %s, and still exits with 0", async (_, alerts, command) => {
  const { code, out } = await wherry(["doctor", "-o", "json"], withFault({ alerts }));
  expect([code, JSON.parse(out)]).toMatchObject([0, [{ id: "NoAlerts", command: expect.stringContaining(command) }]]);
});

test("doctor reports no problems for a healthy cluster", async () => {
  const { code, out } = await wherry(["doctor"], withFault({}));
  expect([code, out]).toEqual([0, "Checked the cluster and this host: no problems found.\n"]);
});

test("doctor checks the host even if the API is unreachable", async () => {
  const respond: Responder = () => {
    throw new Error("connection refused");
  };
  const { code, out } = await wherry(["doctor"], withFault({ host: { clockSynchronised: false } }, { respond }));
  expect(code).toBe(1);
  expect(out).toMatch(/^HIGH {4}the API server is not responding/);
  expect(out).toContain("MEDIUM  this host's clock is not synchronized (NTP)\n");
});

test("doctor --fix runs only the fixes that the user confirms", async () => {
  const executedCommands: string[] = [];
  const fault = { host: { clockSynchronised: false, inotify: { used: 126, limit: 128 } } };
  const hostInspector = {
    inspect: async () => ({ ...healthyHost, ...fault.host }),
    run: async (line: string) => {
      executedCommands.push(line);
      return 0;
    },
  };
  const interactive = await wherry(
    ["doctor", "--fix"],
    withFault(fault, { hostInspector, terminal: true, input: "no\nyes\n" }),
  );
  expect([executedCommands, interactive.code]).toEqual([["timedatectl set-ntp true"], 1]);
  expect((await wherry(["doctor", "--fix"], withFault(fault, { hostInspector }))).err).toContain("add --yes");
  expect(executedCommands.length).toBe(1);
  expect((await wherry(["doctor", "--fix", "--yes"], withFault(fault, { hostInspector }))).code).toBe(0);
  expect(executedCommands.length).toBe(3);
});

test("doctor --bundle writes the cluster's state without secrets", async () => {
  const secret = "swordfish";
  const container = {
    name: "app",
    image: "shop:1",
    args: [`--key=${secret}`],
    env: [{ name: "PASSWORD", value: secret }],
  };
  const metadata = {
    name: "web-1",
    namespace: "shop",
    creationTimestamp: timeMinutesAgo(60),
    annotations: { note: secret },
  };
  const event = {
    metadata: { creationTimestamp: timeMinutesAgo(1) },
    involvedObject: { kind: "Pod", name: "web-1", namespace: "shop" },
    message: `cannot reach postgres://shop:${secret}@db/shop with password=${secret}`,
  };
  const status = {
    phase: "Running",
    conditions: [ready()],
    containerStatuses: [{ name: "app", ready: true, restartCount: 0, image: "shop:1" }],
  };
  const fault = {
    lists: {
      pods: [{ metadata, spec: { containers: [container] }, status }],
      secrets: [{ metadata, type: "kubernetes.io/tls", data: { "tls.key": Buffer.from(secret).toString("base64") } }],
      events: [event],
    },
  };
  const { writtenFiles } = await wherry(["doctor", "--bundle", "report.txt"], withFault(fault));
  const text = writtenFiles["/home/me/report.txt"] ?? "";
  for (const expected of ["shop/web-1", "shop:1", "cannot reach postgres://***@db/shop", "hostName: a"])
    expect(text).toContain(expected);
  for (const hidden of [secret, Buffer.from(secret).toString("base64")]) expect(text).not.toContain(hidden);
});

test("doctor reports expired and expiring certificates of the node and of applications", async () => {
  const clock = { now: () => nowMs, monotonicMs: () => 0, schedule: () => ({ cancel: () => undefined }) };
  const pki = new SimulatedPki(clock);
  const ca = await pki.createCa("boat", 3650);
  const issueCertificate = async (validDays: number) =>
    (await pki.issue(ca, { commonName: "shop", usages: ["server"], validDays })).certificatePem;
  const tls = {
    metadata: { name: "tls", namespace: "shop" },
    data: { "tls.crt": Buffer.from(await issueCertificate(5)).toString("base64") },
  };
  const files = { "/var/lib/wherry": "", "/var/lib/wherry/pki/apiserver.crt": await issueCertificate(-3) };
  const { out } = await wherry(["doctor"], withFault({ lists: { secrets: [tls] } }, { files }));
  expect(out).toContain("HIGH    the API server's certificate expired on 2026-11-20\n");
  expect(out).toContain("MEDIUM  the certificate in the Secret shop/tls expires on 2026-11-28, in 5 days\n");
});

test("doctor -o json also emits severity and autoFixable under their legacy names", async () => {
  const fault: Fault = { host: { clockSynchronised: false }, backup: { problem: "disk full" } };
  const { out } = await wherry(["doctor", "-o", "json"], withFault(fault));
  expect(JSON.parse(out)).toMatchObject([
    { id: "BackupFailed", severity: "high", gravity: "high", autoFixable: false, mends: false },
    { id: "ClockFree", severity: "medium", gravity: "medium", autoFixable: true, mends: true },
  ]);
});

test("doctor suggests shared containerd shims on an old Docker version, and still exits with 0", async () => {
  const check = (version: string) => {
    const docker = { version, liveRestore: true, runningContainers: 200, rootDir: "/", storageDriver: "" };
    return wherry(["doctor", "-o", "json"], withFault({ host: { docker } }));
  };
  const { out, code } = await check("20.10.24");
  expect(JSON.parse(out)).toMatchObject([{ id: "DockerShimsNotShared", risk: expect.stringContaining("480 MB") }]);
  expect(code).toBe(0);
  expect(JSON.parse((await check("26.1.5")).out)).toEqual([]);
});

test.each<[string, availableMb: number, diskFreeMb: number | undefined, zramFreeMb: number | undefined, string[]]>([
  ["free swap on disk", 30, 2000, undefined, []],
  ["swap on disk that is 85% full, but has room for apps", 30, 600, undefined, []],
  ["full zram in front of free swap on disk", 30, 2000, 0, []],
  ["nearly full swap on disk", 30, 300, undefined, ["SwapFull"]],
  ["full swap on disk", 30, 10, undefined, ["MemoryShort"]],
  ["only zram", 30, undefined, 4000, ["MemoryShort"]],
  ["free memory and full zram", 900, undefined, 0, ["SwapFull"]],
])("doctor judges the memory of a host with %s", async (_, availableMb, diskFreeMb, zramFreeMb, ids) => {
  const diskSwap = { totalBytes: diskFreeMb === undefined ? 0 : 4e9, freeBytes: (diskFreeMb ?? 0) * 1e6 };
  const swapBytes = diskSwap.totalBytes + (zramFreeMb === undefined ? 0 : 4e9);
  const freeSwapBytes = diskSwap.freeBytes + (zramFreeMb ?? 0) * 1e6;
  const memory = { totalBytes: 2e9, availableBytes: availableMb * 1e6, swapBytes, freeSwapBytes, diskSwap };
  const { out } = await wherry(["doctor", "-o", "json"], withFault({ host: { memory } }));
  expect(JSON.parse(out).map(({ id }: { id: string }) => id)).toEqual(ids);
});

test("doctor reports transparent huge pages only if they are always on and memory is scarce", async () => {
  const findingIds = async (gigabytes: number, hugePagesAlways: boolean) => {
    const totalBytes = gigabytes * 1e9;
    const memory = { totalBytes, availableBytes: totalBytes / 2, swapBytes: 0, freeSwapBytes: 0, hugePagesAlways };
    const { out } = await wherry(["doctor", "-o", "json"], withFault({ host: { memory } }));
    return JSON.parse(out).map(({ id }: { id: string }) => id);
  };
  expect(await findingIds(1, true)).toEqual(["HugePagesAlways"]);
  expect(await findingIds(1, false)).toEqual([]);
  expect(await findingIds(8, true)).toEqual([]);
});

test("doctor --before-install --fix applies the fixes, and then checks the host again", async () => {
  const memory = { totalBytes: 1e9, availableBytes: 7e8, swapBytes: 0, freeSwapBytes: 0, hugePagesAlways: true };
  const runFix = async (hostAfterFix: Partial<HostDiagnostics>) => {
    const executedCommands: string[] = [];
    const hostInspector = {
      inspect: async () => ({
        ...healthyHost,
        ...(executedCommands.length === 0 ? { memory, missingPrograms: ["nft"] } : hostAfterFix),
      }),
      run: async (line: string) => {
        executedCommands.push(line);
        return 0;
      },
    };
    const { code } = await wherry(["doctor", "--before-install", "--fix", "--yes"], withFault({}, { hostInspector }));
    return { code, ran: executedCommands };
  };
  expect(await runFix({})).toEqual({
    code: 0,
    ran: ["apt-get install -y nftables", expect.stringContaining("madvise")],
  });
  expect((await runFix({ missingPrograms: ["nft"] })).code).toBe(1);
});

const lanInPodRange = { routes: [{ cidr: "10.42.0.0/24", hasGateway: false }] };
// biome-ignore format: a table
test.each<[string, Partial<HostDiagnostics>, Record<string, string>, string[]]>([
  ["a disabled wherry.service", { units: { wherry: "disabled", docker: "enabled" } }, {}, []],
  ["a witness without Docker", { docker: { problem: "no socket" } }, { "/etc/wherry/witness": "/w" }, []],
  ["an overlap and an empty data directory", lanInPodRange, { "/var/lib/wherry": "" }, ["AddressesTaken"]],
  ["an overlap and a node", lanInPodRange, { "/var/lib/wherry/cluster-uid": "1" }, []],
  ["another range in the settings", lanInPodRange, { "/etc/default/wherry": "WHERRY_CLUSTER_CIDR=10.52.0.0/16" }, []],
  ["another port in the settings", { listening: [{ protocol: "TCP", port: 6443, program: "x" }] }, { "/etc/default/wherry": "WHERRY_HTTPS_LISTEN_PORT=7443" }, []],
])("doctor --before-install on a host with %s", async (_, host, files, ids) => {
  const { code, out } = await wherry(["doctor", "--before-install", "-o", "json"], withFault({ host }, { files }));
  expect([code, JSON.parse(out)]).toMatchObject([ids.length, ids.map((id) => ({ id }))]);
});

test("doctor --before-install supports -o json and --bundle", async () => {
  for (const missingPrograms of [[], ["nft"]]) {
    const hostInspector = { inspect: async () => ({ ...healthyHost, missingPrograms }), run: async () => 0 };
    const args = ["doctor", "--before-install", "-o", "json", "--bundle", "report.txt"];
    const { code, out, writtenFiles, requests } = await wherry(args, withFault({}, { hostInspector }));
    expect([code, requests]).toEqual([missingPrograms.length, []]);
    expect(JSON.parse(out)).toMatchObject(missingPrograms.map(() => ({ severity: "high" })));
    expect(writtenFiles["/home/me/report.txt"]).toContain("hostName: a");
  }
});

test("doctor --before-install --fix lowers Docker's GOGC without restarting running containers", async () => {
  const commandsRunByFix = async (runningContainers: number, dockerSetsGogc: boolean | undefined) => {
    const executedCommands: string[] = [];
    const hostInspector = {
      inspect: async () => ({ ...healthyHost, dockerSetsGogc, docker: { ...healthyHost.docker, runningContainers } }),
      run: async (line: string) => {
        executedCommands.push(line);
        return 0;
      },
    };
    await wherry(["doctor", "--before-install", "--fix", "--yes"], withFault({}, { hostInspector }));
    return executedCommands;
  };
  expect(await commandsRunByFix(0, false)).toEqual([expect.stringMatching(/GOGC=25.*try-restart/)]);
  expect(await commandsRunByFix(1, false)).toEqual([expect.not.stringContaining("try-restart")]);
  expect([await commandsRunByFix(0, true), await commandsRunByFix(0, undefined)]).toEqual([[], []]);
});
