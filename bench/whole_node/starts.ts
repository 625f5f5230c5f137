/** Measures how long pods take to start if created all at once, compared with bare Docker and optionally Kubernetes. */
import { setTimeout as delay } from "node:timers/promises";
import { z } from "zod";
import { eventually } from "../../test/e2e/support/command.ts";
import type { DockerInNamespace } from "../../test/e2e/support/docker_in_namespace.ts";
import { type Measurement, median, print } from "../stats.ts";
import { DockerFloor } from "./floor.ts";
import { type BenchNode, image, runClient, withBothNodes, withWherryNode } from "./nodes.ts";
import { cpuMsByRole, type Role, roles } from "./processes.ts";

export interface PodStartsOptions {
  readonly pods: number;
  readonly runs: number;
  readonly withKubernetes: boolean;
  readonly installedDocker: boolean;
  readonly json: boolean;
}

interface Contender extends BenchNode {
  /** Resolves with the milliseconds until each pod was running. */
  start(pods: number): Promise<number[]>;
  remove(): Promise<void>;
  /** The target: the maximum ratio of Wherry's time to this contender's. */
  readonly aim?: number;
}

interface Round {
  readonly medianMs: number;
  readonly lastMs: number;
  cpuMsPerPod(role: Role): number;
}

const timeoutMs = 300_000;
/** A kubelet removes a pod's containers and files after the pod's object is gone. */
const cleanupMs = 2000;

async function deletePods(host: DockerInNamespace): Promise<void> {
  await host.kubectl(["delete", "--raw", "/api/v1/namespaces/default/pods"]);
  const areGone = async () => {
    const { code, stdout } = await host.kubectl(["get", "pods", "-o", "name"]);
    return code === 0 && stdout === "";
  };
  await eventually(`the pods on ${host.name} to be deleted`, areGone, timeoutMs);
  await delay(cleanupMs);
}

async function podsOn({ title, host }: BenchNode): Promise<Contender> {
  const hasAccount = async () => (await host.kubectl(["get", "serviceaccount", "default"])).code === 0;
  await eventually(`the default service account on ${host.name}`, hasAccount, timeoutMs);
  const start = async (pods: number) =>
    z.array(z.number()).parse(await runClient(host, "start_client.ts", [image, String(pods)], timeoutMs));
  return { title, host, start, remove: () => deletePods(host) };
}

function floorOn({ host }: BenchNode): Contender {
  const floor = new DockerFloor(host);
  return { title: "Docker's floor", host, start: (pods) => floor.start(pods), remove: () => floor.remove(), aim: 1.25 };
}

async function runRound({ host, start, remove }: Contender, pods: number): Promise<Round> {
  const before = cpuMsByRole(host);
  const times = await start(pods);
  const after = cpuMsByRole(host);
  await remove();
  const cpuMsPerPod = (role: Role) => ((after.get(role) ?? 0) - (before.get(role) ?? 0)) / pods;
  return { medianMs: median(times), lastMs: Math.max(...times), cpuMsPerPod };
}

function rowsOf({ title, aim }: Contender, rounds: readonly Round[], wherry: readonly Round[]): Measurement[] {
  const row = (name: string, of: (round: Round) => number) => ({ name, value: median(rounds.map(of)), unit: "ms" });
  const ratio = median(wherry.map(({ lastMs }, run) => lastMs / (rounds[run]?.lastMs ?? Number.NaN)));
  return [
    {
      ...row(`${title}: last pod`, (one) => one.lastMs),
      against: rounds.map((one) => one.lastMs.toFixed(0)).join(", "),
    },
    row("  median pod", (one) => one.medianMs),
    row("  CPU time per pod", (one) => roles.reduce((sum, role) => sum + one.cpuMsPerPod(role), 0)),
    ...roles.map((role) => row(`    ${role === "shims" ? "shims and runc" : role}`, (one) => one.cpuMsPerPod(role))),
    ...(aim === undefined
      ? []
      : [{ name: "  Wherry's ratio for the last pod, round by round", value: ratio, unit: "", against: `aim ${aim}` }]),
  ];
}

export function benchPodStarts({ pods, runs, withKubernetes, installedDocker, json }: PodStartsOptions): Promise<void> {
  async function compare(wherry: BenchNode, kubernetes?: BenchNode): Promise<void> {
    const contenders = [await podsOn(wherry), floorOn(wherry)];
    if (kubernetes !== undefined) contenders.push({ ...(await podsOn(kubernetes)), aim: 0.7 });
    // A warm-up round, because the first pod triggers one-time initialisation.
    for (const contender of contenders) await runRound(contender, 1);
    const rounds = contenders.map((): Round[] => []);
    for (let run = 0; run < runs; run++)
      for (const [index, contender] of contenders.entries()) rounds[index]?.push(await runRound(contender, pods));
    const rows = contenders.flatMap((contender, index) => rowsOf(contender, rounds[index] ?? [], rounds[0] ?? []));
    print(`${pods} pods at once, POST to Ready, median of ${runs}`, rows, json);
  }
  return withKubernetes ? withBothNodes(installedDocker, compare) : withWherryNode(installedDocker, compare);
}
