/** Runs in a mount namespace of its own, and fails if a share that never responds holds up anything else. */
import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { mkdirSync, openSync, readFileSync, symlinkSync } from "node:fs";
import { join } from "node:path";
import { readText as readPoolFile } from "../../../../../data/volumes/pool/real/files.ts";
import { DiskError } from "../../../../disk.ts";
import { realDisk } from "../../disk.ts";
import { realDiskStats } from "../../disk_stats.ts";
import { realPodFiles } from "../../pod_files.ts";
import { isolateOutsidePaths } from "../isolate.ts";

const [root = ""] = process.argv.slice(2);
const mount = (type: string, options: string, path: string, input: number | "ignore" = "ignore") =>
  execFileSync("mount", ["-n", "-i", "-c", "-t", type, "-o", options, "none", path], { stdio: [input, 1, 2] });
mount("tmpfs", "size=16m", root);
for (const name of ["data", "hung", "disk", "lower", "upper", "work"]) mkdirSync(`${root}/${name}`);
mount("overlay", `lowerdir=${root}/lower,upperdir=${root}/upper,workdir=${root}/work`, `${root}/disk`);
mount("fuse", "fd=0,rootmode=40000,user_id=0,group_id=0", `${root}/hung`, openSync("/dev/fuse", "r+"));
symlinkSync("../hung", `${root}/data/link`);
const args = [join(import.meta.dirname, "../../../../../main.ts"), "file-helper"];
isolateOutsidePaths(`${root}/data`, { executable: process.execPath, args, lookupTimeoutMs: 3000 });

const waiting = Promise.all(
  Array.from({ length: 50 }, (_, index) => [
    assert.rejects(realDisk.list(`${root}/hung/${index}`), { code: "ETIMEDOUT" }),
    assert.rejects(realPodFiles.kindOf(`${root}/data/link/${index}`), /hung has not responded/),
    assert.rejects(readPoolFile(`${root}/hung/${index}`), { code: "ETIMEDOUT" }),
    realDiskStats.fileSystem(`${root}/hung/${index}`),
  ]).flat(),
);
const bytes = new Uint8Array(300_000).fill(7);
for (const directory of [`${root}/data`, `${root}/disk`]) {
  await realDisk.writeFileAtomic(`${directory}/file`, bytes);
  const file = await realDisk.open(`${directory}/file`);
  await file.write(1, Buffer.from([0, 1, 2]).subarray(1));
  assert.deepEqual([...(await file.read(0, 4)), await file.size()], [7, 1, 2, 7, bytes.length]);
  await file.close();
  await assert.rejects(realDisk.list(`${directory}/none`), (one) => one instanceof DiskError && one.code === "ENOENT");
}
await waiting;
await assert.rejects(realDisk.makeDirectory(`${root}/hung/new`), { code: "ETIMEDOUT" });
assert(await realPodFiles.isMounted(`${root}/hung`));
// The helper of the working disk exits.
const children = () => readFileSync(`/proc/self/task/${process.pid}/children`, "utf8").trim().split(" ");
while (children().length > 1) await Bun.sleep(50);
console.log("passed");
process.kill(process.pid, "SIGKILL");
