/** The trash for the Docker volumes behind the VOLUME paths of Compose services (node/image_volumes). */

import type { Disk } from "../../env/disk.ts";
import type { PersistentVolume } from "../../kinds/core/persistent_volume.ts";
import type { Observed } from "../../kinds/kind.ts";
import { imageVolumeOf } from "../../kinds/storage/image_volumes.ts";
import { isRecord } from "../../lib/record.ts";
import type { DockerVolumes } from "../../node/image_volumes/docker_volumes.ts";
import type { StorageDirectories } from "../../node/local_path/storage_directories.ts";
import { parentOf } from "../paths.ts";
import type { Trash } from "./trash.ts";

const storage = "docker-volume";

interface Options {
  readonly trash: Trash;
  readonly docker: DockerVolumes;
  readonly disk: Disk;
  readonly directories: StorageDirectories;
}

/** Registers the storage. Returns a function that moves a volume's data to the trash, and can be repeated. */
export function imageVolumeTrash({ trash, docker, disk, directories }: Options) {
  trash.registerStorage(storage, {
    remove: (path) => directories.remove(path),
    prepareRecovery: ({ originalPath }) => disk.makeDirectory(parentOf(originalPath)),
    async recovered({ volume }) {
      // Docker adopts the data that it finds in a new volume's directory.
      const record = imageVolumeOf(volume);
      if (record !== undefined) await docker.ensure(record.dockerVolume);
    },
  });
  return async (volume: Observed<PersistentVolume>): Promise<void> => {
    const name = imageVolumeOf(volume)?.dockerVolume;
    if (name === undefined || !(await docker.exists(name))) return;
    // DOCKER-ROOT/volumes/NAME/_data. The path comes from Docker, so that an edited object cannot name another one.
    const path = await docker.ensure(name);
    const volumes = parentOf(parentOf(path));
    const put = (baseDirectory: string) => trash.put({ path, volume, reason: "deleted", storage, baseDirectory });
    // Docker takes every directory in `volumes` for a volume, so the trash is there only if that is a separate mount.
    await put(parentOf(volumes)).catch((error: unknown) => {
      if (isRecord(error) && error.code === "EXDEV") return put(volumes);
      throw error;
    });
  };
}
