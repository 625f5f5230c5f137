/**
 * Runs every test that CI runs: types, format and lint, house rules, unit and contract tests, simulated scenarios, the
 * build, and end to end with real Docker. `bun scripts/test.ts [check|unit|sim|e2e]...` runs a part, and `long` the
 * simulator seeds that CI leaves out. Ends with "N passed, N failed".
 */
import { spawn } from "node:child_process";
import { readdirSync } from "node:fs";
import { join } from "node:path";
import { type Engine, ensureEngine, installMissing, nodePrograms } from "./engine.ts";
import { runInSpareTime } from "./spare_time.ts";

const root = join(import.meta.dirname, "..");
const bun = process.execPath;
const bin = (name: string) => join(root, "node_modules", ".bin", name);
const say = (line: string) => console.log(`== ${line} (at ${Math.round(process.uptime())} s)`);

interface Tally {
  passed: number;
  failed: number;
}

function run(
  command: string,
  args: readonly string[],
  print = (chunk: Buffer): unknown => process.stdout.write(chunk),
): Promise<{ code: number | null; output: string }> {
  return new Promise((resolve, reject) => {
    const child = spawn(command, [...args], { cwd: root, stdio: ["ignore", "pipe", "pipe"] });
    let output = "";
    const keep = (chunk: Buffer) => {
      output += chunk.toString();
      print(chunk);
    };
    child.stdout.on("data", keep);
    child.stderr.on("data", keep);
    child.on("error", reject);
    child.on("close", (code) => resolve({ code, output }));
  });
}

const tally: Tally = { passed: 0, failed: 0 };
const failures: string[] = [];

/** A step that passes or fails as one. */
async function step(name: string, command: string, ...args: string[]): Promise<boolean> {
  say(name);
  return count(name, (await run(command, args)).code);
}

function count(name: string, code: number | null): boolean {
  if (code === 0) tally.passed++;
  else {
    tally.failed++;
    failures.push(name);
  }
  return code === 0;
}

/** A tenth of a simulation's time is the kernel's, for pages that the allocator has given back and asks for again. */
const keepsPages = ["env", "MIMALLOC_PURGE_DELAY=-1", "MIMALLOC_ALLOW_THP=1", "MIMALLOC_ALLOW_LARGE_OS_PAGES=1"];

async function simulateFleet(seeds: string): Promise<void> {
  const name = `three simulated servers with a hundred workloads, seeds ${seeds}`;
  const options = ["--fleet", "--workloads", "100", "--small", "90", "--minutes", "0.5", "--seeds", seeds];
  const { code, output } = await runInSpareTime([...keepsPages, bun, "scripts/simulate.ts", ...options], root);
  say(name);
  console.log(output.replaceAll(/^seed \d+: ok .*\n/gm, "").trimEnd());
  count(name, code);
}

async function testSimulator(): Promise<void> {
  const name = "tests in the simulator";
  const ran = await runInSpareTime([bun, "test", "--timeout", "600000", "./src/sim"], root);
  say(name);
  process.stdout.write(ran.output);
  await countSuite(name, ran);
}

/** What runs in virtual time takes what the other tests leave of the machine: none of its promises depends on that. One line for each of two cores. */
function simulate(): Promise<unknown> {
  return Promise.all([simulateFleet("1..10"), testSimulator()]);
}

/** It waits nearly all of its time, so it runs beside the other tests. */
async function soak(): Promise<void> {
  const name = "long-lived connections";
  const ran = await run(bun, ["test", "./scripts/soak.test.ts"], () => {});
  say(name);
  process.stdout.write(ran.output);
  await countSuite(name, ran);
}

/** Failed, and passed when their file was run again by itself. */
const shaky: string[] = [];
/** So many files may have had bad luck; with more of them something is broken. */
const mostShakyFiles = 3;

async function suite(name: string, ...args: string[]): Promise<void> {
  say(name);
  await countSuite(name, await testRun(args));
}

