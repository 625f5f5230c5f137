import { expect, test } from "bun:test";
import { spawn } from "node:child_process";
import { mkdirSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { setOomScores } from "./pod_cgroups.ts";

test("the processes in and below a cgroup get the highest OOM score, and lose it again", async () => {
  const directory = mkdtempSync(`${tmpdir()}/wherry-oom-`);
  const [first, second] = [spawn("cat"), spawn("cat")];
  const scores = () => [first, second].map(({ pid }) => Number(readFileSync(`/proc/${pid}/oom_score_adj`, "utf8")));
  try {
    mkdirSync(`${directory}/below`);
    // No process can have the first ID, as if it had exited.
    writeFileSync(`${directory}/cgroup.procs`, `99999999\n${first.pid}\n`);
    writeFileSync(`${directory}/below/cgroup.procs`, `${second.pid}\n`);
    await setOomScores(directory, true, 998);
    expect(scores()).toEqual([1000, 1000]);
    writeFileSync(`/proc/${second.pid}/oom_score_adj`, "999");
    await setOomScores(directory, false, 998);
    expect(scores()).toEqual([998, 999]);
  } finally {
    for (const child of [first, second]) child.kill();
    rmSync(directory, { recursive: true });
  }
});
