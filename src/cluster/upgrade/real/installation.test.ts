/**
 * Tests `NodeInstallation` with real files, tar and child processes. Shell scripts stand in for the Wherry executables.
 * A new version first runs on trial, and is installed when the leader confirms it. It is then on probation: if it keeps
 * crashing, the node rolls back.
 */
import { afterEach, beforeEach, describe, expect, test } from "bun:test";
import { execFileSync } from "node:child_process";
import { createHash } from "node:crypto";
import {
  chmodSync,
  chownSync,
  existsSync,
  linkSync,
  mkdirSync,
  mkdtempSync,
  readFileSync,
  realpathSync,
  renameSync,
  rmSync,
  statSync,
  writeFileSync,
} from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { architectureNames, processArchitecture } from "../../../env/architecture.ts";
import type { Clock } from "../../../env/clock.ts";
import { realClock } from "../../../env/real/clock.ts";
import { realDisk } from "../../../env/real/fs/disk.ts";
import { loadLibc } from "../../../env/real/net/libc.ts";
import { agentStateFile } from "../../../wherry_api/cluster/agent_state.ts";
import { readInstallationRecord, updateInstallationRecord } from "../../installation/record.ts";
import { recordMinimumVersion } from "../data_version.ts";
import { whyNotReplaceable } from "./executable.ts";
import { type InstallationOptions, NodeInstallation } from "./installation.ts";
import { probationMs } from "./probation.ts";
import { rollBackLocally } from "./rollback.ts";

let directory: string;
let executable: string;
let executedPaths: string[];
let printedLines: string[];
const dataDir = () => join(directory, "data");
const attemptFile = () => join(dataDir(), "upgrade", "attempt.json");

const fakeWherryScript = (version: string, body = "") =>
  `#!/bin/sh\n[ "$1" != version ] || exec echo '{"clientVersion":{"version":"${version}"}}'\n${body}\n`;
/** Returns a shell command that marks the upgrade attempt as confirmed. */
const confirmCommand = () => `sed -i s/trying/confirmed/ ${attemptFile()}`;
const oldScript = () => fakeWherryScript("0.2.0", confirmCommand());

beforeEach(() => {
  directory = realpathSync(mkdtempSync(join(tmpdir(), "wherry-installation-")));
  executable = join(directory, "wherry");
  [executedPaths, printedLines] = [[], []];
  mkdirSync(dataDir());
  writeFileSync(executable, oldScript(), { mode: 0o755 });
});
afterEach(() => rmSync(directory, { recursive: true, force: true }));

/** Simulates the start of a Wherry process with the given version. */
async function startNode(version: string, options: Partial<InstallationOptions> = {}) {
  const node = new NodeInstallation({
    dataDir: dataDir(),
    version,
    executable,
    args: ["up"],
    runningPath: executable,
    bootId: async () => "first boot",
    uptimeMs: () => 0,
    clock: realClock,
    findBlocker: async () => undefined,
    print: (line) => printedLines.push(line),
    lock: async () => async () => {},
    replaceProcess: (path) => executedPaths.push(path),
    ...options,
  });
  return { node, exitCode: await node.beforeStart(), attempt: (await node.handle({ type: "status" })).attempt };
}

function archiveOf(content: string | Buffer, name = "wherry"): Buffer {
  const tree = mkdtempSync(join(directory, "wherry-"));
  writeFileSync(join(tree, name), content);
  return execFileSync("tar", ["-C", directory, "-cJf", "-", tree.slice(directory.length + 1)]);
}

async function uploadAndStage(node: NodeInstallation, bytes: Buffer, uploadedBytes = bytes) {
  const archive = { sha256: createHash("sha256").update(bytes).digest("hex"), size: bytes.length };
  await node.handle({ type: "write", ...archive, offset: 0, data: uploadedBytes.toString("base64") });
  return node.handle({ type: "stage", archive });
}

