/**
 * Manages the contents of `image` volumes. Docker before version 28 cannot mount an image, so each image is unpacked
 * once into IMAGE-ID/root and shared between pods. Each pod that uses the image has an entry in IMAGE-ID/users, and the
 * image's directory is removed together with the last entry.
 */
import { describeError } from "../../env/log.ts";
import type { ContainerRuntime } from "../container/runtime.ts";
import { KeyedMutex } from "../csi/keyed_mutex.ts";
import type { PodFiles } from "../host.ts";
import { VolumeError } from "./volume_error.ts";

const userEntryName = (podUid: string, volume: string) => `${podUid}_${volume}`;

export class UnpackedImages {
  readonly #files: PodFiles;
  readonly #runtime: Pick<ContainerRuntime, "unpackImage">;
  readonly #directory: string;
  readonly #mutex = new KeyedMutex();

  constructor(files: PodFiles, runtime: Pick<ContainerRuntime, "unpackImage">, directory: string) {
    this.#files = files;
    this.#runtime = runtime;
    this.#directory = directory;
  }

  /** Returns the path of a volume that is already set up. A pod keeps the same image even if the tag has moved. */
  async find(podUid: string, volume: string): Promise<string | undefined> {
    for (const name of await this.#files.list(this.#directory)) {
      const imageDirectory = `${this.#directory}/${name}`;
      const isUsedByPod =
        (await this.#files.kindOf(`${imageDirectory}/users/${userEntryName(podUid, volume)}`)) !== undefined;
      if (isUsedByPod && (await this.#files.kindOf(`${imageDirectory}/root`)) !== undefined)
        return `${imageDirectory}/root`;
    }
    return undefined;
  }

  /** Unpacks the image if necessary, and returns the volume's path. Throws VolumeError on failure. */
  setUp(podUid: string, volume: string, imageId: string, signal: AbortSignal): Promise<string> {
    const files = this.#files;
    const name = imageId.replace(/\W/g, "-");
    const imageDirectory = `${this.#directory}/${name}`;
    return this.#mutex.run(name, async () => {
      try {
        // Allow only the root user to enter the directory, because an image may contain setuid files that host users
        // must not run.
        await files.makeDirectory(this.#directory, 0o700);
        if ((await files.kindOf(`${imageDirectory}/root`)) === undefined) {
          await files.removeTree(`${imageDirectory}/partial`);
          await files.makeDirectory(`${imageDirectory}/partial`, 0o755);
          await this.#runtime.unpackImage(imageId, `${imageDirectory}/partial`, signal);
          await files.moveDirectory(`${imageDirectory}/partial`, `${imageDirectory}/root`);
        }
        await files.writeFile(`${imageDirectory}/users/${userEntryName(podUid, volume)}`, new Uint8Array(), 0o600);
        return `${imageDirectory}/root`;
      } catch (error) {
        await this.#removeIfUnused(imageDirectory).catch(() => undefined);
        throw new VolumeError(volume, describeError(error), error);
      }
    });
  }

  /** Releases the pod's images. Its containers must have stopped. */
  release(podUid: string): Promise<void> {
    return this.#release((uid) => uid === podUid, false);
  }

  /** Releases the images of pods that no longer exist, and removes leftovers from a crash. Called at startup. */
  sweep(isGone: (podUid: string) => boolean): Promise<void> {
    return this.#release(isGone, true);
  }

  async #release(matches: (podUid: string) => boolean, checkAllImages: boolean): Promise<void> {
    const files = this.#files;
    for (const name of await files.list(this.#directory)) {
      const imageDirectory = `${this.#directory}/${name}`;
      const users = (await files.list(`${imageDirectory}/users`)).filter((user) => matches(user.split("_")[0] ?? ""));
      if (users.length === 0 && !checkAllImages) continue;
      await this.#mutex.run(name, async () => {
        for (const user of users) await files.removeTree(`${imageDirectory}/users/${user}`);
        await this.#removeIfUnused(imageDirectory);
      });
    }
  }

  async #removeIfUnused(imageDirectory: string): Promise<void> {
    if ((await this.#files.list(`${imageDirectory}/users`)).length > 0) return;
    // Rename before deleting, so that a crash cannot leave a partly deleted image that looks complete.
    await this.#files.moveDirectory(`${imageDirectory}/root`, `${imageDirectory}/partial`);
    await this.#files.removeTree(imageDirectory);
  }
}
