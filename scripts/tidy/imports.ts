/** The import rules of docs/ARCHITECTURE.md: allowed dependencies between modules, no cycles and no unused files. */
import { basename, dirname, join } from "node:path";
import { compositionRoots, isRealIo } from "./effects.ts";
import { isTest, moduleDirectoryOf, type SourceFile, type Violation } from "./source.ts";

/** The modules of src/apps/ that a deploy passes through. Each may import those before it. */
const deployModules = ["model", "dockerfiles", "load", "plan", "check", "apply", "judge", "deploy"];
const belowDeployModules = ["builds", "client", "compose", "diagnosis", "inventory", "kinds", "env"];

/**
 * The modules that each module may import, besides itself, `lib` and (unless it is pure) `protocols`. A module that may
 * import `kinds` may also import `wherry_api`.
 */
const mayImport: Readonly<Record<string, readonly string[]>> = {
  lib: [],
  protocols: ["env"],
  raft: [],
  env: [],
  kinds: [],
  cel: ["kinds"],
  wherry_api: ["kinds"],
  registry: [],
  inventory: ["kinds"],
  installation: ["kinds", "env"],
  rpc: ["kinds", "env"],
  access: ["client", "kinds", "env"],
  store: ["raft", "env"],
  api: ["inventory", "upgrade", "store", "cel", "kinds", "env"],
  backup: ["api", "inventory", "store", "kinds", "env"],
  client: ["kinds", "env"],
  control: ["client", "ingress", "inventory", "kinds", "env"],
  node: ["client", "kinds", "env"],
  dns: ["kinds", "env"],
  ingress: ["client", "kinds", "env"],
  policy: ["client", "kinds", "env"],
  relay: ["kinds", "env"],
  proxy: ["client", "dns", "ingress", "relay", "kinds", "env"],
  diagnosis: ["inventory", "kinds", "env"],
  history: ["api", "client", "store", "kinds", "env"],
  incidents: ["alerts", "api", "client", "diagnosis", "history", "logs", "node", "rpc", "store", "kinds", "env"],
  logs: ["diagnosis", "kinds", "env"],
  series: ["client", "diagnosis", "logs", "node", "proxy", "rpc", "kinds", "env"],
  alerts: ["client", "diagnosis", "inventory", "kinds", "env"],
  builds: ["client", "node", "policy", "rpc", "kinds", "env"],
  compose: ["kinds"],
  ...Object.fromEntries(
    deployModules.map((name, at) => [name, [...deployModules.slice(0, at), ...belowDeployModules]]),
  ),
  updates: [...deployModules, ...belowDeployModules],
  sources: ["builds", "client", "compose", ...deployModules, "diagnosis", "kinds", "env"],
  forks: ["backup", "client", "compose", ...deployModules, "inventory", "rpc", "volumes", "kinds", "env"],
  databases: [...deployModules, "diagnosis", "kinds", "env"],
  files: ["client", ...deployModules, "inventory", "node", "rpc", "volumes", "kinds", "env"],
  templates: ["client", "compose", ...deployModules, "sources", "kinds", "env"],
  upgrade: ["client", "installation", "kinds", "env"],
  volumes: ["backup", "client", "control", ...deployModules, "inventory", "node", "rpc", "kinds", "env"],
  cli: [
    "access",
    "client",
    "kinds",
    "env",
    "backup",
    "builds",
    "diagnosis",
    "compose",
    ...deployModules,
    "forks",
    "sources",
    "templates",
    "updates",
    "alerts",
    "ingress",
    "installation",
    "inventory",
    "rpc",
    "volumes",
    "upgrade",
  ],
  console: [
    "access",
    "builds",
    "compose",
    "client",
    "kinds",
    "env",
    "diagnosis",
    "inventory",
    "backup",
    "sources",
    "templates",
    "updates",
    "upgrade",
    ...deployModules,
  ],
};
const pureModules = ["lib", "raft", "kinds", "cel", "wherry_api"];
const entryPoints = ["src/main.ts", "src/client_main.ts", "src/console/app/main.tsx"];

