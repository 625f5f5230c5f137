/**
 * The data needed to tear down a CSI volume, stored in vol_data.json next to the volume. It is on disk because, at
 * teardown, the API objects may be gone and Wherry may have restarted. The file is written before the first call to the
 * driver, and removed after the driver has released the volume. It uses Kubernetes' field names, because some drivers
 * read it.
 */
import { z } from "zod";
import type { PodFiles } from "../host.ts";

const volumeDataSchema = z.looseObject({
  driverName: z.string(),
  volumeHandle: z.string(),
  specVolID: z.string(),
  volumeLifecycleMode: z.enum(["Persistent", "Ephemeral"]),
  attachmentID: z.string().optional(),
  nodeName: z.string(),
  // The remaining fields are Wherry extensions to Kubernetes' format.
  /** True if the volume must be attached to the node. Such a volume is listed in the Node's `volumesInUse`. */
  isAttachable: z.boolean(),
  stagingPath: z.string().optional(),
  targetPath: z.string().optional(),
});
export type VolumeData = z.infer<typeof volumeDataSchema>;

const maxBytes = 64 << 10;
const csiDirectoryOf = (podDirectory: string) => `${podDirectory}/volumes/kubernetes.io~csi`;
const encoder = new TextEncoder();
const decoder = new TextDecoder();

export class VolumeDataFiles {
  readonly #files: PodFiles;

  constructor(files: PodFiles) {
    this.#files = files;
  }

  async write(podDirectory: string, data: VolumeData): Promise<void> {
    const content = encoder.encode(JSON.stringify(data));
    await this.#files.writeFile(`${csiDirectoryOf(podDirectory)}/${data.specVolID}/vol_data.json`, content, 0o600);
  }

  /**
   * Lists one pod's volumes. Throws if a data file cannot be read, because a volume cannot be released without its data
   * file.
   */
  async list(podDirectory: string): Promise<VolumeData[]> {
    const volumes: VolumeData[] = [];
    for (const name of await this.#files.list(csiDirectoryOf(podDirectory))) {
      const path = `${csiDirectoryOf(podDirectory)}/${name}/vol_data.json`;
      const content = await this.#files.readFile(path, maxBytes);
      // Skip a missing or empty file, because its volume is not mounted. Either setup has not begun, teardown has
      // finished, or a power failure lost both the file and the mount.
      if (content === undefined || content.length === 0) continue;
      try {
        volumes.push(volumeDataSchema.parse(JSON.parse(decoder.decode(content))));
      } catch (cause) {
        throw new Error(`Cannot read ${path}`, { cause });
      }
    }
    return volumes;
  }

  /** Lists the volumes of all pods. */
  async listAll(podsDirectory: string): Promise<{ readonly podDirectory: string; readonly data: VolumeData }[]> {
    const podDirectories = (await this.#files.list(podsDirectory)).map((uid) => `${podsDirectory}/${uid}`);
    const found = await Promise.all(
      podDirectories.map(async (podDirectory) =>
        (await this.list(podDirectory)).map((data) => ({ podDirectory, data })),
      ),
    );
    return found.flat();
  }

  /** Removes the data file and the volume's directory. Throws if the directory contains anything else. */
  async remove(podDirectory: string, { specVolID }: VolumeData): Promise<void> {
    const directory = `${csiDirectoryOf(podDirectory)}/${specVolID}`;
    await this.#files.removeTree(`${directory}/vol_data.json`);
    // `unmount` also removes an empty directory, even if nothing is mounted there.
    await this.#files.unmount(directory);
  }
}