async function requestTrial(body: string, timeoutMs = 60_000): Promise<void> {
  const { node } = await startNode("0.2.0");
  await uploadAndStage(node, archiveOf(fakeWherryScript("0.3.0", body)));
  await node.handle({ type: "try", id: "1", version: "0.3.0", timeoutMs });
}

/** Rewrites the attempt file to simulate a power failure during the given phase. */
const cutPowerIn = (phase: string) =>
  writeFileSync(attemptFile(), readFileSync(attemptFile(), "utf8").replace("requested", phase));

test("installs a confirmed version and can roll it back, after which no previous version remains", async () => {
  await requestTrial(confirmCommand());
  await startNode("0.2.0");
  expect([executedPaths, readFileSync(executable, "utf8")]).toEqual([
    [executable],
    fakeWherryScript("0.3.0", confirmCommand()),
  ]);
  const { node, attempt } = await startNode("0.3.0");
  expect(attempt?.phase).toBe("installed");

  expect((await node.handle({ type: "stage" })).staged).toBe("0.2.0");
  await node.handle({ type: "try", id: "2", version: "0.2.0", timeoutMs: 60_000 });
  await startNode("0.3.0");
  expect(readFileSync(executable, "utf8")).toBe(oldScript());
  expect((await (await startNode("0.2.0")).node.handle({ type: "status" })).previous).toBeUndefined();
});

test.each([
  ["crashes", "exit 3", 60_000, "exited with code 3"],
  ["hangs", "exec sleep 60", 200, "was not healthy within 0.2 s"],
])("the old version starts if the new one %s", async (_, body, timeoutMs, error) => {
  await requestTrial(body, timeoutMs);
  const { exitCode, attempt } = await startNode("0.2.0");
  expect(attempt).toMatchObject({ phase: "failed", error: expect.stringContaining(error) });
  expect([exitCode, executedPaths, readFileSync(executable, "utf8")]).toEqual([undefined, [], oldScript()]);
});

test("after a power cut during the trial, the new executable is not run again", async () => {
  await requestTrial(`touch ${directory}/ran`);
  cutPowerIn("trying");
  expect((await startNode("0.2.0")).attempt?.error).toContain("restarted while it was trying 0.3.0");
  expect([existsSync(`${directory}/ran`), readFileSync(executable, "utf8")]).toEqual([false, oldScript()]);
});

test("if the power fails after the confirmation, the next start finishes the installation", async () => {
  await requestTrial("exit 1");
  cutPowerIn("confirmed");
  await startNode("0.2.0");
  expect([executedPaths, readFileSync(executable, "utf8")]).toEqual([
    [executable],
    fakeWherryScript("0.3.0", "exit 1"),
  ]);
});

test("rejects damaged, non-Wherry and outdated archives without leaving files behind", async () => {
  const { node } = await startNode("0.2.0");
  const validArchive = archiveOf(fakeWherryScript("0.3.0"));
  await expect(uploadAndStage(node, validArchive, validArchive.subarray(0, 50))).rejects.toThrow(
    "the archive is damaged",
  );
  await expect(uploadAndStage(node, validArchive.subarray(0, 50))).rejects.toThrow("cannot unpack");
  await expect(uploadAndStage(node, archiveOf("text", "README"))).rejects.toThrow("cannot unpack");
  await expect(uploadAndStage(node, archiveOf("#!/bin/sh\necho hello"))).rejects.toThrow("is not Wherry");
  const client = `#!/bin/sh\necho '{"clientVersion":{"version":"0.6.0","clientOnly":true}}'`;
  await expect(uploadAndStage(node, archiveOf(client))).rejects.toThrow("is the client");
  await expect(uploadAndStage(node, archiveOf(fakeWherryScript("0.1.0")))).rejects.toThrow(
    "does not support wherry upgrade",
  );
  expect(await realDisk.list(join(dataDir(), "upgrade"))).toEqual([]);
});

