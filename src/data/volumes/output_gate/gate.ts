/**
 * Decides on the holder when writes to one group may be confirmed, and keeps the records' `inSync` true to that.
 * DESIGN.md has the states, and the argument that no confirmed write is lost.
 *
 * Nothing here waits for the group's lock, because a round that hangs holds it.
 */
import { sleep } from "../../../env/clock.ts";
import { StatusError } from "../../../kinds/meta/status_error.ts";
import { canBeInSync } from "../../../kinds/storage/replicated.ts";
import { childAbortController } from "../../../lib/abort.ts";
import type { GroupMember } from "../replication/groups.ts";
import type { NodeContext } from "../replication/node_context.ts";
import { listPoolVolumesOperation } from "../replication/operations.ts";
import { dataAgeMsOf } from "./data_age.ts";
import { GateRecords } from "./gate_records.ts";

export type GateContext = Pick<NodeContext, "client" | "nodeRpc" | "clock" | "log" | "uptime"> & {
  readonly pool: Pick<NodeContext["pool"], "sync">;
};

/** "unchanged": the volumes still equal the last round that was delivered, so the standby was not called. */
export type RoundOutcome = "delivered" | "unchanged" | "failed";

type State = "Closed" | "Opening" | "Open" | "Closing";

/** After this wait, a standby that has failed or does not answer counts as lost. */
const patienceMs = 4000;
const probeTimeoutMs = 2000;
const longestWaitMs = 20_000;
/** Well below `longestWaitMs`, so that slow rounds do not open and close the gate in turn. */
const slowestRoundMs = 10_000;
const pollMs = 1000;
const writeRetryMs = 250;

export const cannotConfirm = (volume: string, cause: string) =>
  new StatusError(409, "Conflict", `cannot confirm writes to volume ${volume}: ${cause}`);

export class Gate {
  readonly #context: GateContext;
  readonly #records: GateRecords;
  readonly #wakeSender: () => void;
  readonly #lifetime: AbortController;
  /** From the cache. */
  #members: readonly GroupMember[];
  #state: State = "Closed";
  /** Aborted when the state ends, so that a slow write of an earlier state changes nothing. */
  #phase: AbortController;
  /** Rounds are numbered as they begin. */
  #lastBegun = 0;
  #lastDelivered = 0;
  #lastWanted = 0;
  #lastRound: "quick" | "slow" | "failed" | undefined;
  readonly #waiters = new Set<() => void>();
  #probe: { readonly atMs: number; isPending: boolean } | undefined;
  #isStandbySilent = false;

  constructor(context: GateContext, members: readonly GroupMember[], wakeSender: () => void, signal: AbortSignal) {
    this.#context = context;
    this.#members = members;
    this.#records = new GateRecords(context, members);
    this.#wakeSender = wakeSender;
    this.#lifetime = childAbortController(signal);
    this.#phase = childAbortController(this.#lifetime.signal);
    this.#review();
  }

  get needsRound(): boolean {
    return this.#state !== "Open" && this.#lastWanted > this.#lastDelivered;
  }

  isFor(members: readonly GroupMember[]): boolean {
    return this.#records.areOf(members);
  }

  /** `isFor` must accept the members. */
  observe(members: readonly GroupMember[]): void {
    this.#members = members;
    this.#review();
  }

  retire(): void {
    this.#lifetime.abort();
    this.#review();
  }

