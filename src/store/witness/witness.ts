import { type Clock, sleep } from "../../env/clock.ts";
import { type Disk, DiskError } from "../../env/disk.ts";
import { describeError, type Log } from "../../env/log.ts";
import { stepWitness, type WitnessRecord } from "../../raft/raft.ts";
import type { Message } from "../../raft/types.ts";
import type { AssignedMembership, Member, MemberConnection } from "../cluster.ts";
import {
  clearRejoinRequired,
  isRejoinRequired,
  type KnownMembers,
  markRejoinRequired,
  readMembersFile,
  writeMembersFile,
} from "../membership/members_file.ts";
import type { ClusterOptions } from "../membership/peer_discovery.ts";
import { requestNewMemberId } from "../membership/rejoin.ts";
import type { PeerFrame } from "../replication/peer_message.ts";
import { Peers } from "../replication/peers.ts";
import { StoreError } from "../store.ts";
import { WitnessFile } from "./record_file.ts";

export interface WitnessOptions {
  readonly disk: Disk;
  readonly clock: Clock;
  readonly log: Log;
  /** An absolute path, created if it does not exist. Nothing else may write to it. */
  readonly directory: string;
  readonly cluster: ClusterOptions;
  /** The member ID and member list with which a new witness joins the cluster. */
  readonly slot?: AssignedMembership;
  /** Handles the requests that servers send with `ClusterStore.callWitness`. Only voting servers may send them. */
  readonly onCall?: (request: Uint8Array) => Promise<Uint8Array>;
  /** Called when the witness stops permanently. The process should restart. */
  readonly onFailure?: (error: Error) => void;
}

export interface Witness {
  readonly memberId: bigint;
  readonly clusterId: bigint;
  /** The listening port, or 0 if the witness only makes outgoing connections. */
  readonly port: number;
  /** The witness's durable state. */
  readonly record: WitnessRecord;
  /** The member list that the witness last received. */
  members(): readonly Member[];
  connections(): readonly MemberConnection[];
  /**
   * Whether the other members reject this witness's connections, which suggests that the witness was removed without
   * being notified. If the witness is notified, it stops with a `WitnessRemoved` error instead.
   */
  appearsRemoved(): boolean;
  /** Always returns false, because a witness has no log in which its removal could be applied. */
  hasAppliedRemoval(): boolean;
  close(): Promise<void>;
}

export class WitnessRemoved extends Error {
  override readonly name = "WitnessRemoved";
}

/** The maximum number of messages queued during a write. Raft resends dropped messages. */
const maxQueuedMessages = 256;
const callTimeoutMs = 2000;
const retryMs = 1000;
/**
 * The witness rejoins the cluster if, for this long, every message that it receives is addressed to another member ID.
 * No message stays in flight this long, so delayed messages alone cannot trigger a rejoin.
 */
const wrongIdTimeoutMs = 8000;

/** Whether the directory belongs to a witness that has already joined a cluster. */
export async function containsWitness(disk: Disk, directory: string): Promise<boolean> {
  return (await readMembersFile(disk, directory)) !== undefined;
}

/**
 * Starts a witness: a member that votes but stores no data. A witness that has lost its record (its durable Raft state)
 * first requests a new member ID. Throws InvalidArgument in two cases:
 * - The directory has no witness, and `options.slot` is absent.
 * - The witness's key no longer belongs to a member.
 */
export async function startWitness(options: WitnessOptions): Promise<Witness> {
  const { disk, directory, slot, log, cluster } = options;
  await disk.makeDirectory(directory);
  if (slot !== undefined) return WitnessProcess.start(options, await initializeWitness(disk, directory, slot), slot);
  const knownMembers = await readMembersFile(disk, directory);
  if (knownMembers === undefined)
    throw new StoreError("InvalidArgument", `There is no witness in ${directory}: it has to join a cluster first`);
  const file = await openRecordFile(disk, directory, knownMembers).catch((error: unknown) => {
    if (!(error instanceof StoreError && error.code === "Corrupt")) throw error;
    log.error("the witness's record is unusable; rejoining with a new member ID", { error: describeError(error) });
  });
  if (file !== undefined) return WitnessProcess.start(options, file, knownMembers);
  const newMembership = await requestNewMemberId(knownMembers, cluster, options, "witness");
  return WitnessProcess.start(options, await initializeWitness(disk, directory, newMembership), newMembership);
}

async function openRecordFile(disk: Disk, directory: string, { clusterId }: KnownMembers): Promise<WitnessFile> {
  if (await isRejoinRequired(disk, directory))
    throw new StoreError(
      "Corrupt",
      `The witness in ${directory} is no longer a valid member and must rejoin the cluster`,
    );
  const file = await WitnessFile.open(disk, directory);
  if (file.identity.clusterId === clusterId) return file;
  await file.close();
  throw new StoreError("Corrupt", `The witness's record in ${directory} belongs to a different cluster`);
}

/**
 * Creates the files of a new witness. The record is written first, because the members file marks the directory as
 * initialized.
 */