test("a node rejects an archive if upgrades are disabled", async () => {
  const { node } = await startNode("0.2.0", { findBlocker: async () => "turned off" });
  await expect(uploadAndStage(node, archiveOf(fakeWherryScript("0.3.0")))).rejects.toThrow("turned off");
});

test("staging reports the version of the relay's link that the executable declares", async () => {
  const { node } = await startNode("0.2.0");
  const script = fakeWherryScript("0.3.0", "# wherry-relay-protocol=2;");
  expect((await uploadAndStage(node, archiveOf(script))).stagedRelayProtocol).toBe(2);
});

test("an older executable starts again after the relay is removed", async () => {
  const relay = { release: "0.7.0", format: "relay" };
  await recordMinimumVersion(realDisk, dataDir(), relay);
  expect((await startNode("0.6.0")).exitCode).toBe(2);
  await recordMinimumVersion(realDisk, dataDir(), { release: "0.3.0", format: "forks" });
  expect([(await startNode("0.6.0")).exitCode, (await startNode("0.2.0")).exitCode]).toEqual([undefined, 2]);
});

test("an executable that is too old for the data directory does not start", async () => {
  await recordMinimumVersion(realDisk, dataDir(), { release: "0.3.0", format: "new-things" });
  await recordMinimumVersion(realDisk, dataDir(), { release: "0.2.0", format: "older-things" });
  expect((await startNode("0.2.0")).exitCode).toBe(2);
  expect(printedLines.join()).toContain("the data uses new-things, which requires 0.3.0 or later");
  expect((await startNode("0.3.0")).exitCode).toBeUndefined();
});

test("an executable installed by the Debian package cannot be replaced", async () => {
  const packageFiles = join(directory, "wherry.list");
  expect(await whyNotReplaceable(executable, packageFiles)).toBeUndefined();
  writeFileSync(packageFiles, `/usr\n${executable}\n`);
  expect(await whyNotReplaceable(executable, packageFiles)).toContain("Debian package");
});

test.skipIf(process.getuid?.() !== 0)("uploads and trial runs fail on a full disk (needs root)", async () => {
  execFileSync("mount", ["-t", "tmpfs", "-o", "size=600m", "tmpfs", dataDir()]);
  try {
    await requestTrial(confirmCommand());
    execFileSync("mount", ["-o", "remount,size=64k", dataDir()]);
    expect(() => writeFileSync(join(dataDir(), "filler"), Buffer.alloc(65_536))).toThrow("ENOSPC");
    const { node, exitCode, attempt } = await startNode("0.2.0");
    expect([exitCode, attempt?.error]).toEqual([undefined, expect.stringContaining("ENOSPC")]);
    expect(readFileSync(executable, "utf8")).toBe(oldScript());
    await expect(uploadAndStage(node, archiveOf(fakeWherryScript("0.3.0")))).rejects.toThrow("but an upgrade needs");
  } finally {
    execFileSync("umount", [dataDir()]);
  }
});

const installedScript = () => readFileSync(executable, "utf8");
const statusOf = (node: NodeInstallation) => node.handle({ type: "status" });
const noLock = async () => async () => {};

/** Replaces the executable as install.sh does. */
function installManually(content: string): void {
  writeFileSync(`${executable}.new`, content, { mode: 0o755 });
  renameSync(`${executable}.new`, executable);
}

/** Installs 0.3.0, but does not start it. `oldBody` is the shell code that 0.2.0 runs if it is started again. */
async function upgrade(oldBody = "echo ready now; exec sleep 60"): Promise<void> {
  writeFileSync(executable, fakeWherryScript("0.2.0", oldBody));
  await requestTrial(confirmCommand());
  await startNode("0.2.0");
  await updateInstallationRecord(realDisk, dataDir(), (record) => ({ ...record, executable, version: "0.3.0" }));
  executedPaths = [];
}

