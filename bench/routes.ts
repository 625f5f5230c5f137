/** Compares the creation of many Ingresses with that of as many ConfigMaps. The method is in bench/benchmarks.md. */
import { resolve } from "node:path";
import { z } from "zod";
import { builtExecutable } from "./namespaces.ts";
import { readCommandLine } from "./options.ts";
import { cpuSeconds, median, print } from "./stats.ts";

const usage = `Usage: bun run bench routes [OPTIONS]

Needs root, Debian and Docker.

Options:
  --executable PATH  Wherry to measure (default: dist/wherry)
  --routes N         Ingresses, and as many ConfigMaps (default: 1000)
  --runs N           Changes among them (default: 7)
  --json             Print JSON`;

const { values, count } = readCommandLine(usage, {
  executable: { type: "string", default: process.env.WHERRY_EXECUTABLE ?? builtExecutable },
  routes: { type: "string", default: "1000" },
  runs: { type: "string", default: "7" },
  json: { type: "boolean", default: false },
});
const [routes, runs] = [count("routes"), count("runs")];
const Times = z.object({ configMapsMs: z.number(), routesMs: z.number(), changesMs: z.array(z.number()) });

// The test hosts read this variable when their module is loaded.
process.env.WHERRY_EXECUTABLE = resolve(values.executable);
const { runClient, withWherryNode } = await import("./whole_node/nodes.ts");

await withWherryNode(true, async ({ host }) => {
  const cpuBefore = cpuSeconds(host.pid);
  const times = Times.parse(await runClient(host, "routes_client.ts", [String(routes), String(runs)], 3_600_000));
  const figures = [
    { name: "create the ConfigMaps", value: times.configMapsMs / 1000, unit: "s" },
    { name: "create the Ingresses, until the last is served", value: times.routesMs / 1000, unit: "s" },
    { name: "  ratio", value: times.routesMs / times.configMapsMs, unit: "", against: "aim 3" },
    { name: "one more Ingress, until it is served", value: median(times.changesMs), unit: "ms", against: "aim 150" },
    { name: "  the slowest", value: Math.max(...times.changesMs), unit: "ms" },
    { name: "CPU time of the server", value: cpuSeconds(host.pid) - cpuBefore, unit: "s" },
  ];
  print(`${routes} routes`, figures, values.json);
});
process.exit(0);
