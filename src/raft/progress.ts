/**
 * The leader's view of a follower's log (§3.5 of the Raft thesis). Flow control has three states:
 * - probe: one message at a time, until a response shows where the logs match;
 * - replicate: messages are pipelined, within the in-flight limits (§10.2.2);
 * - snapshot: nothing is sent until the snapshot has arrived or failed (§5).
 */
export class Progress {
  match = 0;
  next: number;
  state: "probe" | "replicate" | "snapshot" = "probe";
  /**
   * Whether a probe is in flight. Nothing more is sent until the follower responds to the probe or to a later
   * heartbeat.
   */
  probeSent = false;
  /** In replicate state: whether to send an empty append, to find out whether the messages in flight arrived. */
  needsEmptyAppend = false;
  pendingSnapshotIndex = 0;
  /** The last commit index sent to the follower. */
  sentCommit = 0;
  /** Whether the follower has been heard from since the last quorum check (§6.2). */
  recentActive = false;
  /**
   * The leader numbers its heartbeats, and calls each number a "round". This is the last round in which the follower
   * was unreachable. Only a response to a later round proves that the follower is back.
   */
  lastUnreachableRound = 0;
  /** The newest heartbeat round that the follower has acknowledged (§6.4). */
  ackedRound = 0;
  /** Whether the follower responds and acknowledges entries within an election timeout. Assumed true at first. */
  inSync = true;
  /** The number of consecutive ticks in which the follower was behind and made no progress. */
  stuckTicks = 0;
  readonly #limits: { readonly messages: number; readonly bytes: number };
  /** The last index and size of each message in flight, oldest first. */
  #inflight: { readonly lastIndex: number; readonly bytes: number }[] = [];
  #inflightBytes = 0;
  /** The heartbeat round at the time of the last send. */
  #sentRound = 0;
  #silentTicks = 0;
  #matchAtLastTick = 0;
  /**
   * The index that an out-of-sync follower must reach in its current attempt to catch up (§4.2.1). It is the leader's
   * last index at the start of the attempt.
   */
  #catchUpGoal = 0;
  #catchUpTicks = 0;

  /** `next` is the first entry that the follower may lack (§3.5). `limits` bounds the data in flight (§10.2.2). */
  constructor(next: number, limits: { readonly messages: number; readonly bytes: number }) {
    this.next = next;
    this.#limits = limits;
  }

  /** Whether flow control prevents sending more entries (§10.2.2). */
  get isPaused(): boolean {
    if (this.state === "snapshot") return true;
    if (this.state === "probe") return this.probeSent;
    return this.#inflight.length >= this.#limits.messages || this.#inflightBytes >= this.#limits.bytes;
  }

