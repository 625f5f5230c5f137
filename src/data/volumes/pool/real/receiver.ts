/**
 * Receives a `btrfs send` stream from another node and stores it as a snapshot. The snapshot gets its final name only
 * when it is complete.
 */

import { PoolError, type Snapshot } from "../pool.ts";
import { receiveStream, showSubvolume, syncFileSystem } from "./btrfs.ts";
import { exists, mkdir, rename } from "./files.ts";
import { canReceiveHoles, withHoles } from "./holes.ts";
import type { IncomingStream } from "./incoming.ts";
import type { Scrubber } from "./scrubber.ts";
import type { PoolSpaceManager } from "./space.ts";
import { removeWithSubvolumes } from "./subvolume_removal.ts";
import { type Subvolumes, toSnapshot } from "./subvolumes.ts";

function translateNoSpaceError(error: unknown, root: string): unknown {
  const isFull = error instanceof Error && "code" in error && error.code === "ENOSPC";
  return isFull ? new PoolError("NoSpace", `the pool at ${root} is full`, { cause: error }) : error;
}

export class Receiver {
  readonly #subvolumes: Subvolumes;
  readonly #space: PoolSpaceManager;
  readonly #scrubber: Scrubber;
  /** Whether the installed btrfs tools can receive holes (the unallocated ranges of sparse files). */
  #canReceiveHoles = false;

  constructor(subvolumes: Subvolumes, space: PoolSpaceManager, scrubber: Scrubber) {
    this.#subvolumes = subvolumes;
    this.#space = space;
    this.#scrubber = scrubber;
  }

  async receive(
    volume: string,
    name: string,
    stream: AsyncIterable<Uint8Array>,
    signal: AbortSignal,
  ): Promise<Snapshot> {
    await this.#subvolumes.open({ mayCreate: true });
    // Use a separate lock instead of the volume's main lock, because receiving a stream can take hours.
    return this.#subvolumes.locks.run(`receive ${volume}`, () =>
      this.#space.incomingStreams.track(volume, (transfer) => this.#receive(transfer, name, stream, signal)),
    );
  }

  async #receive(transfer: IncomingStream, name: string, stream: AsyncIterable<Uint8Array>, signal: AbortSignal) {
    const { volume, abortController } = transfer;
    const incomingDirectory = `${this.#subvolumes.directoryOf(volume)}/incoming`;
    const replacesDamagedSnapshot = (await this.#scrubber.snapshotsWithDamageFlags(volume)).some(
      (each) => each.name === name && each.isDamaged,
    );
    if (!replacesDamagedSnapshot) await this.#subvolumes.checkSnapshotNameFree(volume, name);
    this.#canReceiveHoles ||= await canReceiveHoles();
    const abort = () => abortController.abort(signal.reason);
    signal.addEventListener("abort", abort);
    if (signal.aborted) abort();
    try {
      await removeWithSubvolumes(incomingDirectory);
      await mkdir(incomingDirectory, { recursive: true, mode: 0o700 });
      const limitedStream = this.#space.incomingStreams.withSpaceLimit(
        transfer,
        this.#canReceiveHoles ? withHoles(stream) : stream,
      );
      await receiveStream(incomingDirectory, limitedStream, abortController.signal);
      const subvolume = (await exists(`${incomingDirectory}/data`))
        ? await showSubvolume(`${incomingDirectory}/data`)
        : undefined;
      if (subvolume?.receivedUuid === undefined || !subvolume.isReadOnly)
        throw new PoolError("BadStream", `the stream for volume ${volume} ended before its snapshot was complete`);
      await syncFileSystem(incomingDirectory);
      await this.#subvolumes.withVolumeLockAndSync(volume, async () => {
        const isDamaged = await this.#scrubber.createDamagePredicate(volume);
        const parent = (await this.#subvolumes.listSnapshots(volume)).find(
          ([, { uuid }]) => uuid === subvolume.parentUuid,
        );
        if (parent !== undefined && isDamaged(...parent))
          throw new PoolError("BadStream", `the copy of volume ${volume} is damaged, so it must be sent in full`);
        if (replacesDamagedSnapshot) await removeWithSubvolumes(this.#subvolumes.snapshotDirectory(volume, name));
        await mkdir(`${this.#subvolumes.directoryOf(volume)}/snapshots`, { recursive: true, mode: 0o700 });
        await rename(incomingDirectory, this.#subvolumes.snapshotDirectory(volume, name));
      });
      return toSnapshot(name, subvolume);
    } catch (error) {
      // If this cleanup fails too, the next call to `receive` removes the directory.
      await removeWithSubvolumes(incomingDirectory).catch(() => undefined);
      const cause =
        abortController.signal.reason instanceof PoolError
          ? abortController.signal.reason
          : translateNoSpaceError(error, this.#subvolumes.root);
      const isFull = cause instanceof PoolError && cause.code === "NoSpace";
      if (isFull && transfer.writtenBytes > 0) await this.#space.reclaimDeletedSpace().catch(() => undefined);
      throw cause;
    } finally {
      signal.removeEventListener("abort", abort);
    }
  }
}