/** A run of bun test: its own counts. A run that ends badly without a failed test counts as one failure. */
async function countSuite(name: string, { code, output }: Awaited<ReturnType<typeof run>>): Promise<void> {
  const said = (word: string) => Number(new RegExp(`^ *(\\d+) ${word}$`, "m").exec(output)?.[1] ?? 0);
  const [passed, failed] = [said("pass"), said("fail")];
  tally.passed += passed;
  if (code === 0) return;
  const tests = failedTests(output);
  if (failed > 0 && failed === tests.length && (await passAgain(tests.map(({ file }) => file)))) {
    tally.passed += failed;
    shaky.push(...tests.map(({ file, test }) => `${file}: ${test}`));
    return;
  }
  tally.failed += Math.max(1, failed);
  failures.push(name, ...tests.map(({ file, test }) => `${file}: ${test}`));
}

/** Time enough on a busy machine; what hangs fails all the same. */
function testRun(args: readonly string[]): ReturnType<typeof run> {
  return run(bun, ["test", "--timeout", "120000", ...args]);
}

/** On a busy machine one test in thousands has bad luck. It is said at the end; what is broken fails twice. */
async function passAgain(failedFiles: readonly string[]): Promise<boolean> {
  const files = [...new Set(failedFiles)];
  if (files.length > mostShakyFiles) return false;
  for (const file of files) {
    say(`again, by itself: ${file}`);
    if ((await testRun([`./${file}`])).code !== 0) return false;
  }
  return true;
}

/** Each failed test of a run of bun test, with its file: a long output is read from its end. Bun says them again there, without it. */
function failedTests(output: string): { readonly file: string; readonly test: string }[] {
  const found: { file: string; test: string }[] = [];
  let file = "";
  for (const line of output.split("\n")) {
    if (/^\S+\.test\.ts:$/.test(line)) file = line.slice(0, -1);
    if (/^\d+ tests? failed:$/.test(line)) break;
    if (line.startsWith("(fail) ")) found.push({ file, test: line.slice("(fail) ".length) });
  }
  return found;
}

const wanted = process.argv.slice(2);
const runs = (part: string) => wanted.length === 0 || wanted.includes(part);
const simulated = runs("sim") ? simulate() : undefined;
const soaked = runs("unit") ? soak() : undefined;
let engine: Engine | undefined;
try {
  if (runs("check")) {
    await step("types", bin("tsc"), "--noEmit");
    await step("format and lint", join(root, "node_modules", "@biomejs", "cli-linux-x64", "biome"), "check", ".");
    await step("house rules", bun, "scripts/tidy.ts");
  }
  engine = await ensureEngine(say);
  const clients = { etcd: "etcd-server", etcdctl: "etcd-client", h2load: "nghttp2-client" };
  installMissing(
    {
      ...nodePrograms,
      ...clients,
      conntrack: "conntrack",
      curl: "curl",
      nginx: "nginx",
      openssl: "openssl",
      script: "bsdutils",
      unzip: "unzip",
    },
    say,
  );
  if (runs("unit")) {
    await step("test images", bun, "scripts/test_images.ts");
    const rooms = readdirSync(join(root, "src"), { withFileTypes: true }).filter((one) =>
      one.isDirectory() ? one.name !== "sim" : one.name.endsWith(".test.ts"),
    );
    await suite("unit and contract tests", ...rooms.map(({ name }) => `./src/${name}`), "./scripts/tidy.test.ts");
  }
  if (runs("e2e")) {
    try {
      installMissing({ chromium: "chromium" }, say);
    } catch (error) {
      say(`the console is not tried in a browser: ${error instanceof Error ? error.message : error}`);
    }
    await step("test images", bun, "scripts/test_images.ts");
    if (await step("build", "./scripts/build.sh")) {
      const files = readdirSync(join(root, "scripts", "e2e")).filter((name) => name.endsWith(".test.ts"));
      for (const file of files.sort()) await suite(`end to end: ${file}`, `./scripts/e2e/${file}`);
    }
  }
} catch (error) {
  tally.failed++;
  failures.push(error instanceof Error ? error.message : String(error));
} finally {
  await engine?.stop();
}
await Promise.all([simulated, soaked]);
if (wanted.includes("long")) await Promise.all([simulateFleet("11..105"), simulateFleet("106..200")]);
for (const test of shaky) say(`SHAKY, passed when run again: ${test}`);
for (const failure of failures) say(`FAILED: ${failure}`);
console.log(`${tally.passed} passed, ${tally.failed} failed`);
process.exit(tally.failed === 0 && tally.passed > 0 ? 0 : 1);
