import { type Clock, sleep } from "../../env/clock.ts";
import { type Disk, DiskError } from "../../env/disk.ts";
import { describeError, type Log } from "../../env/log.ts";
import { stepWitness, type WitnessRecord } from "../../raft/raft.ts";
import type { Message } from "../../raft/types.ts";
import type { Member, MemberConnection, MemberSlot } from "../cluster.ts";
import {
  clearRejoinRequired,
  isRejoinRequired,
  type KnownMembers,
  markRejoinRequired,
  readMembersFile,
  writeMembersFile,
} from "../membership/members_file.ts";
import type { ClusterOptions } from "../membership/peer_discovery.ts";
import { requestMemberSlot } from "../membership/rejoin.ts";
import type { PeerFrame } from "../replication/peer_message.ts";
import { Peers } from "../replication/peers.ts";
import { StoreError } from "../store.ts";
import { WitnessFile } from "./record_file.ts";

export interface WitnessOptions {
  readonly disk: Disk;
  readonly clock: Clock;
  readonly log: Log;
  /** Absolute; made when it is not there. Nothing else may write to it. */
  readonly directory: string;
  readonly cluster: ClusterOptions;
  /** For an empty directory: the place that the others have made. */
  readonly slot?: MemberSlot;
  /** Serves `ClusterStore.callWitness`. Only voting servers can call it. */
  readonly onCall?: (request: Uint8Array) => Promise<Uint8Array>;
  /** The witness has stopped for good: the process should end and be started anew. */
  readonly onFailure?: (error: Error) => void;
}

export interface Witness {
  readonly memberId: bigint;
  readonly clusterId: bigint;
  /** Where it listens; 0 when it only calls. */
  readonly port: number;
  /** What is durable of it. */
  readonly record: WitnessRecord;
  /** As it was told. */
  members(): readonly Member[];
  connections(): readonly MemberConnection[];
  /** Nobody lets it in any more (cluster.ts). One that hears of its removal while it runs stops, with `WitnessRemoved`. */
  wasRemoved(): boolean;
  /** Never: it reads no log, and a list of members that it is told may be an old one. */
  hasReadOfRemoval(): boolean;
  close(): Promise<void>;
}

export class WitnessRemoved extends Error {
  override readonly name = "WitnessRemoved";
}

/** What comes while a write is under way waits; more than this is lost, and sent again by those who need it. */
const mostWaiting = 256;
const callLimitMs = 2000;
const tryAgainMs = 1000;
/** Longer than any message is under way. */
const otherNumberMs = 8000;

/** Whether there is a witness in the directory: then it has joined before. */
export async function containsWitness(disk: Disk, directory: string): Promise<boolean> {
  return (await readMembersFile(disk, directory)) !== undefined;
}

/**
 * Begins to answer in the name of a witness, or asks the others for a new number first, when its record is lost. Rejects with
 * InvalidArgument when there is neither a witness in the directory nor a place, and when the others do not know it any more.
 */
export async function startWitness(options: WitnessOptions): Promise<Witness> {
  const { disk, directory, slot, log, cluster } = options;
  await disk.makeDirectory(directory);
  if (slot !== undefined) return WitnessProcess.start(options, await initializeWitness(disk, directory, slot), slot);
  const known = await readMembersFile(disk, directory);
  if (known === undefined)
    throw new StoreError("InvalidArgument", `There is no witness in ${directory}: it has to join a cluster first`);
  const file = await openOwn(disk, directory, known).catch((error: unknown) => {
    if (!(error instanceof StoreError && error.code === "Corrupt")) throw error;
    log.error("the witness's record is unusable; rejoining with a new member ID", { error: describeError(error) });
  });
  if (file !== undefined) return WitnessProcess.start(options, file, known);
  const again = await requestMemberSlot(known, cluster, options, "witness");
  return WitnessProcess.start(options, await initializeWitness(disk, directory, again), again);
}

