/** Real files, tar and child processes. Shell scripts stand in for the executables. */
import { afterEach, beforeEach, expect, test } from "bun:test";
import { execFileSync } from "node:child_process";
import { createHash } from "node:crypto";
import { existsSync, mkdirSync, mkdtempSync, readFileSync, realpathSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { realClock } from "../../env/real/clock.ts";
import { realDisk } from "../../env/real/fs/disk.ts";
import { requireVersion } from "../data_version.ts";
import { type InstallationOptions, NodeInstallation, whyIrreplaceable } from "./installation.ts";

let directory: string;
let executable: string;
let executed: string[];
let said: string[];
const dataDir = () => join(directory, "data");
const attemptFile = () => join(dataDir(), "upgrade", "attempt.json");

const script = (version: string, body = "") =>
  `#!/bin/sh\n[ "$1" != version ] || exec echo '{"clientVersion":{"version":"${version}"}}'\n${body}\n`;
const confirms = () => `sed -i s/trying/confirmed/ ${attemptFile()}`;
const oldScript = () => script("0.2.0", confirms());

beforeEach(() => {
  directory = realpathSync(mkdtempSync(join(tmpdir(), "wherry-installation-")));
  executable = join(directory, "wherry");
  [executed, said] = [[], []];
  mkdirSync(dataDir());
  writeFileSync(executable, oldScript(), { mode: 0o755 });
});
afterEach(() => rmSync(directory, { recursive: true, force: true }));

/** A process that has started. */
async function boot(version: string, options: Partial<InstallationOptions> = {}) {
  const node = new NodeInstallation({
    dataDir: dataDir(),
    version,
    executable,
    args: ["up"],
    clock: realClock,
    blocker: async () => undefined,
    say: (line) => said.push(line),
    lock: async () => async () => {},
    execute: (path) => executed.push(path),
    ...options,
  });
  return { node, exitCode: await node.beforeStart(), attempt: (await node.handle({ type: "status" })).attempt };
}

function archiveOf(content: string, name = "wherry"): Buffer {
  const tree = mkdtempSync(join(directory, "wherry-"));
  writeFileSync(join(tree, name), content);
  return execFileSync("tar", ["-C", directory, "-cJf", "-", tree.slice(directory.length + 1)]);
}

async function stage(node: NodeInstallation, bytes: Buffer, sent = bytes) {
  const archive = { sha256: createHash("sha256").update(bytes).digest("hex"), size: bytes.length };
  await node.handle({ type: "write", ...archive, offset: 0, data: sent.toString("base64") });
  return node.handle({ type: "stage", archive });
}

async function requestTrial(body: string, timeoutMs = 60_000): Promise<void> {
  const { node } = await boot("0.2.0");
  await stage(node, archiveOf(script("0.3.0", body)));
  await node.handle({ type: "try", id: "1", version: "0.3.0", timeoutMs });
}

/** The state that a power cut leaves in this phase. */
const cutPowerIn = (phase: string) =>
  writeFileSync(attemptFile(), readFileSync(attemptFile(), "utf8").replace("requested", phase));

test("a confirmed executable is installed, and the previous one can be restored once", async () => {
  await requestTrial(confirms());
  await boot("0.2.0");
  expect([executed, readFileSync(executable, "utf8")]).toEqual([[executable], script("0.3.0", confirms())]);
  const { node, attempt } = await boot("0.3.0");
  expect(attempt?.phase).toBe("installed");

  expect((await node.handle({ type: "stage" })).staged).toBe("0.2.0");
  await node.handle({ type: "try", id: "2", version: "0.2.0", timeoutMs: 60_000 });
  await boot("0.3.0");
  expect(readFileSync(executable, "utf8")).toBe(oldScript());
  expect((await (await boot("0.2.0")).node.handle({ type: "status" })).previous).toBeUndefined();
});

test.each([
  ["crashes", "exit 3", 60_000, "exited with code 3"],
  ["hangs", "exec sleep 60", 200, "was not healthy within 0.2 s"],
])("the old version starts if the new one %s", async (_, body, timeoutMs, error) => {
  await requestTrial(body, timeoutMs);
  const { exitCode, attempt } = await boot("0.2.0");
  expect(attempt).toMatchObject({ phase: "failed", error: expect.stringContaining(error) });
  expect([exitCode, executed, readFileSync(executable, "utf8")]).toEqual([undefined, [], oldScript()]);
});

test("after a power cut during the trial, the new executable is not run again", async () => {
  await requestTrial(`touch ${directory}/ran`);
  cutPowerIn("trying");
  expect((await boot("0.2.0")).attempt?.error).toContain("restarted while it was trying 0.3.0");
  expect([existsSync(`${directory}/ran`), readFileSync(executable, "utf8")]).toEqual([false, oldScript()]);
});

test("after a power cut that follows the confirmation, the installation is finished", async () => {
  await requestTrial("exit 1");
  cutPowerIn("confirmed");
  await boot("0.2.0");
  expect([executed, readFileSync(executable, "utf8")]).toEqual([[executable], script("0.3.0", "exit 1")]);
});

test("damaged, foreign and outdated archives are rejected, and leave no files", async () => {
  const { node } = await boot("0.2.0");
  const good = archiveOf(script("0.3.0"));
  await expect(stage(node, good, good.subarray(0, 50))).rejects.toThrow("the archive is damaged");
  await expect(stage(node, good.subarray(0, 50))).rejects.toThrow("cannot unpack");
  await expect(stage(node, archiveOf("text", "README"))).rejects.toThrow("cannot unpack");
  await expect(stage(node, archiveOf("#!/bin/sh\necho hello"))).rejects.toThrow("is not Wherry");
  await expect(stage(node, archiveOf(script("0.1.0")))).rejects.toThrow("does not support wherry upgrade");
  expect(await realDisk.list(join(dataDir(), "upgrade"))).toEqual([]);
});

test("a node that forbids upgrades accepts no archive", async () => {
  const { node } = await boot("0.2.0", { blocker: async () => "turned off" });
  await expect(stage(node, archiveOf(script("0.3.0")))).rejects.toThrow("turned off");
});

test("an executable that is too old for the data directory does not start", async () => {
  await requireVersion(realDisk, dataDir(), { release: "0.3.0", format: "new-things" });
  await requireVersion(realDisk, dataDir(), { release: "0.2.0", format: "older-things" });
  expect((await boot("0.2.0")).exitCode).toBe(2);
  expect(said.join()).toContain("the data uses new-things, which requires 0.3.0 or later");
  expect((await boot("0.3.0")).exitCode).toBeUndefined();
});

test("an executable of the Debian package, or one that was already replaced, is left alone", async () => {
  const packageFiles = join(directory, "wherry.list");
  expect(await whyIrreplaceable(executable, { packageFiles, running: executable })).toBeUndefined();
  expect(await whyIrreplaceable(executable, { packageFiles, running: directory })).toContain("was replaced");
  writeFileSync(packageFiles, `/usr\n${executable}\n`);
  expect(await whyIrreplaceable(executable, { packageFiles, running: executable })).toContain("Debian package");
});

test.skipIf(process.getuid?.() !== 0)("a full disk rejects an archive, and a trial (needs root)", async () => {
  execFileSync("mount", ["-t", "tmpfs", "-o", "size=600m", "tmpfs", dataDir()]);
  try {
    await requestTrial(confirms());
    execFileSync("mount", ["-o", "remount,size=64k", dataDir()]);
    expect(() => writeFileSync(join(dataDir(), "filler"), Buffer.alloc(65_536))).toThrow("ENOSPC");
    const { node, exitCode, attempt } = await boot("0.2.0");
    expect([exitCode, attempt?.error]).toEqual([undefined, expect.stringContaining("ENOSPC")]);
    expect(readFileSync(executable, "utf8")).toBe(oldScript());
    await expect(stage(node, archiveOf(script("0.3.0")))).rejects.toThrow("but an upgrade needs");
  } finally {
    execFileSync("umount", [dataDir()]);
  }
});