  /** Changes state and forgets the messages in flight, which are resent if necessary (§10.2.2). */
  #enter(state: Progress["state"]): void {
    this.state = state;
    this.probeSent = false;
    this.needsEmptyAppend = false;
    this.pendingSnapshotIndex = 0;
    this.#inflight = [];
    this.#inflightBytes = 0;
  }

  /** Starts searching for the point at which the logs match (§3.5). */
  becomeProbe(): void {
    // After a snapshot, continue from the snapshot's index, even if the follower has not acknowledged that index yet.
    const next = this.state === "snapshot" ? Math.max(this.match, this.pendingSnapshotIndex) + 1 : this.match + 1;
    this.#enter("probe");
    this.next = next;
    this.sentCommit = 0;
  }

  /** Forgets the acknowledgements of a follower that has restarted and may have lost data (§3.8). */
  reset(next: number): void {
    this.match = 0;
    this.becomeProbe();
    this.next = next;
  }

  /** Starts pipelining, now that the match point is known (§10.2.2). */
  becomeReplicate(): void {
    this.#enter("replicate");
    this.next = this.match + 1;
  }

  /** Pauses replication until the snapshot at `index` is delivered, because the entries needed are compacted (§5). */
  becomeSnapshot(index: number): void {
    this.#enter("snapshot");
    this.pendingSnapshotIndex = index;
  }

  /**
   * Records a send, and advances `next` optimistically when pipelining (§10.2.2). `round` is the current heartbeat
   * round.
   */
  recordSend(lastIndex: number, count: number, bytes: number, round: number): void {
    this.needsEmptyAppend = false;
    this.#sentRound = round;
    if (this.state === "probe") {
      this.probeSent = true;
    } else if (count > 0) {
      this.next = lastIndex + 1;
      this.#inflight.push({ lastIndex, bytes });
      this.#inflightBytes += bytes;
    }
  }

  /** Records an acknowledgement up to `index` (§3.5). Returns whether `match` advanced. */
  acknowledge(index: number): boolean {
    this.next = Math.max(this.next, index + 1);
    while (this.#inflight[0] !== undefined && this.#inflight[0].lastIndex <= index)
      this.#inflightBytes -= this.#inflight.shift()?.bytes ?? 0;
    if (index <= this.match) return false;
    this.match = index;
    this.probeSent = false;
    return true;
  }

  /**
   * Whether the follower was heard from within `timeoutTicks`, and has acknowledged a heartbeat since it was last
   * unreachable.
   */
  isResponsive(timeoutTicks: number): boolean {
    return this.ackedRound > this.lastUnreachableRound && this.#silentTicks < timeoutTicks;
  }

  /** Marks the follower as active (§6.2). */
  recordActivity(): void {
    this.recentActive = true;
    this.#silentTicks = 0;
  }

  /** Records a heartbeat response (§6.4). Messages sent before that heartbeat have arrived by now, or are lost. */
  recordHeartbeatAck(round: number): void {
    this.recordActivity();
    this.ackedRound = Math.max(this.ackedRound, round);
    if (round <= this.#sentRound) return;
    this.probeSent = false;
    // Some entries are still unacknowledged. Send an empty append to learn the follower's position. Do not send more
    // entries, because the follower's disk may be stuck.
    if (this.state === "replicate" && this.match < this.next - 1) this.needsEmptyAppend = true;
  }

  /**
   * Handles a rejected append (§3.5). `prevIndex` is the index at which the follower's consistency check failed, and
   * `hint` is an index at which the logs may match. Returns false if the response is stale.
   */
  handleRejection(prevIndex: number, hint: number): boolean {
    if (this.state === "snapshot") return false;
    if (this.state === "replicate") {
      if (prevIndex <= this.match) return false;
      this.becomeProbe();
      return true;
    }
    if (this.next - 1 !== prevIndex) return false;
    this.sentCommit = 0;
    // Logs cannot conflict at index 0. If the follower rejects even that index, it needs a snapshot, and setting `next`
    // to 0 makes the leader send one.
    this.next = prevIndex === 0 ? 0 : Math.max(Math.min(prevIndex, hint + 1), this.match + 1);
    this.probeSent = false;
    return true;
  }

  /** Marks the follower as out of sync until it has caught up, like a new server (§4.2.1). */
  markOutOfSync(lastIndex: number): void {
    this.inSync = false;
    this.#catchUpGoal = lastIndex;
    this.#catchUpTicks = 0;
  }

  /**
   * Updates `inSync`. A follower falls out of sync if it is silent or stuck for `timeoutTicks`. It is in sync again if
   * it reaches `#catchUpGoal` within `timeoutTicks`. If it takes longer, it gets a new goal (§4.2.1).
   */
  tick(lastIndex: number, timeoutTicks: number): void {
    this.#silentTicks++;
    const isProgressing = this.match > this.#matchAtLastTick || this.match >= lastIndex;
    this.stuckTicks = isProgressing ? 0 : this.stuckTicks + 1;
    this.#matchAtLastTick = this.match;
    if (this.inSync) {
      if (this.#silentTicks >= timeoutTicks || this.stuckTicks >= timeoutTicks) this.markOutOfSync(lastIndex);
      return;
    }
    this.#catchUpTicks++;
    if (this.#silentTicks >= timeoutTicks || this.match < this.#catchUpGoal) return;
    if (this.#catchUpTicks > timeoutTicks) {
      this.markOutOfSync(lastIndex);
      return;
    }
    this.inSync = true;
    this.stuckTicks = 0;
  }
}