async function openOwn(disk: Disk, directory: string, { clusterId }: KnownMembers): Promise<WitnessFile> {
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

/** The record first: with the members' file the directory counts as a witness's. */
async function initializeWitness(disk: Disk, directory: string, slot: MemberSlot): Promise<WitnessFile> {
  const file = await WitnessFile.create(disk, directory, slot);
  await writeMembersFile(disk, directory, slot);
  await clearRejoinRequired(disk, directory);
  return file;
}

/** A witness with a process and a disk of its own. */
class WitnessProcess implements Witness {
  readonly memberId: bigint;
  readonly clusterId: bigint;
  readonly #options: WitnessOptions;
  readonly #file: WitnessFile;
  readonly #ending = new AbortController();
  #peers: Peers | undefined;
  #members: readonly Member[];
  /** The entry that `#members` is as of. */
  #index = 0;
  #waiting: Message[] = [];
  #work: Promise<void> | undefined;
  #noting: Promise<void> = Promise.resolve();
  /** Until the others know where it is now. */
  #introducing: Promise<void> | undefined;
  /** When peers began to speak to another number than this one, and never to its own. */
  #otherNumberMs: number | undefined;
  /** Whether the leader has rejected the name that this process was started with. */
  #isNameRejected = false;
  #isOver = false;

  static async start(options: WitnessOptions, file: WitnessFile, known: KnownMembers): Promise<WitnessProcess> {
    const witness = new WitnessProcess(options, file, known.members);
    if (file.repaired) options.log.warn("one of the two copies of the witness's record was damaged; rewriting it");
    try {
      await witness.#open();
    } catch (error) {
      await file.close();
      throw error;
    }
    const { term, lastIndex } = file.record;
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
      network: { listen: cluster.listen, identity: cluster.identity, clusterId: () => this.clusterId },
      publicKey: cluster.publicKey,
      inbox: {
        raft: (message) => this.#receive(message),
        frame: (_from, frame) => this.#receiveFrame(frame),
        call: async (from, call) => {
          const { onCall } = this.#options;
          const isServer = this.#members.some(({ publicKey, role }) => publicKey === from && role === "voter");
          if (call.type === "opaque" && isServer && onCall) return { type: "opaque", bytes: await onCall(call.bytes) };
          throw new StoreError("Unavailable", "A witness holds no data: use another member");
        },
        lost: () => undefined,
        found: () => undefined,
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

  wasRemoved(): boolean {
    return this.#peers?.isShutOut === true;
  }

  hasReadOfRemoval(): boolean {
    return false;
  }

  // Consensus

  #receive(message: Message): void {
    if (this.#isOver) return;
    if (message.to !== this.memberId) {
      this.#toOtherNumber();
      return;
    }
    this.#otherNumberMs = undefined;
    if (this.#waiting.length < mostWaiting) this.#waiting.push(message);
    this.#work ??= this.#answerAll();
  }

  /** One write serves all that came while the last one was under way; no reply goes before the record that it speaks of is durable. */
  async #answerAll(): Promise<void> {
    try {
      while (this.#waiting.length > 0 && !this.#isOver) {
        const { record: before, version } = await this.#file.read();
        let record = before;
        const replies: Message[] = [];
        for (const message of this.#waiting.splice(0)) {
          const step = stepWitness(this.memberId, record, message);
          record = step.record;
          if (step.reply !== undefined) replies.push(step.reply);
        }
        if (record !== before && !(await this.#file.swap(version, record)))
          throw new StoreError("Unavailable", "Another writer has modified the witness's record");
        if (this.#isOver) return;
        for (const reply of replies) this.#peers?.send(reply);
      }
    } catch (error) {
      this.#fail(error);
    } finally {
      this.#work = undefined;
    }
  }

  /** It was replaced, as when the answer to its question for a place came too late. */
  #toOtherNumber(): void {
    const { clock, disk, directory, log } = this.#options;
    const nowMs = clock.monotonicMs();
    this.#otherNumberMs ??= nowMs;
    if (nowMs - this.#otherNumberMs < otherNumberMs) return;
    this.#otherNumberMs = undefined;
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
    if (frame.kind !== "members" || this.#isOver || frame.index < this.#index) return;
    const { members, index } = frame;
    const own = members.find(({ id }) => id === this.memberId);
    const { publicKey } = this.#options.cluster;
    if (own === undefined) {
      // With its key under another number the list may be older than this one; `#toOtherNumber` settles that.
      if (!members.some((member) => member.publicKey === publicKey)) this.#removed();
      return;
    }
    this.#index = index;
    const isNews = !sameMembers(members, this.#members);
    this.#members = members;
    this.#peers?.setMembers(members);
    if (isNews) this.#note();
    if (!this.#isKnownAsItIs()) this.#introducing ??= this.#introduce();
  }

  /** A hint for the next start, which is told again. */
  #note(): void {
    const { disk, directory, log } = this.#options;
    const known = { clusterId: this.clusterId, members: this.#members };
    this.#noting = this.#noting
      .then(() => writeMembersFile(disk, directory, known))
      .catch((error: unknown) => log.debug("cannot save the member list", { error: describeError(error) }));
  }

  #isKnownAsItIs(): boolean {
    const own = this.#members.find(({ id }) => id === this.memberId);
    const { name, peerAddresses } = this.#options.cluster.self;
    if (own === undefined) return true;
    return (own.name === name || this.#isNameRejected) && own.peerAddresses.join() === peerAddresses.join();
  }

  /** It has another address, or another name: the leader is told, whoever that is. */
  async #introduce(): Promise<void> {
    const { clock, log, cluster } = this.#options;
    const member: Member = { ...cluster.self, id: this.memberId, publicKey: cluster.publicKey, role: "witness" };
    while (!this.#isOver && !this.#isKnownAsItIs()) {
      for (const { id, connected } of this.connections()) {
        if (!connected || this.#peers === undefined) continue;
        try {
          const answer = await this.#peers.call(id, { type: "update", member }, callLimitMs);
          if (answer.type === "done") break;
          if (answer.type === "error" && answer.error.code === "InvalidArgument") {
            this.#keepName(answer.error);
            break;
          }
        } catch (error) {
          log.debug("cannot update this witness's address through a member", { error: describeError(error) });
        }
      }
      await sleep(clock, tryAgainMs, this.#ending.signal);
    }
    this.#introducing = undefined;
  }

  /** It goes on voting, because the cluster may depend on that. */
  #keepName(error: StoreError): void {
    const name = this.#members.find(({ id }) => id === this.memberId)?.name;
    if (!this.#isNameRejected)
      this.#options.log.warn("cannot rename this witness; it keeps its name", { name, error: error.message });
    this.#isNameRejected = true;
  }

  #removed(): void {
    this.#fail(new WitnessRemoved("This witness was removed from the cluster"));
  }

  // The end

  #fail(error: unknown): void {
    if (this.#isOver) return;
    const { log, onFailure } = this.#options;
    const failure = error instanceof Error ? error : new Error(describeError(error));
    log.error("the witness has stopped", { error: describeError(error) });
    void this.close();
    onFailure?.(failure);
  }

  async close(): Promise<void> {
    if (this.#isOver) return;
    this.#isOver = true;
    this.#ending.abort();
    await this.#peers?.close();
    await this.#work;
    await this.#noting;
    await this.#file.close().catch((error: unknown) => {
      if (!(error instanceof DiskError)) throw error;
    });
  }
}

function sameMembers(one: readonly Member[], other: readonly Member[]): boolean {
  const text = (members: readonly Member[]) =>
    JSON.stringify(members.map(({ id, ...rest }) => ({ ...rest, id: id.toString(16) })));
  return text(one) === text(other);
}