describe("a version on probation", () => {
  /** A clock that shortens the trial run of the previous version, and never fires the timer that ends the probation. */
  const clock: Clock = {
    ...realClock,
    schedule: (ms, action) =>
      ms === probationMs ? { cancel() {} } : realClock.schedule(ms < 10_000 ? 200 : ms, action),
  };
  /**
   * Starts the new version `times` times, or until the node switches to another executable. Each run counts as a crash,
   * unless `endRun` shuts it down cleanly.
   */
  async function runNewVersion(
    times: number,
    options: Partial<InstallationOptions> = {},
    endRun = (_: NodeInstallation) => {},
  ) {
    for (let count = 0; count < times && executedPaths.length === 0; count++) {
      const { node, exitCode } = await startNode("0.3.0", { clock, ...options });
      if (exitCode === undefined) await node.markReady();
      endRun(node);
    }
  }
  const expectNoRollback = () =>
    expect([executedPaths, installedScript()]).toEqual([[], fakeWherryScript("0.3.0", confirmCommand())]);

  test("is rolled back after three crashes, and the reason is reported", async () => {
    await upgrade();
    await runNewVersion(3, {}, (node) => node.beforeExit(1));
    expectNoRollback();
    await runNewVersion(1);
    expect([executedPaths, installedScript()]).toEqual([[executable], expect.stringContaining("0.2.0")]);
    const { node, attempt } = await startNode("0.2.0");
    expect(attempt).toMatchObject({ id: "1", phase: "failed", error: expect.stringContaining("crashed 3 times") });
    expect((await statusOf(node)).previous).toBeUndefined();
  });

  let bootCount = 0;
  const failingLock = async (path: string) =>
    path === dataDir() ? Promise.reject(new Error("in use")) : async () => {};
  test.each<[string, Partial<InstallationOptions>, (node: NodeInstallation) => void]>([
    ["power cuts", { bootId: async () => `boot ${bootCount++}` }, () => {}],
    ["shutdowns that begin with SIGTERM, even if they never finish", {}, (node) => node.cancelRestart()],
    ["exits caused by invalid settings", {}, (node) => node.beforeExit(2)],
    ["attempts to start a second process in the same data directory", { lock: failingLock }, () => {}],
    ["repeated crashes, if upgrades are turned off", { findBlocker: async () => "turned off" }, () => {}],
  ])("is not rolled back after %s", async (_, options, stop) => {
    await upgrade();
    await runNewVersion(8, options, stop);
    expectNoRollback();
  });

  test("is not rolled back once the probation period has ended", async () => {
    await upgrade();
    const scheduledActions: (() => void)[] = [];
    const schedule: Clock["schedule"] = (_, action) => ({ cancel: () => {}, count: scheduledActions.push(action) });
    await runNewVersion(1, { clock: { ...realClock, schedule } });
    for (const action of scheduledActions) action();
    while (existsSync(join(dataDir(), "upgrade", "probation.json"))) await Bun.sleep(5);
    await runNewVersion(8);
    expectNoRollback();
  });

  test.each(["exit 1", "echo ready now; exit 1"])(
    "is not rolled back if the previous version also fails: %s",
    async (body) => {
      await upgrade(body);
      await runNewVersion(4);
      expectNoRollback();
      expect(printedLines.join()).toContain("0.2.0 exited with code 1 too");
    },
  );

  test.each([
    ["is kept if it fails to start three times, but starts on the final retry", true],
    ["is rolled back if the previous version starts, but the final retry of the new version fails", false],
  ])("%s", async (_, recovers) => {
    await upgrade();
    for (let count = 0; count < 3; count++) await startNode("0.3.0", { clock });
    const { node } = await startNode("0.3.0", { clock });
    expectNoRollback();
    if (recovers) await node.markReady();
    await startNode("0.3.0", { clock });
    expect(installedScript()).toContain(recovers ? "0.3.0" : "0.2.0");
  });

  test("is not rolled back if a user installs a fix while the previous version is on trial", async () => {
    writeFileSync(join(directory, "fix"), fakeWherryScript("0.3.1"), { mode: 0o755 });
    await upgrade(`mv ${directory}/fix ${executable}; echo ready now; exec sleep 60`);
    await runNewVersion(4);
    expect([executedPaths, installedScript()]).toEqual([[executable], fakeWherryScript("0.3.1")]);
  });

  test("is not rolled back if the stored data requires the new version", async () => {
    await upgrade(`touch ${directory}/ran`);
    await recordMinimumVersion(realDisk, dataDir(), { release: "0.3.0", format: "new-things" });
    await runNewVersion(4);
    expectNoRollback();
    expect([existsSync(`${directory}/ran`), printedLines.join()]).toEqual([
      false,
      expect.stringContaining("new-things"),
    ]);
    await expect(rollBackLocally(dataDir(), noLock)).rejects.toThrow("0.2.0 is too old");
  });
});