async function initializeWitness(disk: Disk, directory: string, membership: AssignedMembership): Promise<WitnessFile> {
  const file = await WitnessFile.create(disk, directory, membership);
  await writeMembersFile(disk, directory, membership);
  await clearRejoinRequired(disk, directory);
  return file;
}

/** A witness that runs as a process and stores its record on disk. */
class WitnessProcess implements Witness {
  readonly memberId: bigint;
  readonly clusterId: bigint;
  readonly #options: WitnessOptions;
  readonly #file: WitnessFile;
  readonly #shutdown = new AbortController();
  #peers: Peers | undefined;
  #members: readonly Member[];
  /** The log index at which the member list in `#members` was current. */
  #membersIndex = 0;
  #queue: Message[] = [];
  #queueProcessing: Promise<void> | undefined;
  #pendingMembersWrite: Promise<void> = Promise.resolve();
  /** Set while the witness is reporting a changed address or name. */
  #pendingNameAndAddressReport: Promise<void> | undefined;
  /**
   * The time at which messages for another member ID began to arrive. A correctly addressed message resets it to
   * undefined.
   */
  #wrongIdSinceMs: number | undefined;
  /** Whether the leader has rejected the name that this process was started with. */
  #isNameRejected = false;
  #isStopped = false;

  static async start(options: WitnessOptions, file: WitnessFile, knownMembers: KnownMembers): Promise<WitnessProcess> {
    const witness = new WitnessProcess(options, file, knownMembers.members);
    if (file.repaired) options.log.warn("one of the two copies of the witness's record was damaged; rewriting it");
    try {
      await witness.#open();
    } catch (error) {
      await file.close();
      throw error;
    }
    const { term, lastIndex } = file.record;
    // The log field `mark` is the index of the last entry that the witness acknowledged.
    options.log.info("the witness is running", { member: witness.memberId.toString(16), term, mark: lastIndex });
    return witness;
  }

  private constructor(options: WitnessOptions, file: WitnessFile, members: readonly Member[]) {
    this.#options = options;
    this.#file = file;
    this.#members = members;
    ({ memberId: this.memberId, clusterId: this.clusterId } = file.identity);
  }

