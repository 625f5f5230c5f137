/** Pods that are created all at once, on Wherry and on Kubernetes in turn. */
import { setTimeout as delay } from "node:timers/promises";
import { z } from "zod";
import { eventually } from "../../test/e2e/support/command.ts";
import type { DockerInNamespace } from "../../test/e2e/support/docker_in_namespace.ts";
import { hostCpuSeconds, type Measurement, median, print } from "../stats.ts";
import { image, runClient, withBothNodes } from "./nodes.ts";

export interface PodStartsOptions {
  readonly pods: number;
  readonly runs: number;
  readonly installedDocker: boolean;
  readonly json: boolean;
}

interface Round {
  readonly medianMs: number;
  readonly lastMs: number;
  readonly cpuMsPerPod: number;
}

const timeoutMs = 300_000;
/** A kubelet removes a pod's containers and files after the pod's object is gone. */
const cleanupMs = 2000;

async function startAndDelete(host: DockerInNamespace, pods: number): Promise<Round> {
  const cpuBefore = hostCpuSeconds();
  const times = z.array(z.number()).parse(await runClient(host, "start_client.ts", [image, String(pods)], timeoutMs));
  const cpuMsPerPod = ((hostCpuSeconds() - cpuBefore) * 1000) / pods;
  await host.kubectl(["delete", "--raw", "/api/v1/namespaces/default/pods"]);
  const areGone = async () => {
    const { code, stdout } = await host.kubectl(["get", "pods", "-o", "name"]);
    return code === 0 && stdout === "";
  };
  await eventually(`the pods on ${host.name} to be deleted`, areGone, timeoutMs);
  await delay(cleanupMs);
  return { medianMs: median(times), lastMs: Math.max(...times), cpuMsPerPod };
}

/** The first pod also loads what a node needs only once. */
async function warmUp(host: DockerInNamespace): Promise<void> {
  const hasAccount = async () => (await host.kubectl(["get", "serviceaccount", "default"])).code === 0;
  await eventually(`the default service account on ${host.name}`, hasAccount, timeoutMs);
  await startAndDelete(host, 1);
}

function rowsOf(title: string, rounds: readonly Round[]): Measurement[] {
  const each = rounds.map(({ lastMs }) => lastMs.toFixed(0)).join(", ");
  return [
    { name: `${title}: last pod`, value: median(rounds.map((one) => one.lastMs)), unit: "ms", against: each },
    { name: "  median pod", value: median(rounds.map((one) => one.medianMs)), unit: "ms" },
    { name: "  CPU time of the host per pod", value: median(rounds.map((one) => one.cpuMsPerPod)), unit: "ms" },
  ];
}

export function benchPodStarts({ pods, runs, installedDocker, json }: PodStartsOptions): Promise<void> {
  return withBothNodes(installedDocker, async (ours, theirs) => {
    await Promise.all([warmUp(ours.host), warmUp(theirs.host)]);
    const own: Round[] = [];
    const other: Round[] = [];
    for (let run = 0; run < runs; run++) {
      own.push(await startAndDelete(ours.host, pods));
      other.push(await startAndDelete(theirs.host, pods));
    }
    const value = median(own.map(({ lastMs }, run) => lastMs / (other[run]?.lastMs ?? Number.NaN)));
    const ratio = { name: "ratio for the last pod, round by round", value, unit: "", against: "aim 0.7" };
    const rows = [...rowsOf(ours.title, own), ...rowsOf(theirs.title, other), ratio];
    print(`${pods} pods at once, POST to Ready, median of ${runs}`, rows, json);
  });
}