test("a local rollback works even if the installed executable is broken, and cannot be repeated", async () => {
  await upgrade();
  await startNode("0.3.0");
  writeFileSync(executable, "#!/bin/sh\nexit 1\n");
  expect(await rollBackLocally(dataDir(), noLock)).toEqual({ executable, from: "0.3.0", to: "0.2.0" });
  expect(installedScript()).toContain("0.2.0");
  await expect(rollBackLocally(dataDir(), noLock)).rejects.toThrow("there is nothing to roll back");
});

/**
 * Creates the files that an older Wherry release leaves behind when it upgrades to 0.3.0. Such a release does not write
 * the installation record (installation.json).
 */
function simulateLegacyUpgrade(from: string): void {
  const upgradeDirectory = join(dataDir(), "upgrade");
  for (const name of ["previous", "next"]) mkdirSync(join(upgradeDirectory, name), { recursive: true });
  renameSync(executable, join(upgradeDirectory, "previous/wherry"));
  writeFileSync(join(upgradeDirectory, "previous/wherry.json"), JSON.stringify({ version: from }));
  writeFileSync(join(upgradeDirectory, "next/wherry"), fakeWherryScript("0.3.0"), { mode: 0o755 });
  linkSync(join(upgradeDirectory, "next/wherry"), executable);
  writeFileSync(attemptFile(), JSON.stringify({ id: "1", phase: "confirmed", version: "0.3.0", timeoutMs: 1 }));
}

test("an agent rejects a local rollback if the older release might not support the cluster's storage format", async () => {
  simulateLegacyUpgrade("0.1.5");
  await updateInstallationRecord(realDisk, dataDir(), (record) => ({ ...record, executable }));
  await realDisk.makeDirectory(join(dataDir(), agentStateFile, ".."));
  writeFileSync(join(dataDir(), agentStateFile), "{}");
  await expect(rollBackLocally(dataDir(), noLock)).rejects.toThrow("an agent cannot tell whether the cluster uses it");
});

test("an upgrade that an older release performed can be rolled back, until another version is installed manually", async () => {
  chmodSync(executable, 0o750);
  simulateLegacyUpgrade("0.2.0");
  expect((await statusOf((await startNode("0.3.0")).node)).previous).toBe("0.2.0");
  expect(statSync(executable).mode & 0o777).toBe(0o750);
  expect((await readInstallationRecord(realDisk, dataDir()))?.earlierVersions).toEqual([
    { version: "0.2.0", replacedBy: "0.3.0", executable: join(dataDir(), "upgrade/previous/wherry") },
  ]);
  installManually(fakeWherryScript("0.4.0"));
  expect((await statusOf((await startNode("0.4.0")).node)).previous).toBeUndefined();
});

