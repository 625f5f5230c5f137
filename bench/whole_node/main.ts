/** The memory of a whole node with idle pods, beside Kubernetes in the same run. */
import { readdirSync, readlinkSync, statSync } from "node:fs";
import { basename } from "node:path";
import { setTimeout as delay } from "node:timers/promises";
import { eventually } from "../../test/e2e/support/command.ts";
import type { DockerInNamespace } from "../../test/e2e/support/docker_in_namespace.ts";
import { type Measurement, print, proportionalSetSize } from "../stats.ts";
import { image, withBothNodes } from "./nodes.ts";

const shim = "containerd-shim-runc-v2";

export interface WholeNodeOptions {
  readonly pods: number;
  /** How long the nodes rest before they are measured. */
  readonly minutes: number;
  /** Use the installed Docker, even if it cannot share shims. */
  readonly installedDocker: boolean;
  readonly json: boolean;
}

/** The processes in the host's network namespace, which those of pods are not. */
function processesIn(host: DockerInNamespace): { pid: number; name: string }[] {
  const namespace = `net:[${statSync(`/var/run/netns/${host.name}`).ino}]`;
  return readdirSync("/proc").flatMap((pid) => {
    try {
      const isInside = /^\d+$/.test(pid) && readlinkSync(`/proc/${pid}/ns/net`) === namespace;
      return isInside ? [{ pid: Number(pid), name: basename(readlinkSync(`/proc/${pid}/exe`)) }] : [];
    } catch {
      // The process has exited.
      return [];
    }
  });
}

function measure(title: string, host: DockerInNamespace): { total: number; rows: Measurement[] } {
  const all = processesIn(host).map(({ pid, name }) => ({ name, megabytes: proportionalSetSize(pid) / 1e6 }));
  const row = (name: string, matches: (program: string) => boolean) => {
    const some = all.filter((one) => matches(one.name));
    const value = some.reduce((sum, { megabytes }) => sum + megabytes, 0);
    return { name: `${name} (${some.length})`, value, unit: "MB" };
  };
  const daemons = ["dockerd", "containerd"];
  const whole = row(`${title}: whole node`, () => true);
  const rows = [
    whole,
    row("  own processes", (name) => name !== shim && !daemons.includes(name)),
    row("  runtime daemons", (name) => daemons.includes(name)),
    row("  shims", (name) => name === shim),
  ];
  return { total: whole.value, rows };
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
    const own = measure(ours.title, ours.host);
    const other = measure(theirs.title, theirs.host);
    const ratio = { name: "ratio", value: own.total / other.total, unit: "", against: "aim 0.33" };
    print(`PSS with ${pods} pods after ${minutes} min of rest`, [...own.rows, ...other.rows, ratio], json);
  });
}
