/** `./scripts/test.sh all`: gives the release check its files and processes. */
import { spawn } from "node:child_process";
import { once } from "node:events";
import {
  appendFileSync,
  closeSync,
  existsSync,
  mkdirSync,
  openSync,
  readFileSync,
  renameSync,
  rmSync,
  writeFileSync,
} from "node:fs";
import { join } from "node:path";
import { describeError } from "../../../src/env/log.ts";
import { describeSource } from "../git_changes.ts";
import { checkHost, refusalOf } from "../preflight.ts";
import { progressVariable } from "../progress.ts";
import { onTestHost } from "../test_host.ts";
import { log } from "../test_run.ts";
import { runCheck } from "./check.ts";
import { type ReleasePart, releaseParts } from "./parts.ts";
import { type Attempt, failuresOf, hasPassed, parseCheckOptions, Results } from "./plan.ts";
import { report } from "./table.ts";
import { checkEnvironment, installTools } from "./tools.ts";

/** Only catches a part that hangs. The longest takes about two hours on two cores. */
const timeLimit = "5h";
const timedOutCode = 124;

interface PartContext {
  readonly root: string;
  readonly logPath: string;
  /** The scenarios of this part that have passed. */
  readonly progressPath: string;
  readonly interrupted: AbortSignal;
}

/** Appends the output to the log. An interruption reaches the command's whole process group, which can clean up. */
async function runLogged(command: readonly string[], env: NodeJS.ProcessEnv, context: PartContext) {
  const { root, logPath, interrupted } = context;
  interrupted.throwIfAborted();
  appendFileSync(logPath, `$ ${command.join(" ")}\n`);
  const output = openSync(logPath, "a");
  const args = ["--signal=INT", "--kill-after=5m", timeLimit, ...command];
  const child = spawn("timeout", args, { cwd: root, env, stdio: ["ignore", output, output] });
  const interrupt = () => child.kill("SIGINT");
  interrupted.addEventListener("abort", interrupt);
  try {
    await once(child, "exit");
  } finally {
    interrupted.removeEventListener("abort", interrupt);
    closeSync(output);
  }
  if (child.exitCode === timedOutCode) throw new Error(`did not finish within ${timeLimit}`);
  return child.exitCode;
}

async function failuresOfRun(part: ReleasePart, context: PartContext): Promise<string[]> {
  const env = { ...installTools(part.tools), [progressVariable]: context.progressPath };
  const run = async () => {
    const code = await runLogged(part.command, env, context);
    return failuresOf(part, { code, output: readFileSync(context.logPath, "utf8") });
  };
  if (!part.needsServer) return run();
  return onTestHost(async () => {
    for (const command of [["bun", "scripts/test_images.ts"], ["./scripts/build.sh"]])
      if ((await runLogged(command, env, context)) !== 0) return [`${command.join(" ")} failed`];
    return run();
  });
}

async function runPart(name: string, context: PartContext): Promise<Attempt | undefined> {
  const part = releaseParts.find((one) => one.name === name);
  if (part === undefined) throw new Error(`Cannot find the part ${name}`);
  log(`starting ${name}; its log is ${context.logPath}`);
  writeFileSync(context.logPath, "");
  const startedAt = performance.now();
  const failures = await failuresOfRun(part, context).catch((error: unknown) => {
    appendFileSync(context.logPath, `${describeError(error)}\n`);
    return [describeError(error)];
  });
  if (context.interrupted.aborted) return undefined;
  const seconds = (performance.now() - startedAt) / 1000;
  log(`${name}: ${failures.length === 0 ? "passed" : "FAILED"} in ${Math.round(seconds)} s`);
  return { seconds, failures };
}

export async function checkRelease(root: string, args: readonly string[]) {
  const names = releaseParts.map(({ name }) => name);
  const options = parseCheckOptions(args, names);
  if (options.isList) return { text: options.names.join("\n"), isSuccess: true };
  checkEnvironment(process.env);
  // The parts that the runner runs take the lock themselves.
  const obstacles = await checkHost({ keepsLock: false });
  if (obstacles.length > 0) return { text: refusalOf(obstacles), isSuccess: false };

  const directory = join(root, "dist", "release-check");
  const resultsPath = join(directory, "results.json");
  mkdirSync(directory, { recursive: true });
  const interruption = new AbortController();
  for (const signal of ["SIGINT", "SIGTERM", "SIGHUP"] as const) process.once(signal, () => interruption.abort());
  const { results, stopped } = await runCheck(options, {
    source: () => describeSource(root),
    load: () =>
      existsSync(resultsPath) ? Results.safeParse(JSON.parse(readFileSync(resultsPath, "utf8"))).data : undefined,
    save(results) {
      writeFileSync(`${resultsPath}.new`, JSON.stringify(results, null, 2));
      renameSync(`${resultsPath}.new`, resultsPath);
      writeFileSync(`${directory}.md`, `${report(names, results)}\n`);
    },
    runPart(name, logName) {
      const progressPath = join(directory, `${name}.progress.jsonl`);
      if (!options.isResume) rmSync(progressPath, { force: true });
      return runPart(name, { root, logPath: join(directory, logName), progressPath, interrupted: interruption.signal });
    },
  });
  return {
    text: `\n${report(names, results)}${stopped === undefined ? "" : `\nerror: ${stopped}`}`,
    isSuccess: stopped === undefined && options.names.every((name) => hasPassed(results, name)),
  };
}
