/**
 * A Wherry node and a Kubernetes node, side by side. Each has a network namespace and its own copies of the runtime's
 * binaries, so that it shares no pages with the other node or with the host.
 */
import { copyFileSync } from "node:fs";
import { join } from "node:path";
import { dockerGogc } from "../../src/health/diagnosis/findings/docker_heap.ts";
import { must } from "../../test/e2e/support/command.ts";
import { DockerInNamespace } from "../../test/e2e/support/docker_in_namespace.ts";
import {
  containerdPrograms,
  installPrograms,
  newerDocker,
  startContainerd,
} from "../../test/e2e/support/newer_docker.ts";
import { executable } from "../../test/e2e/support/node_under_test.ts";
import { KubernetesNode, kubernetesBin, kubernetesVersion } from "./kubernetes.ts";

/** Both nodes have this image. */
export const image = "busybox:1.36";

export interface BenchNode {
  readonly title: string;
  readonly host: DockerInNamespace;
}

/** `installedDocker`: use the installed Docker, even if it cannot share shims. */
export async function withWherryNode(
  installedDocker: boolean,
  work: (wherry: BenchNode) => Promise<void>,
): Promise<void> {
  const versionOf = async (dockerd: string) => /\d+\.\d+/.exec(await must(dockerd, ["--version"]))?.[0] ?? "";
  const isNewEnough = Number.parseInt(await versionOf("dockerd"), 10) >= 24;
  const dockerFrom = installedDocker || isNewEnough ? undefined : await newerDocker();
  const host = await DockerInNamespace.create(`wbenchw${process.pid.toString(36)}`);
  let containerd: Awaited<ReturnType<typeof startContainerd>> | undefined;
  try {
    await installPrograms(host, containerdPrograms);
    await installPrograms(host, ["dockerd"], dockerFrom);
    const [dockerd, wherry] = [join(host.directory, "bin", "dockerd"), wherryPath(host)];
    copyFileSync(executable, wherry);
    // The daemons inherit the setting that the installer offers.
    process.env.GOGC = String(dockerGogc);
    containerd = await startContainerd(host);
    await host.startDocker([dockerd, "--containerd", containerd.socket]);
    delete process.env.GOGC;
    await host.importImage(image);
    await host.startNode({ program: [wherry] });
    await work({ title: `Wherry on Docker ${await versionOf(dockerd)}`, host });
  } finally {
    await host.destroy(() => containerd?.stop());
  }
}

export async function withBothNodes(
  installedDocker: boolean,
  work: (wherry: BenchNode, kubernetes: BenchNode) => Promise<void>,
  /** Another image for Kubernetes. */
  extraImage?: string,
): Promise<void> {
  const bin = await kubernetesBin();
  await withWherryNode(installedDocker, async (wherry) => {
    const host = await DockerInNamespace.create(`wbenchk${process.pid.toString(36)}`);
    const kubernetes = new KubernetesNode(host, bin);
    try {
      await installPrograms(host, containerdPrograms);
      await kubernetes.start([image, extraImage ?? []].flat());
      await work(wherry, { title: `Kubernetes ${kubernetesVersion} on containerd`, host });
    } finally {
      await host.destroy(() => kubernetes.stop());
    }
  });
}

export const wherryPath = (host: DockerInNamespace): string => join(host.directory, "bin", "wherry");

/** Runs a load generator of this directory beside a node, and resolves with the JSON that it prints. */
export async function runClient(
  host: DockerInNamespace,
  script: string,
  args: readonly string[],
  timeoutMs: number,
): Promise<unknown> {
  const client = [join(import.meta.dirname, script), join(host.directory, "data", "kubeconfig.yaml"), ...args];
  const command = [`--net=/var/run/netns/${host.name}`, process.execPath, ...client];
  return JSON.parse(await must("nsenter", command, { timeoutMs }));
}
