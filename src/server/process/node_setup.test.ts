import { expect, test } from "bun:test";
import { diskWith, unitFileText, unitPath } from "../../cluster/installation/disk.test_support.ts";
import { readText } from "../../cluster/installation/files.ts";
import { nodeService } from "../../cluster/installation/service.ts";
import type { Disk } from "../../env/disk.ts";
import type { Log } from "../../env/log.ts";
import { readConfig } from "../config/read_config.ts";
import { upCommand } from "../config/up_command.ts";
import { recordStart } from "./installation.ts";
import { readNodeSetup } from "./node_setup.ts";
import { clearServiceSettings, servicesOf } from "./uninstall_services.ts";

/** `pointerFile` is the path of the file that records the service's data directory. */
const { environmentFile, pointerFile } = nodeService;
const joinFlags = ["--server", "https://192.0.2.1:6443", "--token", "0123456789abcdef"];
const serviceCgroupFiles = { "/proc/self/cgroup": "0::/system.slice/wherry.service\n" };

function recordingLog(lines: string[] = []): Log {
  const write = (message: string) => void lines.push(message);
  const log: Log = { debug: write, info: write, warn: write, error: write, with: () => log };
  return log;
}

/**
 * Runs the setup steps of `wherry up`. If `fails` is true, the node fails before it joins or creates a cluster. In the
 * result, `startProblem` is the reason why the node was not allowed to start.
 */
async function start(disk: Disk, argv: string[], { executable = "/usr/local/bin/wherry", fails = false } = {}) {
  const sources = { argv, environment: {}, readYaml: () => ({}), hostName: () => "a", hostAddress: () => "192.0.2.2" };
  const options = { disk, kind: nodeService, command: upCommand, sources, executable };
  const setup = await readNodeSetup({ ...options, resolvePath: (path) => path });
  const config = readConfig({ ...sources, inherited: setup.inherited });
  const startProblem = await setup.findStartProblem(config);
  if (startProblem !== undefined) return { config, startProblem };
  await disk.makeDirectory(config.dataDir);
  await setup.beforeStart(config, recordingLog());
  if (fails) return { config, startProblem };
  await disk.makeDirectory(`${config.dataDir}/store`);
  await setup.afterStart(config, recordingLog());
  return { config, startProblem };
}

