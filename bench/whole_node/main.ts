/** Compares the total memory of a node with idle pods with that of a Kubernetes node in the same run. */
import { setTimeout as delay } from "node:timers/promises";
import { eventually } from "../../test/e2e/support/command.ts";
import type { DockerInNamespace } from "../../test/e2e/support/docker_in_namespace.ts";
import { anonymousSize, type Measurement, print, proportionalSetSize } from "../stats.ts";
import { image, withBothNodes } from "./nodes.ts";
import { processesIn, roles, sandboxesOf } from "./processes.ts";

export interface WholeNodeOptions {
  readonly pods: number;
  /** The idle time before the nodes are measured. */
  readonly minutes: number;
  /** Use the installed Docker, even if it cannot share shims. */
  readonly installedDocker: boolean;
  readonly json: boolean;
}

export function measureMemory(title: string, host: DockerInNamespace): { total: number; rows: Measurement[] } {
  const all = [...processesIn(host), ...sandboxesOf(host).map((pid) => ({ pid, role: "sandboxes" }))];
  const row = (name: string, some: typeof all) => {
    const megabytes = (of: (pid: number) => number) => some.reduce((sum, { pid }) => sum + of(pid), 0) / 1e6;
    const against = `${megabytes(anonymousSize).toFixed(0)} anonymous`;
    return { name: `${name} (${some.length})`, value: megabytes(proportionalSetSize), unit: "MB", against };
  };
  const total = row(`${title}: whole node`, all);
  const parts = [...roles, "sandboxes"].map((role) =>
    row(
      `  ${role}`,
      all.filter((one) => one.role === role),
    ),
  );
  return { total: total.value, rows: [total, ...parts] };
}

async function runPods(host: DockerInNamespace, count: number): Promise<void> {
  const flags = [`--image=${image}`, `--replicas=${count}`, "--", "sleep", "86400"];
  const created = await host.kubectl(["create", "deployment", "sleepers", ...flags]);
  if (created.code !== 0) throw new Error(`Cannot create the pods on ${host.name}: ${created.stderr}`);
  const areReady = async () =>
    (await host.kubectl(["rollout", "status", "deployment/sleepers", "--timeout=45s"])).code === 0;
  await eventually(`${count} pods on ${host.name}`, areReady, 3_600_000);
}

export async function benchWholeNode({ pods, minutes, installedDocker, json }: WholeNodeOptions): Promise<void> {
  await withBothNodes(installedDocker, async (ours, theirs) => {
    // One after the other, because a kubelet starts all its pods at once and would starve the other node.
    await runPods(ours.host, pods);
    await runPods(theirs.host, pods);
    await delay(minutes * 60_000);
    const own = measureMemory(ours.title, ours.host);
    const other = measureMemory(theirs.title, theirs.host);
    const ratio = { name: "ratio", value: own.total / other.total, unit: "", against: "aim 0.25" };
    print(`PSS with ${pods} pods after ${minutes} min of rest`, [...own.rows, ...other.rows, ratio], json);
  });
}
