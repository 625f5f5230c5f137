import type { Disk, DiskFile } from "../../env/disk.ts";
import { describeError, type Log } from "../../env/log.ts";
import type { MemberId, Message } from "../../raft/types.ts";
import { crc32 } from "../checksum.ts";
import type { PeerFrame } from "../replication/peer_message.ts";
import { type LoadedSnapshot, readSnapshotFile, snapshotPath } from "./snapshot.ts";

type InstallMessage = Extract<Message, { readonly type: "installSnapshot" }>;
type Offer = Extract<PeerFrame, { readonly kind: "snapshotOffer" }>;
type Chunk = Extract<PeerFrame, { readonly kind: "snapshotChunk" }>;
type Progress = Extract<PeerFrame, { readonly kind: "snapshotProgress" }>;

export interface SnapshotTransferOptions {
  readonly disk: Disk;
  readonly log: Log;
  /** The directory that contains the snapshot file. */
  readonly directory: string;
  readonly send: (to: MemberId, frame: PeerFrame) => boolean;
  /** Called when an outgoing transfer has completed or failed. */
  readonly onSendFinished: (to: MemberId, delivered: boolean) => void;
  /** Called when this member's own snapshot turns out to be corrupt, so that a new one is written. */
  readonly onCorrupt: () => void;
  /** Called once a peer's snapshot is durable and verified. `message` should be passed to Raft. */
  readonly onReceived: (message: InstallMessage) => void;
}

interface OutgoingTransfer {
  readonly message: InstallMessage;
  readonly file: DiskFile;
  readonly length: number;
  /** The offset of the next chunk to send. */
  nextOffset: number;
  /** Ticks since the receiver's last message. */
  silentTicks: number;
  /** Whether the offer was sent again. If so, sending resumes at the offset in the receiver's next message. */
  offeredAgain: boolean;
}

interface IncomingTransfer {
  readonly from: MemberId;
  readonly message: InstallMessage;
  readonly length: number;
  readonly path: string;
  readonly file: DiskFile;
  /** The number of bytes written. */
  offset: number;
}

/** The chunk size. Chunks are small so that they do not delay Raft messages on the same connection. */
const chunkBytes = 128 * 1024;
/** The maximum number of unacknowledged bytes. */
const windowBytes = 4 * chunkBytes;
const silenceTimeoutTicks = 50;
const incomingPrefix = "incoming-";

/**
 * Transfers snapshots between members (Raft thesis §5). The sender offers a snapshot. The receiver fetches it in
 * checksummed chunks at its own pace, and verifies the file before passing it to Raft. An interrupted transfer resumes,
 * even after a restart, because the partial file's name identifies the snapshot. A file that fails verification is
 * fetched again.
 */
export class SnapshotTransfer {
  readonly #options: SnapshotTransferOptions;
  readonly #outgoing = new Map<MemberId, OutgoingTransfer>();
  #incoming: IncomingTransfer | undefined;
  /** The verified snapshot that was passed to Raft. */
  #verifiedSnapshot: { readonly path: string; readonly index: number; readonly loaded: LoadedSnapshot } | undefined;
  /** Serializes the handling of frames, because it involves file I/O. */
  #work: Promise<void> = Promise.resolve();
  /** The last failure, so that a persistent failure is logged as a warning only once. */
  #loggedFailure = "";
  #closed = false;

  constructor(options: SnapshotTransferOptions) {
    this.#options = options;
  }

