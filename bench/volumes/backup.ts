/** Compares `wherry backup now` of a replicated volume with plain restic on the same files and image. */
import { randomBytes } from "node:crypto";
import { mkdirSync, rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { generateIdentity, identityToRecipient } from "age-encryption";
import { must } from "../../test/e2e/support/command.ts";
import { poolOf, slowMs, volumeOf, wherry } from "../../test/e2e/support/volume_cluster.ts";
import { median } from "../stats.ts";
import { clear, medianRatio, type Setup, startIdlePod, untilCopied } from "./setup.ts";

async function secondsOf(work: () => Promise<unknown>): Promise<number> {
  const startedMs = performance.now();
  await work();
  return (performance.now() - startedMs) / 1000;
}

function fill(directory: string, files: number, totalBytes: number): void {
  rmSync(directory, { recursive: true, force: true });
  for (let file = 0; file < files; file++) {
    const parent = join(directory, String(Math.floor(file / 100)));
    if (file % 100 === 0) mkdirSync(parent, { recursive: true });
    writeFileSync(join(parent, String(file)), randomBytes(Math.ceil(totalBytes / files)));
  }
}

export async function benchBackup(setup: Setup): Promise<void> {
  const { one, runs, megabytes } = setup;
  const recipient = await identityToRecipient(await generateIdentity());
  const scratch = join(one.directory, "backups");
  await startIdlePod(setup, "files", "replicated");
  const data = join(poolOf(one), "volumes", (await volumeOf(one, "files")).name, "data", "files");

  const plain = (run: string, isFirst: boolean) => {
    const env = { RESTIC_REPOSITORY: `${run}/plain`, RESTIC_PASSWORD: "bench", RESTIC_CACHE_DIR: `${run}/cache` };
    const script = `restic backup -q "$1"; docker -H "$2" save busybox:1.36 | restic backup -q --stdin`;
    const args = ["-ec", `${isFirst ? "restic init; " : ""}${script}`, "sh", data, `unix://${one.socket}`];
    return secondsOf(() => must("sh", args, { env, timeoutMs: slowMs }));
  };
  const ours = (run: string) =>
    secondsOf(() => wherry(one, `backup now --volumes --to ${run} --recipient ${recipient}`));

  for (const files of [setup.files, 10 * setup.files]) {
    fill(data, files, (megabytes / 4) * 1e6);
    await must("sync", ["--file-system", data], { timeoutMs: slowMs });
    await untilCopied(setup, "files");
    const first = { plain: [] as number[], ours: [] as number[] };
    const again = { plain: [] as number[], ours: [] as number[] };
    for (let round = 0; round < runs; round++) {
      const run = join(scratch, `${files}-${round}`);
      mkdirSync(run, { recursive: true });
      for (const times of [first, again]) {
        times.plain.push(await plain(run, times === first));
        times.ours.push(await ours(run));
      }
      rmSync(run, { recursive: true });
    }
    setup.report(
      `backup of ${megabytes / 4} MB in ${files} files`,
      Object.entries({ "first backup": first, "unchanged files": again }).flatMap(([name, times]) => [
        { name: `${name}: restic, median of ${runs}`, value: median(times.plain), unit: "s" },
        { name: `${name}: wherry backup now`, value: median(times.ours), unit: "s" },
        { name: "  ratio, round by round", value: medianRatio(times.ours, times.plain), unit: "", against: "aim 1.2" },
      ]),
    );
  }
  await clear(setup);
}
