/** The volumes of a simulated Docker daemon. Their contents are stored in the host's simulated files. */
import type { DockerVolumes, MountedVolume } from "../../node/image_volumes/docker_volumes.ts";
import type { SimDocker } from "./docker.ts";
import type { SimPodFiles } from "./host.ts";

export const volumeDirectory = (volume: string) => `/var/lib/docker/volumes/${volume}/_data`;

export class SimDockerVolumes implements DockerVolumes {
  /** The names of the named (not anonymous) volumes. */
  readonly namedVolumes = new Set<string>();
  /** The anonymous volumes that were kept when their containers were removed. */
  readonly keptAnonymousVolumes: string[] = [];
  readonly #docker: SimDocker;
  readonly #files: SimPodFiles;
  readonly #volumePathOf: (image: string) => string | undefined;

  /**
   * `volumePathOf` returns the path that an image declares as a VOLUME. It is not called if the image was built in the
   * simulation from a Dockerfile with a VOLUME instruction: the first such path is used instead.
   */
  constructor(docker: SimDocker, files: SimPodFiles, volumePathOf: (image: string) => string | undefined) {
    this.#docker = docker;
    this.#files = files;
    this.#volumePathOf = (image) => docker.builtImage(image)?.volumes[0] ?? volumePathOf(image);
    docker.volumePathOf = this.#volumePathOf;
  }

  /**
   * Lists the containers with their volumes. As in Docker, a container gets an anonymous volume at its image's VOLUME
   * path, unless something else is mounted there.
   */
  containers() {
    return [...this.#docker.containers].map(([id, { config, state }]) => {
      const { image, mounts, namedVolumes = [] } = config;
      const path = this.#volumePathOf(image)?.replace(/\/$/, "");
      const isMounted = [...mounts, ...namedVolumes].some(({ containerPath }) => containerPath === path);
      const anonymous = path === undefined || isMounted ? [] : [{ name: `anonymous-${id}`, containerPath: path }];
      const volumes: readonly MountedVolume[] = [...namedVolumes, ...anonymous];
      return { id, config, state, volumes };
    });
  }

  async newestContainer(podUid: string, name: string) {
    return this.containers().findLast(({ config }) => config.pod.uid === podUid && config.name === name);
  }

  async containersUsing(volume: string) {
    return this.containers().filter(({ volumes }) => volumes.some(({ name }) => name === volume));
  }

  async exists(volume: string): Promise<boolean> {
    return this.namedVolumes.has(volume);
  }

  async ensure(volume: string): Promise<string> {
    this.namedVolumes.add(volume);
    await this.#files.makeDirectory(volumeDirectory(volume), 0o755);
    return volumeDirectory(volume);
  }

  async remove(volume: string): Promise<void> {
    this.namedVolumes.delete(volume);
    await this.#files.removeTree(volumeDirectory(volume));
  }

  async removeContainerKeepingVolumes(id: string): Promise<void> {
    this.keptAnonymousVolumes.push(`anonymous-${id}`);
  }
}