  /** Call this before the volumes are compared or snapshotted. The result takes the round's outcome. */
  beginRound(): (outcome: RoundOutcome) => void {
    const { clock } = this.#context;
    const number = ++this.#lastBegun;
    const beganAtMs = clock.monotonicMs();
    return (outcome) => {
      if (outcome === "failed") this.#lastRound = "failed";
      else this.#lastDelivered = Math.max(this.#lastDelivered, number);
      if (outcome === "delivered") {
        this.#lastRound = clock.monotonicMs() - beganAtMs < slowestRoundMs ? "quick" : "slow";
        this.#isStandbySilent = false;
      }
      if (outcome === "failed" && this.#state === "Closing") this.#enter("Opening");
      else this.#review();
    };
  }

  /** Resolves to the data's age once all earlier writes may be confirmed. */
  async flush(waitedMs: number, signal: AbortSignal): Promise<number> {
    const { clock, pool } = this.#context;
    const beganAtMs = clock.monotonicMs() - waitedMs;
    const wanted = this.#requestRound();
    while (this.#lastDelivered < wanted) {
      signal.throwIfAborted();
      if (this.#lifetime.signal.aborted) throw cannotConfirm(this.#name, "its roles have changed");
      if (this.#state === "Open") {
        await pool.sync();
        break;
      }
      this.#openIfStandbyIsLost(clock.monotonicMs() - beganAtMs);
      await this.#untilChange();
    }
    // This read begins after the writes are safe. So a failover that it does not show chooses its copy later.
    const records = await this.#records.readSettled();
    if (records === undefined) throw cannotConfirm(this.#name, "it is failing over, or its roles have changed");
    return dataAgeMsOf(records, this.#context.uptime());
  }

  /** Waits until the group is in sync, unless its records rule that out. */
  async untilInSync(signal: AbortSignal): Promise<void> {
    const isPossible = () => !this.#lifetime.signal.aborted && this.#members.every(({ record }) => canBeInSync(record));
    while (!signal.aborted && this.#state !== "Closed" && isPossible()) await this.#untilChange();
  }

  get #name(): string {
    return this.#records.names.join(", ");
  }

  /** Returns the number of the first round that will have the writes so far. */
  #requestRound(): number {
    const wanted = this.#lastBegun + 1;
    this.#lastWanted = wanted;
    if (this.needsRound) this.#wakeSender();
    return wanted;
  }

  async #untilChange(): Promise<void> {
    const changed = new AbortController();
    const wake = () => changed.abort();
    this.#waiters.add(wake);
    await sleep(this.#context.clock, pollMs, changed.signal);
    this.#waiters.delete(wake);
  }

  #review(): void {
    for (const wake of this.#waiters) wake();
    const mayClose = ({ record }: GroupMember) => record.state === "Protected" && canBeInSync(record);
    if (this.#state === "Closed" && this.#members.some((member) => this.#records.lacksInSync(member)))
      this.#enter("Opening");
    else if (this.#state === "Open" && this.#lastRound === "quick" && this.#members.every(mayClose))
      this.#enter("Closing");
  }

  #enter(state: State): void {
    if (this.#lifetime.signal.aborted) return;
    this.#phase.abort();
    this.#phase = childAbortController(this.#lifetime.signal);
    this.#state = state;
    if (state === "Opening") void this.#open(this.#phase.signal);
    if (state === "Closing") void this.#close(this.#phase.signal);
    this.#review();
  }

  /** Opens the gate, which then stays open until the standby has acknowledged another round. */
  #giveUpOnStandby(cause: string): void {
    this.#context.log.warn("confirming writes without the standby", { volume: this.#name, cause });
    this.#lastRound = "failed";
    this.#enter("Opening");
  }

  #openIfStandbyIsLost(waitedMs: number): void {
    if (this.#state === "Opening") return;
    if (waitedMs >= longestWaitMs) this.#giveUpOnStandby("the round takes too long");
    else if (waitedMs >= patienceMs && this.#lastRound === "failed") this.#giveUpOnStandby("the last round has failed");
    else if (waitedMs >= patienceMs && this.#isStandbySilent) this.#giveUpOnStandby("the standby does not answer");
    else if (waitedMs >= patienceMs - probeTimeoutMs) void this.#probeStandby();
  }

  /** Tells a lost standby from one that is receiving a large round. The operation needs no volume's lock there. */
  async #probeStandby(): Promise<void> {
    const { nodeRpc, clock } = this.#context;
    const standby = this.#members[0]?.record.standby;
    const isRecent = this.#probe && (this.#probe.isPending || clock.monotonicMs() - this.#probe.atMs < pollMs);
    if (standby === undefined || isRecent) return;
    const probe = { atMs: clock.monotonicMs(), isPending: true };
    this.#probe = probe;
    const call = nodeRpc.call(standby, listPoolVolumesOperation, {}, { timeoutMs: probeTimeoutMs });
    this.#isStandbySilent = (await call.catch(() => undefined)) === undefined;
    probe.isPending = false;
    this.#review();
  }

  async #open(phase: AbortSignal): Promise<void> {
    while (!phase.aborted && !(await this.#records.writeInSync(undefined, phase)))
      await sleep(this.#context.clock, writeRetryMs, phase);
    if (!phase.aborted) this.#enter("Open");
  }

  async #close(phase: AbortSignal): Promise<void> {
    // Only a round that begins now is sure to have the writes that were confirmed while the gate was open.
    const wanted = this.#requestRound();
    while (!phase.aborted && this.#lastDelivered < wanted) await this.#untilChange();
    const isWritten = !phase.aborted && (await this.#records.writeInSync(true, phase));
    if (phase.aborted) return;
    if (isWritten) this.#enter("Closed");
    else this.#giveUpOnStandby("the cluster has not recorded that the standby is in sync");
  }
}
