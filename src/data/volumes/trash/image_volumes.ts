/**
 * Lets the trash store "image volumes" (see node/image_volumes). If a Compose service's image declares a VOLUME path,
 * that path is stored in a Docker volume, which is called an image volume. The term is unrelated to Kubernetes' `image`
 * volume source.
 */

import type { Disk } from "../../../env/disk.ts";
import type { PersistentVolume } from "../../../kinds/core/persistent_volume.ts";
import type { Observed } from "../../../kinds/kind.ts";
import type { DockerVolumes } from "../../../node/image_volumes/docker_volumes.ts";
import type { StorageDirectories } from "../../../node/local_path/storage_directories.ts";
import { imageVolumeOf } from "../../../wherry_api/storage/image_volumes.ts";
import { parentOf } from "../paths.ts";
import { dockerStorageName, type Trash } from "./trash.ts";

interface Options {
  readonly trash: Trash;
  readonly docker: DockerVolumes;
  readonly disk: Disk;
  readonly directories: StorageDirectories;
}

/** Registers Docker volumes with the trash. Returns an idempotent function that moves a volume's data to the trash. */
export function setUpImageVolumeTrash({ trash, docker, disk, directories }: Options) {
  trash.registerStorage(dockerStorageName, {
    remove: (path) => directories.remove(path),
    prepareRecovery: ({ originalPath }) => disk.makeDirectory(parentOf(originalPath)),
    async afterRecovery({ volume }) {
      // Re-create the Docker volume. Docker keeps the recovered files that are already in the volume's directory.
      const imageVolume = imageVolumeOf(volume);
      if (imageVolume !== undefined) await docker.ensure(imageVolume.dockerVolume);
    },
  });
  return async (volume: Observed<PersistentVolume>): Promise<void> => {
    const name = imageVolumeOf(volume)?.dockerVolume;
    if (name === undefined || !(await docker.exists(name))) return;
    // Get the path from Docker, so that editing a PersistentVolume cannot send an arbitrary directory to the trash.
    await trash.put({ path: await docker.ensure(name), volume, reason: "deleted" });
  };
}