test("only the first start saves its flags for the systemd service", async () => {
  const disk = await diskWith({ [unitPath]: unitFileText(), [environmentFile]: "A=b" });
  await start(disk, ["--agent", "--data-dir", "/srv/w", "--pod-network", "wireguard", ...joinFlags]);
  const saved = await readText(disk, environmentFile);
  expect(saved).toMatch(/^A=b\n#.*\nWHERRY_AGENT=true\nWHERRY_DATA_DIR=\/srv\/w\nWHERRY_POD_NETWORK=wireguard\n$/);
  expect((await start(disk, ["--log-level", "debug"])).config).toMatchObject({ agent: true, dataDir: "/srv/w" });
  expect(await readText(disk, environmentFile)).toBe(saved);
});

test.each(["/var/lib/wherry", "/srv/w"])(
  "if the first start in %s fails, the next start saves its flags for the systemd service",
  async (dataDir) => {
    const disk = await diskWith({ [unitPath]: unitFileText(), [environmentFile]: "" });
    await start(disk, ["--data-dir", dataDir, "--log-level", "warn"], { fails: true });
    await disk.makeDirectory(`${dataDir}/store`);
    await start(disk, ["--data-dir", dataDir, "--pod-network", "wireguard"]);
    await start(disk, ["--log-level", "debug"]);
    const saved = await readText(disk, environmentFile);
    expect(saved).toContain("WHERRY_POD_NETWORK=wireguard");
    expect(saved).not.toContain("LOG_LEVEL");
    expect(await readText(disk, pointerFile)).toBe(`${dataDir}\n`);
  },
);

test.each<[string, Record<string, string>, string?]>([
  ["has a node", { "/var/lib/wherry/cluster-uid": "" }],
  ["has a node on a disk that is not mounted", { [pointerFile]: "/mnt/w" }],
  ["runs another executable", {}, "/home/me/wherry"],
])(
  "a node started from a shell does not change the settings of a systemd service that %s",
  async (_, files, executable = "/usr/local/bin/wherry") => {
    const disk = await diskWith({ [unitPath]: unitFileText(), ...files });
    await start(disk, ["--data-dir", "/tmp/other", ...joinFlags], { executable });
    expect([await readText(disk, environmentFile), await readText(disk, pointerFile)]).toEqual([
      undefined,
      files[pointerFile],
    ]);
  },
);

test("--recover from a shell uses the service's data directory, but not its join settings", async () => {
  const disk = await diskWith({
    [unitPath]: unitFileText(`up --data-dir /srv/w ${joinFlags.join(" ")}`),
    "/srv/w/cluster-uid": "",
  });
  const { config } = await start(disk, ["--recover", "majority"]);
  expect(config).toMatchObject({ dataDir: "/srv/w", server: undefined, token: undefined });
});

test.each<[Record<string, string>, string[], string]>([
  [{ [pointerFile]: "/var/lib/wherry" }, [], "mount it"],
  [{ [pointerFile]: "/srv/w" }, [], "Set WHERRY_DATA_DIR=/srv/w"],
  [{ "/var/lib/wherry/cluster-uid": "" }, ["--data-dir", "/srv/typo"], "node is in /var/lib/wherry"],
  [{ "/etc/wherry/witness": "/srv/witness" }, [], "is a witness"],
  [{ "/var/lib/wherry-witness/witness/members": "" }, [], "is a witness"],
])("the service creates no cluster on a host with %j", async (files, argv, advice) => {
  const disk = await diskWith({ [unitPath]: unitFileText(), ...serviceCgroupFiles, ...files });
  expect((await start(disk, argv)).startProblem).toContain(advice);
  expect((await start(disk, [...argv, ...joinFlags])).startProblem).toBeUndefined();
});

test("the service creates a cluster on a new host, but not after a failed join", async () => {
  const files = { [unitPath]: unitFileText(), ...serviceCgroupFiles };
  expect((await start(await diskWith(files), [])).startProblem).toBeUndefined();
  const disk = await diskWith({ [unitPath]: unitFileText() });
  await start(disk, joinFlags, { fails: true });
  const diskAfterFailedJoin = await diskWith({ ...files, [pointerFile]: (await readText(disk, pointerFile)) ?? "" });
  expect((await start(diskAfterFailedJoin, [])).startProblem).toContain("has tried to join");
});

test("logs a setting that was set at the previous start but is missing now", async () => {
  const lines: string[] = [];
  const env = { disk: await diskWith({ "/data/cluster-uid": "" }), log: recordingLog(lines) };
  await recordStart({ dataDir: "/data", settings: { "disable-upgrade": "true", token: "secret" } }, env);
  expect(await readText(env.disk, "/data/installation.json")).not.toContain("secret");
  await recordStart({ dataDir: "/data", settings: {} }, env);
  expect(lines).toEqual([expect.stringContaining("--disable-upgrade was set at the previous start")]);
});

test("uninstall removes the node's role and token, and keeps the host's settings", async () => {
  const text = "HTTPS_PROXY=x\nWHERRY_AGENT=true\nWHERRY_TOKEN=secret\nWHERRY_DATA_DIR=/srv/w\n";
  const disk = await diskWith({
    [unitPath]: unitFileText("up --node-name a"),
    [environmentFile]: text,
    [pointerFile]: "/srv/w",
  });
  expect(await servicesOf(disk, "/srv/other")).toEqual([]);
  expect(await servicesOf(disk, "/srv/w/")).toEqual([nodeService]);
  expect((await clearServiceSettings(disk, nodeService, /* keepsExecutable */ true)).at(-1)).toContain(
    "still sets node-name.",
  );
  expect(await readText(disk, environmentFile)).toBe("HTTPS_PROXY=x\n#WHERRY_AGENT=true\nWHERRY_DATA_DIR=/srv/w\n");
  expect(await disk.exists(pointerFile)).toBe(false);
});
