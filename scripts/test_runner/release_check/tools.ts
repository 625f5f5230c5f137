/** Installs the programs that only some parts of the release check need. Each is installed once on a host. */
import { execFileSync } from "node:child_process";
import { existsSync } from "node:fs";
import { delimiter, dirname, join } from "node:path";
import { cacheDirectory } from "../../cache_directory.ts";
import { condaProgram } from "../../conda_forge.ts";
import { installMissing } from "../../docker.ts";
import { ensureGo, findGo } from "../../kubernetes_api/go.ts";
import { UsageError } from "../options.ts";
import { log } from "../test_run.ts";
import { testVariablesIn } from "../test_variables.ts";

/** How a part's tests find a tool. */
interface Location {
  readonly directory?: string;
  readonly variables?: Readonly<Record<string, string>>;
}

const pebbleModule = "github.com/letsencrypt/pebble/v2/cmd/...";
const pebbleVersion = "v2.10.3";
const installOptions = { stdio: "pipe", timeout: 1_200_000 } as const;

function debian(programs: Readonly<Record<string, string>>): Location {
  installMissing(programs, log);
  return {};
}

function micromamba(): Location {
  try {
    return Bun.which("micromamba") === null ? debian({ micromamba: "micromamba" }) : {};
  } catch (cause) {
    throw new Error("Cannot find micromamba: install it from conda-forge, and add it to PATH", { cause });
  }
}

function fromCondaForge(program: string): string {
  micromamba();
  return condaProgram(program);
}

function goProgram(): string {
  if (findGo() === undefined) micromamba();
  const go = ensureGo() ? findGo() : undefined;
  if (go === undefined) throw new Error("Cannot install Go from conda-forge: install Go, and add it to PATH");
  return go;
}

function pebble(): Location {
  debian({ lego: "lego", knotd: "knot" });
  const directory = join(cacheDirectory, `pebble-${pebbleVersion}`);
  if (!["pebble", "pebble-challtestsrv"].every((program) => existsSync(join(directory, program)))) {
    log(`building Pebble ${pebbleVersion}`);
    const env = { ...process.env, GOBIN: directory, CGO_ENABLED: "0" };
    execFileSync(goProgram(), ["install", `${pebbleModule}@${pebbleVersion}`], { ...installOptions, env });
  }
  return { variables: { PEBBLE_DIR: directory } };
}

const installers = {
  chromium: () => debian({ chromium: "chromium" }),
  coredns: () => ({ variables: { COREDNS: fromCondaForge("coredns") } }),
  go: () => ({ directory: dirname(goProgram()) }),
  "image builders": () => debian({ debootstrap: "debootstrap", jq: "jq", pip3: "python3-pip", xz: "xz-utils" }),
  micromamba,
  pebble,
  traefik: () => ({ directory: dirname(fromCondaForge("traefik")) }),
} satisfies Record<string, () => Location>;

export type Tool = keyof typeof installers;

/** Throws if a variable would let a part pass with less than its whole work. */
export function checkEnvironment(env: NodeJS.ProcessEnv): void {
  const names = testVariablesIn(env);
  if (names.length > 0)
    throw new UsageError(
      `the environment would change what the release check tests. First run: unset ${names.join(" ")}`,
    );
}

/** Returns the environment in which tests find the tools. Throws if a tool cannot be installed. */
export function installTools(tools: readonly Tool[]): NodeJS.ProcessEnv {
  const locations = tools.map((tool): Location => installers[tool]());
  const path = [...locations.flatMap(({ directory }) => directory ?? []), process.env.PATH].join(delimiter);
  return Object.assign({ ...process.env, PATH: path }, ...locations.map(({ variables }) => variables));
}