  /** Starts sending this member's snapshot for an `installSnapshot` message. */
  offer(message: InstallMessage): void {
    void this.#enqueue(async () => {
      const { to } = message;
      await this.#closeOutgoing(to);
      const file = await this.#options.disk.open(snapshotPath(this.#options.directory));
      const length = await file.size();
      this.#outgoing.set(to, { message, file, length, nextOffset: 0, silentTicks: 0, offeredAgain: false });
      if (!this.#sendOffer(message, length)) await this.#failOutgoing(to);
    });
  }

  #sendOffer({ to, snapshot, term }: InstallMessage, length: number): boolean {
    return this.#options.send(to, { kind: "snapshotOffer", snapshot, term, length });
  }

  receive(from: MemberId, self: MemberId, frame: Offer | Chunk | Progress): void {
    void this.#enqueue(async () => {
      if (frame.kind === "snapshotProgress") await this.#handleProgress(from, frame);
      else await this.#handleIncoming(from, self, frame);
    });
  }

  /**
   * Handles an offer or a chunk. Any failure, such as a full disk, is reported to the sender, which then repeats its
   * offer.
   */
  async #handleIncoming(from: MemberId, self: MemberId, frame: Offer | Chunk): Promise<void> {
    try {
      if (frame.kind === "snapshotOffer") await this.#handleOffer(from, self, frame);
      else await this.#handleChunk(from, frame);
    } catch (error) {
      const index = frame.kind === "snapshotOffer" ? frame.snapshot.index : frame.index;
      this.#options.send(from, { kind: "snapshotProgress", index, offset: 0, state: "refused" });
      throw error;
    }
  }

  /** Fails outgoing transfers whose receiver has gone silent, for example because a frame was lost. */
  tick(): void {
    for (const [to, outgoing] of this.#outgoing) {
      if (++outgoing.silentTicks % silenceTimeoutTicks !== 0) continue;
      // If all chunks were sent, the receiver may still be verifying the file, so do not fail yet. Repeat the offer
      // instead, in case the receiver's reply was lost.
      const isAwaitingVerification =
        outgoing.nextOffset === outgoing.length && outgoing.silentTicks < 10 * silenceTimeoutTicks;
      if (isAwaitingVerification && this.#sendOffer(outgoing.message, outgoing.length)) outgoing.offeredAgain = true;
      else void this.#enqueue(() => this.#failOutgoing(to));
    }
  }

  #enqueue(step: () => Promise<void>): Promise<void> {
    this.#work = this.#work.then(async () => {
      if (this.#closed) return;
      try {
        await step();
      } catch (error) {
        const failure = describeError(error);
        const level = failure === this.#loggedFailure ? "debug" : "warn";
        this.#loggedFailure = failure;
        this.#options.log[level]("snapshot transfer failed; retrying", { error: failure });
      }
    });
    return this.#work;
  }

  /** Fails the transfer to a disconnected member. Raft offers the snapshot again later. */
  onDisconnected(id: MemberId): void {
    if (this.#outgoing.has(id)) void this.#enqueue(() => this.#failOutgoing(id));
  }

  // Sending

  async #handleProgress(from: MemberId, { index, offset, state }: Progress): Promise<void> {
    const outgoing = this.#outgoing.get(from);
    if (outgoing === undefined || outgoing.message.snapshot.index !== index) return;
    outgoing.silentTicks = 0;
    if (state !== "more") {
      await this.#closeOutgoing(from);
      if (state === "refused") await this.#verifyLocalSnapshot();
      this.#options.onSendFinished(from, state === "done");
      return;
    }
    // After a repeated offer, resume at the offset that the receiver reports. Otherwise, that offset may be lower than
    // `nextOffset` only because chunks are still in flight, so do not resend them.
    outgoing.nextOffset = outgoing.offeredAgain ? offset : Math.max(offset, outgoing.nextOffset);
    outgoing.offeredAgain = false;
    while (outgoing.nextOffset < outgoing.length && outgoing.nextOffset - offset < windowBytes) {
      const at = outgoing.nextOffset;
      const bytes = await outgoing.file.read(at, Math.min(chunkBytes, outgoing.length - at));
      const chunk: Chunk = { kind: "snapshotChunk", index, offset: at, checksum: crc32(bytes, at >>> 0), bytes };
      if (!this.#options.send(from, chunk)) return this.#failOutgoing(from);
      outgoing.nextOffset += bytes.length;
    }
  }

  /**
   * Verifies the local snapshot after a receiver has rejected it. If the file is corrupt, it must be rewritten, or it
   * would be resent and rejected forever.
   */
  async #verifyLocalSnapshot(): Promise<void> {
    const { disk, directory, log, onCorrupt } = this.#options;
    try {
      await readSnapshotFile(disk, snapshotPath(directory), { versions: "verifyOnly" });
    } catch (error) {
      log.error("this member's snapshot is damaged; writing a new one", { error: describeError(error) });
      onCorrupt();
    }
  }

  async #failOutgoing(to: MemberId): Promise<void> {
    await this.#closeOutgoing(to);
    this.#options.onSendFinished(to, false);
  }

  async #closeOutgoing(to: MemberId): Promise<void> {
    const outgoing = this.#outgoing.get(to);
    this.#outgoing.delete(to);
    await outgoing?.file.close();
  }

  // Receiving

  async #handleOffer(from: MemberId, self: MemberId, { snapshot, term, length }: Offer): Promise<void> {
    const { disk, directory } = this.#options;
    const { index } = snapshot;
    const message: InstallMessage = { type: "installSnapshot", from, to: self, term, snapshot };
    const verified = this.#verifiedSnapshot;
    if (verified?.index === index && verified.loaded.bytes === length) return this.#deliverToRaft(message);
    await this.#incoming?.file.close();
    this.#incoming = undefined;
    const name = `${incomingPrefix}${from}-${index}-${snapshot.term}-${length}`;
    const path = `${directory}/${name}`;
    for (const other of await disk.list(directory))
      if (other.startsWith(incomingPrefix) && other !== name) await disk.remove(`${directory}/${other}`);
    const file = await disk.open(path, { create: true });
    const offset = Math.min(await file.size(), length);
    this.#incoming = { from, message, length, path, file, offset };
    if (offset === length) await this.#complete(this.#incoming);
    else this.#options.send(from, { kind: "snapshotProgress", index, offset, state: "more" });
  }

  async #handleChunk(from: MemberId, { index, offset, checksum, bytes }: Chunk): Promise<void> {
    const incoming = this.#incoming;
    if (incoming === undefined || incoming.from !== from || incoming.message.snapshot.index !== index) return;
    if (offset !== incoming.offset) return;
    if (crc32(bytes, offset >>> 0) !== checksum || offset + bytes.length > incoming.length) {
      this.#options.send(from, { kind: "snapshotProgress", index, offset, state: "refused" });
      return;
    }
    await incoming.file.write(offset, bytes);
    incoming.offset += bytes.length;
    if (incoming.offset === incoming.length) return this.#complete(incoming);
    this.#options.send(from, { kind: "snapshotProgress", index, offset: incoming.offset, state: "more" });
  }

  async #complete(incoming: IncomingTransfer): Promise<void> {
    const { disk, log } = this.#options;
    const { message, path, file, from, length } = incoming;
    const { index } = message.snapshot;
    this.#incoming = undefined;
    try {
      await file.sync();
    } catch (error) {
      // Discard the file instead of retrying. After a failed fsync, the kernel marks the pages clean, so a second fsync
      // would succeed without writing them.
      await file.close();
      await disk.remove(path);
      throw error;
    }
    await file.close();
    let loaded: LoadedSnapshot | undefined;
    try {
      loaded = await readSnapshotFile(disk, path);
    } catch (error) {
      log.warn("a snapshot from a peer is damaged; fetching it again", { error: describeError(error) });
    }
    if (loaded === undefined || loaded.state.index !== index) {
      await disk.remove(path);
      this.#options.send(from, { kind: "snapshotProgress", index, offset: length, state: "refused" });
      return;
    }
    this.#loggedFailure = "";
    this.#verifiedSnapshot = { path, index, loaded };
    this.#deliverToRaft(message);
  }

  #deliverToRaft(message: InstallMessage): void {
    this.#options.onReceived(message);
    const { index } = message.snapshot;
    this.#options.send(message.from, { kind: "snapshotProgress", index, offset: 0, state: "done" });
  }

  /** Durably replaces this member's snapshot with the one that Raft has accepted. */
  async install(index: number): Promise<LoadedSnapshot> {
    const verified = this.#verifiedSnapshot;
    if (verified?.index !== index) throw new Error(`There is no snapshot up to ${index} to install`);
    const { disk, directory } = this.#options;
    await disk.rename(verified.path, snapshotPath(directory));
    await disk.syncDirectory(directory);
    this.#verifiedSnapshot = undefined;
    return verified.loaded;
  }

  async close(): Promise<void> {
    this.#closed = true;
    await this.#work;
    for (const { file } of this.#outgoing.values()) await file.close();
    this.#outgoing.clear();
    await this.#incoming?.file.close();
  }
}