test("a node on trial ignores an early confirmation from a leader that runs an older release", async () => {
  await requestTrial("");
  cutPowerIn("trying");
  const clock = { ...realClock, schedule: () => ({ cancel() {} }) };
  const { node } = await startNode("0.3.0", { clock, executable: join(dataDir(), "upgrade/next/wherry") });
  await node.markReady();
  // A current leader confirms only after the node has stayed ready for a while, and marks its request with `isSoaked`.
  // An older leader confirms at once, without that field.
  expect((await node.handle({ type: "confirm", id: "1" })).attempt?.phase).toBe("trying");
  const backup = { node: "s1", path: "/backup", passphraseFile: "/passphrase" };
  await node.handle({ type: "confirm", id: "1", isSoaked: true, backup });
  await startNode("0.2.0");
  await startNode("0.3.0");
  expect((await readInstallationRecord(realDisk, dataDir()))?.earlierVersions).toMatchObject([
    { version: "0.2.0", backup },
  ]);
});

test.each([
  ["is still running", false],
  ["has restarted", true],
])(
  "if another node replaces a shared executable, a node that %s can still upgrade and roll back",
  async (_, hasRestarted) => {
    const runningPath = join(directory, "running");
    linkSync(executable, runningPath);
    let { node } = await startNode("0.2.0", { runningPath });
    await uploadAndStage(node, archiveOf(fakeWherryScript("0.3.0")));
    installManually(oldScript());
    expect((await statusOf(node)).blocker).toBeUndefined();
    installManually(fakeWherryScript("0.4.0"));
    const request = { type: "try", id: "1", version: "0.3.0", timeoutMs: 60_000 } as const;
    await expect(node.handle(request)).rejects.toThrow("was replaced after Wherry started");
    installManually(fakeWherryScript("0.3.0"));
    if (hasRestarted) ({ node } = await startNode("0.3.0"));
    await node.handle(request);
    const upgraded = await startNode("0.3.0");
    expect(upgraded.attempt).toMatchObject({ phase: "installed", isUntried: true });
    expect((await upgraded.node.handle({ type: "stage" })).staged).toBe("0.2.0");
  },
);

test("an archive or executable for another architecture is recognized and rejected", async () => {
  const otherArchitecture = processArchitecture() === "amd64" ? "arm64" : "amd64";
  const elf = Buffer.alloc(1 << 20);
  elf.set([0x7f, 0x45, 0x4c, 0x46, 2, 1]);
  elf.writeUInt16LE(architectureNames[otherArchitecture].elfMachine, 18);
  const { node } = await startNode("0.2.0");
  const uploads = [elf, archiveOf(elf)].map((bytes) => ({
    bytes,
    sha256: createHash("sha256").update(bytes).digest("hex"),
  }));
  const checksums = uploads.map(({ sha256 }) => sha256);
  for (const { bytes, sha256 } of uploads)
    await node.handle({
      type: "write",
      sha256,
      size: bytes.length,
      offset: 0,
      keep: checksums,
      data: bytes.toString("base64"),
    });
  for (const sha256 of checksums) expect((await node.handle({ type: "inspect", sha256 })).data).toBe(otherArchitecture);
  for (const { bytes } of uploads)
    await expect(uploadAndStage(node, bytes)).rejects.toThrow(`the archive is for ${otherArchitecture}`);
  expect(installedScript()).toBe(oldScript());
});

test.skipIf(process.getuid?.() !== 0)(
  "an upgrade and a rollback keep the owner, mode and SELinux label (needs root)",
  async () => {
    const libc = await loadLibc();
    const path = Buffer.from(`${executable}\0`);
    const name = Buffer.from("security.selinux\0");
    const label = Buffer.from("system_u:object_r:bin_t:s0\0");
    chownSync(executable, 12, 34);
    chmodSync(executable, 0o750);
    expect(libc.setxattr(path, name, label, label.length, 0)).toBe(0);
    const expectAttributes = (version: string) => {
      const value = Buffer.alloc(label.length);
      const { uid, gid, mode } = statSync(executable);
      libc.getxattr(path, name, value, value.length);
      expect([installedScript(), value, uid, gid, mode & 0o777]).toEqual([
        expect.stringContaining(version),
        label,
        12,
        34,
        0o750,
      ]);
    };
    await upgrade();
    expectAttributes("0.3.0");
    await rollBackLocally(dataDir(), noLock);
    expectAttributes("0.2.0");
  },
);
