/** The lower bound for starting pods on Docker: two containers per pod, without a network, mounts or a kubelet. */
import Docker from "dockerode";
import { sharedShimCount, withShimGroup } from "../../src/node/docker/shim_groups.ts";
import type { DockerInNamespace } from "../../test/e2e/support/docker_in_namespace.ts";
import { image } from "./nodes.ts";

export class DockerFloor {
  readonly #docker: Docker;
  #containers: Docker.Container[] = [];

  constructor(host: DockerInNamespace) {
    this.#docker = new Docker({ socketPath: host.socket });
  }

  /** Starts all pairs at once, and resolves with the milliseconds until each pair was running. */
  start(pairs: number): Promise<number[]> {
    const fromMs = performance.now();
    return Promise.all(
      Array.from({ length: pairs }, async (_, index) => {
        const group = `floor${index % sharedShimCount}`;
        await this.#run(group);
        await this.#run(group);
        return performance.now() - fromMs;
      }),
    );
  }

  async #run(shimGroup: string): Promise<void> {
    const body = withShimGroup({ Image: image, Cmd: ["sleep", "3600"], NetworkDisabled: true }, shimGroup);
    const container = await this.#docker.createContainer(body);
    this.#containers.push(container);
    await container.start();
  }

  async remove(): Promise<void> {
    await Promise.all(this.#containers.map((container) => container.remove({ force: true })));
    this.#containers = [];
  }
}
