import { expect, test } from "bun:test";
import { planSwap, type SwapHost, swapFilePath } from "../../cluster/installation/swap_plan.ts";
import type { HostDiagnostics } from "../../env/host_inspector.ts";
import { type CliTestOptions, wherry } from "../cluster.test_support.ts";

const gib = 2 ** 30;
const disk = { type: "ext4", devices: ["vda1", "vda"], sizeBytes: 40 * gib, availableBytes: 35 * gib };
const smallHost: SwapHost = {
  memoryBytes: 1.92 * gib,
  activeSwap: [],
  swapBytes: 0,
  isContainer: false,
  hasSystemd: true,
  hasZswap: true,
  disk,
};
const diagnostics: HostDiagnostics = {
  hostName: "a",
  disks: [],
  memory: undefined,
  clockSynchronised: true,
  docker: { version: "28.5.1", liveRestore: true, rootDir: "/var/lib/docker", storageDriver: "overlay2" },
  dockerSettings: "",
  inotify: undefined,
  units: undefined,
  listening: [],
  routes: [],
  missingPrograms: [],
  firewall: undefined,
};
const serverFiles = { "/var/lib/wherry": "", "/var/lib/wherry/store": "" };

interface Setup extends CliTestOptions {
  readonly host?: Partial<SwapHost>;
  readonly diagnostics?: Partial<HostDiagnostics>;
  readonly servers?: number;
}

async function doctor(args: string, { host, servers = 1, ...options }: Setup = {}) {
  const changes: (number | "keep")[] = [];
  const member = { id: "a", name: "a", role: "voter", peerAddresses: [], isLeader: true, connected: true };
  const result = await wherry(["doctor", ...args.split(" ").filter(Boolean)], {
    respond: ({ path }) =>
      path === "/wherry/v1/members"
        ? { members: Array(servers).fill(member), tolerates: 0, hasQuorum: true }
        : { items: [] },
    hostInspector: { inspect: async () => ({ ...diagnostics, ...options.diagnostics }), run: async () => 0 },
    loadSwapFile: async () => ({
      inspect: async () => ({ ...smallHost, ...host }),
      add: async (sizeBytes) => ({ usesZswap: changes.push(sizeBytes) > 0 }),
      keep: async () => void changes.push("keep"),
    }),
    ...options,
  });
  return { ...result, text: (result.out + result.err).replace(/\s+/g, " "), changes };
}

test("the file has three times the memory, at most 8 GiB, and leaves the disk far from its thresholds", () => {
  expect(planSwap(smallHost)).toEqual({ kind: "add", sizeBytes: 6 * gib });
  expect(planSwap({ ...smallHost, memoryBytes: 64 * gib })).toEqual({ kind: "add", sizeBytes: 8 * gib });
  for (const sizeBytes of [5, 10, 20, 40, 100].map((size) => size * gib))
    for (let availableBytes = 0; availableBytes < sizeBytes; availableBytes += gib / 3) {
      const plan = planSwap({ ...smallHost, disk: { ...disk, sizeBytes, availableBytes } });
      if (plan.kind === "add") expect(availableBytes - 2 * plan.sizeBytes).toBeGreaterThanOrEqual(0.2 * sizeBytes);
    }
});

test.each<[string, Setup]>([
  ["a host without a node", {}],
  ["a single server", { files: serverFiles }],
  ["an agent", { files: { ...serverFiles, "/var/lib/wherry/installation.json": '{"role":"agent"}' }, servers: 3 }],
])("--swap adds the file on %s", async (_name, setup) => {
  expect(await doctor("--swap", setup)).toMatchObject({ code: 0, changes: [6 * gib] });
});

test.each<[string, Setup]>([
  ["on btrfs", { host: { disk: { ...disk, type: "btrfs" } } }],
  ["on zfs", { host: { disk: { ...disk, type: "zfs" } } }],
  ["SD card", { host: { disk: { ...disk, devices: ["vg-root", "mmcblk0p2", "mmcblk0"] } } }],
  ["container", { host: { isContainer: true } }],
  ["systemd", { host: { hasSystemd: false } }],
  ["Free some space", { host: { disk: { ...disk, availableBytes: 8.5 * gib } } }],
  ["one of several servers", { files: serverFiles, servers: 3 }],
  ["cannot be listed", { files: serverFiles, respond: () => undefined }],
  ["witness", { files: { "/etc/wherry/witness": "/var/lib/wherry-witness" } }],
])("--swap fails and says why: %s", async (reason, setup) => {
  expect(await doctor("--swap", setup)).toMatchObject({ code: 1, changes: [], text: expect.stringContaining(reason) });
  const offer = await doctor("--offer-swap", { ...setup, terminal: true, input: "yes\n" });
  expect(offer).toMatchObject({ code: 0, changes: [] });
  expect(offer.text.includes(reason)).toBe(setup.host !== undefined);
});

test("existing swap is used as it is, and Wherry's own is made permanent again", async () => {
  expect(await doctor("--swap", { host: { activeSwap: ["/dev/zram0"] } })).toMatchObject({ code: 0, changes: [] });
  expect(await doctor("--swap", { host: { activeSwap: [swapFilePath] } })).toMatchObject({ changes: ["keep"] });
});

test("the file is offered and added beside swap that is smaller than the memory", async () => {
  const small = { activeSwap: ["/dev/sdb"], swapBytes: gib / 2 };
  expect(await doctor("--swap", { host: small })).toMatchObject({ code: 0, changes: [6 * gib] });
  expect((await doctor("--offer-swap", { host: small })).text).toMatch(/has only .* of swap.*doctor --swap/);
  const unchanged: Setup[] = [
    { host: { ...small, swapBytes: 2 * gib } },
    { host: { ...small, isContainer: true } },
    { host: small, files: serverFiles, servers: 3 },
  ];
  for (const setup of unchanged) expect(await doctor("--swap", setup)).toMatchObject({ code: 0, changes: [] });
});

test.each(["--fix --yes", "--before-install --fix --yes", ""])("doctor %s never adds swap", async (args) => {
  expect((await doctor(args, { files: serverFiles, terminal: true, input: "yes\n" })).changes).toEqual([]);
});

test("the question names secrets, and has an answer of its own after those of the fixes", async () => {
  const ask = (input: string) =>
    doctor("--before-install --fix", { terminal: true, input, diagnostics: { clockSynchronised: false } });
  expect(await ask("yes\nno\n")).toMatchObject({
    changes: [],
    text: expect.stringMatching(/Secrets .* reach the disk/),
  });
  expect((await ask("yes\n")).changes).toEqual([]);
  expect((await ask("no\nyes\n")).changes).toEqual([6 * gib]);
});

test("the offer changes neither the findings nor the exit code", async () => {
  for (const args of ["", "-o json"]) {
    const without = await doctor(args, { files: serverFiles });
    const withSwap = await doctor(args, { files: serverFiles, host: { activeSwap: ["/swap"], swapBytes: 2 * gib } });
    expect(without.code).toBe(withSwap.code);
    expect(without.out.startsWith(withSwap.out)).toBe(true);
    expect(without.text.includes("wherry doctor --swap")).toBe(args === "");
  }
});
