/**
 * The memory of a whole node with idle pods, beside Kubernetes in the same run. Each node has a network namespace and
 * its own copies of the runtime's binaries, so that it shares no pages with the other node or with the host.
 */
import { copyFileSync, readdirSync, readlinkSync, statSync } from "node:fs";
import { basename, join } from "node:path";
import { setTimeout as delay } from "node:timers/promises";
import { eventually, must } from "../../test/e2e/support/command.ts";
import { DockerInNamespace } from "../../test/e2e/support/docker_in_namespace.ts";
import {
  containerdPrograms,
  installPrograms,
  newerDocker,
  startContainerd,
} from "../../test/e2e/support/newer_docker.ts";
import { executable } from "../../test/e2e/support/node_under_test.ts";
import { type Measurement, print, proportionalSetSize } from "../stats.ts";
import { KubernetesNode, kubernetesBin, kubernetesVersion } from "./kubernetes.ts";

const image = "busybox:1.36";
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
  await eventually(`${count} pods on ${host.name}`, areReady, 900_000);
}

export async function benchWholeNode({ pods, minutes, installedDocker, json }: WholeNodeOptions): Promise<void> {
  const versionOf = async (dockerd: string) => /\d+\.\d+/.exec(await must(dockerd, ["--version"]))?.[0] ?? "";
  const isNewEnough = Number.parseInt(await versionOf("dockerd"), 10) >= 24;
  const dockerFrom = installedDocker || isNewEnough ? undefined : await newerDocker();
  const bin = await kubernetesBin();
  const ours = await DockerInNamespace.create(`wbenchw${process.pid.toString(36)}`);
  const theirs = await DockerInNamespace.create(`wbenchk${process.pid.toString(36)}`);
  const kubernetes = new KubernetesNode(theirs, bin);
  let containerd: Awaited<ReturnType<typeof startContainerd>> | undefined;
  try {
    for (const host of [ours, theirs]) await installPrograms(host, containerdPrograms);
    await installPrograms(ours, ["dockerd"], dockerFrom);
    const [dockerd, wherry] = [join(ours.directory, "bin", "dockerd"), join(ours.directory, "bin", "wherry")];
    copyFileSync(executable, wherry);
    containerd = await startContainerd(ours);
    await ours.startEngine([dockerd, "--containerd", containerd.socket]);
    await ours.importImage(image);
    await ours.startNode({ program: [wherry] });
    await kubernetes.start(image);
    await Promise.all([runPods(ours, pods), runPods(theirs, pods)]);
    await delay(minutes * 60_000);
    const own = measure(`Wherry on Docker ${await versionOf(dockerd)}`, ours);
    const other = measure(`Kubernetes ${kubernetesVersion} on containerd`, theirs);
    const ratio = { name: "ratio", value: own.total / other.total, unit: "", against: "aim 0.33" };
    print(`PSS with ${pods} pods after ${minutes} min of rest`, [...own.rows, ...other.rows, ratio], json);
  } finally {
    await Promise.all([ours.destroy(() => containerd?.stop()), theirs.destroy(() => kubernetes.stop())]);
  }
}