  async #open(): Promise<void> {
    const { cluster, clock, log } = this.#options;
    this.#peers = await Peers.open({
      clock,
      log,
      link: cluster.link,
      network: {
        listen: cluster.listen,
        identity: cluster.identity,
        clusterId: () => this.clusterId,
        build: cluster.build,
      },
      publicKey: cluster.publicKey,
      inbox: {
        raft: (message) => this.#receive(message),
        frame: (_from, frame) => this.#receiveFrame(frame),
        call: async (from, call) => {
          const { onCall } = this.#options;
          const isServer = this.#members.some(({ publicKey, role }) => publicKey === from && role === "voter");
          // An "opaque" call carries bytes that the store passes on without interpreting them.
          if (call.type === "opaque" && isServer && onCall) return { type: "opaque", bytes: await onCall(call.bytes) };
          throw new StoreError("Unavailable", "A witness holds no data: use another member");
        },
        onDisconnected: () => undefined,
        onConnected: () => undefined,
      },
    });
    this.#peers.setMembers(this.#members);
  }

  get port(): number {
    return this.#peers?.port ?? 0;
  }

  get record(): WitnessRecord {
    return this.#file.record;
  }

  members(): readonly Member[] {
    return this.#members;
  }

  connections(): readonly MemberConnection[] {
    return this.#peers?.connections() ?? [];
  }

  appearsRemoved(): boolean {
    return this.#peers?.isRejectedByPeers === true;
  }

  hasAppliedRemoval(): boolean {
    return false;
  }

  // Consensus

  #receive(message: Message): void {
    if (this.#isStopped) return;
    if (message.to !== this.memberId) {
      this.#onWrongId();
      return;
    }
    this.#wrongIdSinceMs = undefined;
    if (this.#queue.length < maxQueuedMessages) this.#queue.push(message);
    this.#queueProcessing ??= this.#processQueue();
  }

  /** Processes queued messages in batches with one write each. Replies are sent only after the record is durable. */
  async #processQueue(): Promise<void> {
    try {
      while (this.#queue.length > 0 && !this.#isStopped) {
        const { record: storedRecord, version } = await this.#file.read();
        let record = storedRecord;
        const replies: Message[] = [];
        for (const message of this.#queue.splice(0)) {
          const step = stepWitness(this.memberId, record, message);
          record = step.record;
          if (step.reply !== undefined) replies.push(step.reply);
        }
        if (record !== storedRecord && !(await this.#file.swap(version, record)))
          throw new StoreError("Unavailable", "Another writer has modified the witness's record");
        if (this.#isStopped) return;
        for (const reply of replies) this.#peers?.send(reply);
      }
    } catch (error) {
      this.#fail(error);
    } finally {
      this.#queueProcessing = undefined;
    }
  }

  /**
   * Handles a message addressed to another member ID. If such messages keep arriving, the cluster knows this witness
   * under that other ID, and the witness must rejoin. This can happen if an earlier rejoin request was granted, but the
   * response with the new ID arrived too late.
   */
  #onWrongId(): void {
    const { clock, disk, directory, log } = this.#options;
    const nowMs = clock.monotonicMs();
    this.#wrongIdSinceMs ??= nowMs;
    if (nowMs - this.#wrongIdSinceMs < wrongIdTimeoutMs) return;
    this.#wrongIdSinceMs = undefined;
    const error = new StoreError(
      "Unavailable",
      "The other members know this witness by a different ID, so it is rejoining the cluster",
    );
    void markRejoinRequired(disk, directory).then(
      () => this.#fail(error),
      (cause: unknown) =>
        log.warn("cannot record that this witness must rejoin the cluster", { error: describeError(cause) }),
    );
  }

  // Members

  #receiveFrame(frame: Exclude<PeerFrame, { readonly kind: "raft" | "call" | "answer" }>): void {
    if (frame.kind !== "members" || this.#isStopped || frame.index < this.#membersIndex) return;
    const { members, index } = frame;
    const ownMember = members.find(({ id }) => id === this.memberId);
    const { publicKey } = this.#options.cluster;
    if (ownMember === undefined) {
      // The list lacks this witness's ID. There are two cases:
      // - The list also lacks the witness's public key. The witness was removed.
      // - The list has the key under another ID. Ignore the list, because it may date from before the witness rejoined.
      //   If the cluster really uses that other ID now, `#onWrongId` detects it.
      if (!members.some((member) => member.publicKey === publicKey)) this.#stopAsRemoved();
      return;
    }
    this.#membersIndex = index;
    const hasChanged = !sameMembers(members, this.#members);
    this.#members = members;
    this.#peers?.setMembers(members);
    if (hasChanged) this.#saveMembers();
    if (!this.#isOwnEntryCurrent()) this.#pendingNameAndAddressReport ??= this.#reportNameAndAddress();
  }

  /** Saves the member list, so that the witness can find its peers after a restart. */
  #saveMembers(): void {
    const { disk, directory, log } = this.#options;
    const knownMembers = { clusterId: this.clusterId, members: this.#members };
    this.#pendingMembersWrite = this.#pendingMembersWrite
      .then(() => writeMembersFile(disk, directory, knownMembers))
      .catch((error: unknown) => log.debug("cannot save the member list", { error: describeError(error) }));
  }

  #isOwnEntryCurrent(): boolean {
    const ownMember = this.#members.find(({ id }) => id === this.memberId);
    const { name, peerAddresses } = this.#options.cluster.self;
    if (ownMember === undefined) return true;
    return (ownMember.name === name || this.#isNameRejected) && ownMember.peerAddresses.join() === peerAddresses.join();
  }

  /** Reports a changed address or name. Tries each connected member, because the witness does not know the leader. */
  async #reportNameAndAddress(): Promise<void> {
    const { clock, log, cluster } = this.#options;
    const member: Member = { ...cluster.self, id: this.memberId, publicKey: cluster.publicKey, role: "witness" };
    while (!this.#isStopped && !this.#isOwnEntryCurrent()) {
      for (const { id, connected } of this.connections()) {
        if (!connected || this.#peers === undefined) continue;
        try {
          const response = await this.#peers.call(id, { type: "update", member }, callTimeoutMs);
          if (response.type === "done") break;
          if (response.type === "error" && response.error.code === "InvalidArgument") {
            this.#handleRejectedRename(response.error);
            break;
          }
        } catch (error) {
          log.debug("cannot update this witness's address through a member", { error: describeError(error) });
        }
      }
      await sleep(clock, retryMs, this.#shutdown.signal);
    }
    this.#pendingNameAndAddressReport = undefined;
  }

  /** Handles a rejected rename. The witness continues to vote, because the cluster may depend on it. */
  #handleRejectedRename(error: StoreError): void {
    const name = this.#members.find(({ id }) => id === this.memberId)?.name;
    if (!this.#isNameRejected)
      this.#options.log.warn("cannot rename this witness; it keeps its name", { name, error: error.message });
    this.#isNameRejected = true;
  }

  #stopAsRemoved(): void {
    this.#fail(new WitnessRemoved("This witness was removed from the cluster"));
  }

  // Shutdown

  #fail(error: unknown): void {
    if (this.#isStopped) return;
    const { log, onFailure } = this.#options;
    const failure = error instanceof Error ? error : new Error(describeError(error));
    log.error("the witness has stopped", { error: describeError(error) });
    void this.close();
    onFailure?.(failure);
  }

  async close(): Promise<void> {
    if (this.#isStopped) return;
    this.#isStopped = true;
    this.#shutdown.abort();
    await this.#peers?.close();
    await this.#queueProcessing;
    await this.#pendingMembersWrite;
    await this.#file.close().catch((error: unknown) => {
      if (!(error instanceof DiskError)) throw error;
    });
  }
}

function sameMembers(listA: readonly Member[], listB: readonly Member[]): boolean {
  const text = (members: readonly Member[]) =>
    JSON.stringify(members.map(({ id, ...rest }) => ({ ...rest, id: id.toString(16) })));
  return text(listA) === text(listB);
}
