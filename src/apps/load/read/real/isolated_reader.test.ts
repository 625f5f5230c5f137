import { expect, onTestFinished, test } from "bun:test";
import { existsSync } from "node:fs";
import { join } from "node:path";
import { realClock } from "../../../../env/real/clock.ts";
import type { Reader } from "../../../model/deploy_input.ts";
import { readInput } from "../read.ts";
import { isolatedReader } from "./isolated_reader.ts";

const readerOptions = {
  executable: process.execPath,
  args: [join(import.meta.dirname, "../../../../main.ts"), "read-deploy-input"],
  clock: realClock,
  timeoutMs: 100_000,
};

const inputWithFiles = (files: Readonly<Record<string, string>>) => ({
  files: new Map(Object.entries(files).map(([path, text]) => [path, { bytes: Buffer.from(text) }])),
  project: "shop",
});

test("parsing in a child process gives the same result as parsing in-process", async () => {
  const project = inputWithFiles({
    "é.conf": "a\nb\0",
    "compose.yaml": 'services: {web: {image: nginx, volumes: ["./é.conf:/a:ro"], environment: [A=$A]}}',
  });
  const result = await isolatedReader(readerOptions)(project);
  expect(result.problem).toBeUndefined();
  expect(result).toEqual(await readInput(project));
}, 120_000);

test("the child process is killed if variables expand beyond the memory limit", async () => {
  const doubled = Array.from({ length: 21 }, (_, at) => `V${at + 1}=$V${at}$V${at}`);
  // Each value has 8 MiB, which is within the limit for one.
  const copies = Array.from({ length: 40 }, (_, at) => `C${at}=${at}$V21`);
  const project = inputWithFiles({
    ".env": ["V0=xxxx", ...doubled, ...copies].join("\n"),
    "compose.yaml": "services: {web: {image: nginx, environment: [A=$C39]}}",
  });
  const { problem } = await isolatedReader({ ...readerOptions, maxMemoryBytes: 100 << 20 })(project);
  expect(problem).toStartWith("reading the files takes more than 100 MiB of memory");
}, 120_000);

test("the child process is killed at the time limit, and a failed read does not block the next one", async () => {
  const stuck = isolatedReader({ ...readerOptions, executable: "/bin/sleep", args: ["600"], timeoutMs: 100 });
  expect((await stuck(inputWithFiles({}))).problem).toStartWith("reading the files takes more than 0.1 s");
  const failing = isolatedReader({ ...readerOptions, executable: "/nonexistent" });
  const results = await Promise.allSettled([failing(inputWithFiles({})), failing(inputWithFiles({}))]);
  expect(results.map(({ status }) => status)).toEqual(["rejected", "rejected"]);
});

test("a reserved child reads one input after another, of any size", async () => {
  const stop = new AbortController();
  onTestFinished(() => stop.abort());
  const read = isolatedReader(readerOptions).reserve?.(stop.signal);
  const projects = [
    inputWithFiles({ "compose.yaml": "services: {a: {image: nginx, environment: [A=$A]}}", ".env": "A=first" }),
    inputWithFiles({ "a.conf": "line\n".repeat(100_000), "compose.yaml": "services: {b: {image: redis}}" }),
    inputWithFiles({}),
    inputWithFiles({ "compose.yaml": "services: {a: {image: nginx, environment: [A=$A]}}" }),
  ];
  for (const project of projects) expect(await read?.(project)).toEqual(await readInput(project));
}, 120_000);

/** Its children answer each input with their PID. */
const pidReader = () =>
  isolatedReader({ ...readerOptions, executable: "/bin/sh", args: ["-c", "while read -r _; do echo $$; done"] });
const pidOf = async (read: Reader | undefined) => Number(await read?.(inputWithFiles({})));

async function untilGone(pid: number): Promise<void> {
  while (existsSync(`/proc/${pid}`)) await Bun.sleep(5);
}

test("one child serves all reads of a reservation, and no other caller's", async () => {
  const reader = pidReader();
  const stop = new AbortController();
  const reserved = reader.reserve?.(stop.signal);
  const pid = await pidOf(reserved);
  const others = [await pidOf(reader), await pidOf(reader.reserve?.(stop.signal))];
  expect(new Set([pid, ...others]).size).toBe(3);
  for (const other of others) await untilGone(other);
  expect(await pidOf(reserved)).toBe(pid);
  stop.abort();
  const next = new AbortController();
  const reservedNext = reader.reserve?.(next.signal);
  expect(await pidOf(reservedNext)).toBe(await pidOf(reservedNext));
  next.abort();
});

test.each(["is released", "is killed"])("a reserved child that %s ends, and the next read works", async (fate) => {
  const stop = new AbortController();
  const reserved = pidReader().reserve?.(stop.signal);
  const pid = await pidOf(reserved);
  if (fate === "is killed") process.kill(pid, "SIGKILL");
  else stop.abort();
  await untilGone(pid);
  const nextPid = await pidOf(reserved);
  expect(nextPid).toBeGreaterThan(0);
  await untilGone(nextPid);
});
