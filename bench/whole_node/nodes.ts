/**
 * A Wherry node and a Kubernetes node, side by side. Each has a network namespace and its own copies of the runtime's
 * binaries, so that it shares no pages with the other node or with the host.
 */
import { copyFileSync } from "node:fs";
import { join } from "node:path";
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
export async function withBothNodes(
  installedDocker: boolean,
  work: (wherry: BenchNode, kubernetes: BenchNode) => Promise<void>,
): Promise<void> {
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
    await work(
      { title: `Wherry on Docker ${await versionOf(dockerd)}`, host: ours },
      { title: `Kubernetes ${kubernetesVersion} on containerd`, host: theirs },
    );
  } finally {
    await Promise.all([ours.destroy(() => containerd?.stop()), theirs.destroy(() => kubernetes.stop())]);
  }
}