const moduleOf = (path: string): string => basename(moduleDirectoryOf(path) ?? path);

/** The directories with Wherry's own features, from the bottom up. `mayImport` cannot override this order. */
const layers = ["cluster", "health", "apps", "data", "console"];
/** These assemble or drive the layers. Every other module outside the layers ranks with the lowest. */
const aboveLayers = ["cli", "server", "sim"];

function layerViolation(from: string, to: string): string | undefined {
  const [source = "", target = ""] = [from, to].map((path) => path.split("/")[1]);
  if (aboveLayers.includes(source) || layers.indexOf(target) <= Math.max(layers.indexOf(source), 0)) return undefined;
  return layers.includes(source)
    ? `${source}/ may not import ${target}/, which is above it: the order is ${layers.toReversed().join(" > ")}`
    : `${source}/ may not import ${target}/: of Wherry's own features, it may import only cluster/`;
}

function importViolation(from: string, to: string): string | undefined {
  const [source, target] = [moduleOf(from), moduleOf(to)];
  if (target === "sim" && source !== "sim") return "only tests may import the simulator";
  if (compositionRoots.includes(from)) return undefined;
  const upward = layerViolation(from, to);
  if (upward !== undefined) return upward;
  const isShared = target === "lib" || (target === "protocols" && !pureModules.includes(source));
  if (source !== target && !isShared && source !== "sim" && source !== "server") {
    const allowed = mayImport[source];
    if (allowed === undefined) return `${source} has no import rule: add one here and to docs/ARCHITECTURE.md`;
    const isAllowed = allowed.includes(target === "wherry_api" ? "kinds" : target);
    if (!isAllowed) return `${source} may import ${allowed.join(", ") || "nothing"}, not ${target}`;
  }
  return isRealIo(to) && !isRealIo(from) ? `${to} does real I/O: inject it from a composition root` : undefined;
}

/** Finds at least one cycle in every group of files that import each other. */
export function cycles(graph: ReadonlyMap<string, readonly string[]>): string[][] {
  const found: string[][] = [];
  const state = new Map<string, "open" | "done">();
  const path: string[] = [];
  const visit = (file: string) => {
    state.set(file, "open");
    path.push(file);
    for (const next of graph.get(file) ?? []) {
      if (state.get(next) === "open") found.push([...path.slice(path.indexOf(next)), next]);
      else if (!state.has(next)) visit(next);
    }
    path.pop();
    state.set(file, "done");
  };
  for (const file of [...graph.keys()].sort()) if (!state.has(file)) visit(file);
  return found;
}

export function checkImports(files: readonly SourceFile[]): Violation[] {
  const violations: Violation[] = [];
  const paths = new Set(files.map(({ path }) => path));
  const used = new Set(entryPoints);
  const graph = new Map<string, string[]>();
  for (const { path: file, imports } of files) {
    const targets: string[] = [];
    for (const { specifier, line } of imports) {
      if (!specifier.startsWith(".") || /\.(json|txt)$/.test(specifier)) continue;
      const target = join(dirname(file), specifier);
      if (!paths.has(target)) {
        violations.push({ file, line, rule: `imports ${specifier}, which does not exist` });
        continue;
      }
      // The simulator exists for tests, so a test's import counts as a use there.
      if (!isTest(file) || target.startsWith("src/sim/")) used.add(target);
      if (isTest(file)) continue;
      targets.push(target);
      const rule = importViolation(file, target);
      if (rule !== undefined) violations.push({ file, line, rule });
    }
    graph.set(file, targets);
  }
  for (const cycle of cycles(graph))
    violations.push({ file: cycle[0] ?? "", line: 1, rule: `import cycle: ${cycle.join(" -> ")}` });
  // The scripts read the registry.
  for (const file of paths)
    if (!used.has(file) && !isTest(file) && moduleOf(file) !== "registry")
      violations.push({ file, line: 1, rule: "no file imports this file" });
  return violations;
}
