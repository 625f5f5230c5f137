import { expect, onTestFinished, test } from "bun:test";
import { existsSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { realClock } from "../../../../env/real/clock.ts";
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

/** A reader whose children print their PID, and list it in a file at their start. */
function countingReader() {
  const directory = mkdtempSync(join(tmpdir(), "wherry-reader-"));
  onTestFinished(() => rmSync(directory, { recursive: true }));
  const file = join(directory, "started");
  const args = ["-c", `echo $$ >>${file}; read -r _; echo $$`];
  const reader = isolatedReader({ ...readerOptions, executable: "/bin/sh", args });
  const prepare = async (signal: AbortSignal) => {
    writeFileSync(file, "");
    reader.prepare?.(signal);
    reader.prepare?.(signal);
    while (readFileSync(file, "utf8") === "") await Bun.sleep(5);
    return Number(readFileSync(file, "utf8"));
  };
  return { prepare, read: async () => Number(await reader(inputWithFiles({}))) };
}

test("a child that was started early serves one read", async () => {
  const { prepare, read } = countingReader();
  const stop = new AbortController();
  const pid = await prepare(stop.signal);
  expect(await read()).toBe(pid);
  const later = read();
  stop.abort();
  expect(await later).toBeGreaterThan(0);
  expect(await later).not.toBe(pid);
});

test.each(["is not needed", "is killed"])("an early child that %s ends, and the next read works", async (fate) => {
  const { prepare, read } = countingReader();
  const stop = new AbortController();
  const pid = await prepare(stop.signal);
  if (fate === "is killed") process.kill(pid, "SIGKILL");
  else stop.abort();
  while (existsSync(`/proc/${pid}`)) await Bun.sleep(5);
  expect(await read()).not.toBe(pid);
});
