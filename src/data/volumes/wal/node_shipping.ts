/** A node's shippers: follows the leader's assignments, and flushes for bases and restores. */
import { isDeepStrictEqual } from "node:util";
import { rfc3339, withinTime } from "../../../env/clock.ts";
import type { Env } from "../../../env/env.ts";
import { describeError } from "../../../env/log.ts";
import { childAbortController } from "../../../lib/abort.ts";
import type { ContainerRuntime } from "../../../node/container/runtime.ts";
import { BackupError } from "../../backup/backup_error.ts";
import { isSameDestination } from "../../backup/schedule.ts";
import type { VolumeLocation } from "../listing/volume_room.ts";
import { Mutex } from "../repository/restic_queue.ts";
import { allowanceOf } from "./allowance.ts";
import { type ArchiveEffects, logOf, withArchive } from "./archive.ts";
import { Conversation } from "./conversation.ts";
import {
  type Assignment,
  type Log,
  type LogRequest,
  moveFlushMs,
  type PodContainer,
  type SegmentRef,
  type ShippingState,
  type SyncRequest,
  type WalBase,
} from "./operations.ts";
import { feederCommand, flushCommand, removeBufferCommand } from "./scripts.ts";
import { Shipper } from "./shipper.ts";

export interface NodeShippingEffects extends ArchiveEffects, Pick<Env, "random" | "log"> {
  readonly runtime: Pick<ContainerRuntime, "list" | "exec">;
  roomOf(location: VolumeLocation): Promise<number | undefined>;
  readonly isMemoryShort?: () => boolean;
}

/** Call it after a consistent capture. It gives undefined if the copy is no base after all. */
export type FinishBase = (capturedAtMs: number) => Promise<WalBase | undefined>;

const minRoomBytes = 2 ** 29;

export class NodeShipping {
  readonly #effects: NodeShippingEffects;
  readonly #signal: AbortSignal;
  readonly #turns = new Mutex();
  readonly #shippers = new Map<Shipper, AbortController>();
  /** The size of each buffer when its shipper last looked. */
  readonly #usedKib = new WeakMap<Shipper, number>();
  /** Includes a stopped shipper until its last upload has ended. */
  readonly #unfinished = new Set<Shipper>();
  /** The pods whose buffers were removed. */
  #cleared = new Set<string>();

  constructor(effects: NodeShippingEffects, signal: AbortSignal) {
    this.#effects = effects;
    this.#signal = signal;
  }

  sync({ assignments, removals }: SyncRequest): ShippingState[] {
    // A running shipper knows its series better than the leader does.
    const isSame = (a: Assignment, b: Assignment) => isDeepStrictEqual({ ...a, series: "" }, { ...b, series: "" });
    for (const [shipper, running] of this.#shippers)
      if (!assignments.some((one) => isSame(one, shipper.assignment)) && this.#shippers.delete(shipper))
        running.abort();
    for (const assignment of assignments)
      if (!this.#find((shipper) => isSame(assignment, shipper.assignment))) this.#start(assignment);
    for (const target of removals.filter(({ podUid }) => !this.#cleared.has(podUid)))
      this.#run(target, removeBufferCommand, 60).catch(() => this.#cleared.delete(target.podUid));
    this.#cleared = new Set(removals.map(({ podUid }) => podUid));
    return [...this.#shippers.keys()].map(({ state }) => state);
  }

  /** Call it before the capture. Undefined unless the item's log goes to the destination `to`. */
  beginBase(item: string, to: string): FinishBase | undefined {
    const shipper = this.#find((one) => !!one.baseOf(item) && isSameDestination(one.assignment.repository.to, to));
    const base = shipper?.baseOf(item);
    if (shipper === undefined || base === undefined) return undefined;
    return async (capturedAtMs) => {
      const problem = await this.#flush(shipper, base.series, 120);
      if (problem === undefined) return { ...base, capturedAt: rfc3339(capturedAtMs + 999) };
      this.#effects.log.warn("a backup is no base for a database's log", { database: base.database, problem });
      return undefined;
    };
  }

  async list({ repository, series }: LogRequest, signal: AbortSignal): Promise<Log> {
    const shipper = this.#find(({ state, assignment }) => (state.confirmed ?? assignment).series === series);
    const flushProblem = shipper && (await this.#flush(shipper, series, 30));
    const segments = await withArchive(this.#effects, repository, signal, (archive) => archive.list(series));
    return { ...logOf(segments), flushProblem };
  }

  /** Returns the problems, after `moveFlushMs` at the latest. */
  async flushPods(podUids: readonly string[]): Promise<string[]> {
    const { clock, log } = this.#effects;
    const flush = async (shipper: Shipper) => {
      const { database, confirmed } = shipper.state;
      const series = (confirmed ?? shipper.assignment).series;
      if (series === undefined) return [];
      const flushing = this.#flush(shipper, series, Math.ceil(moveFlushMs / 1000)).then((problem) => ({ problem }));
      const { problem } = (await withinTime(clock, moveFlushMs, flushing)) ?? {
        problem: shipper.state.problem ?? "its log was not stored in time",
      };
      if (problem === undefined) return [];
      log.warn("cannot flush a database's log before its move", { database, problem });
      return `the last writes of ${database} may not be in its continuous backup: ${problem}`;
    };
    const shippers = [...this.#shippers.keys()].filter(({ assignment }) => podUids.includes(assignment.podUid));
    return (await Promise.all(shippers.map(flush))).flat();
  }

  newest(to: string): SegmentRef[] {
    return [...this.#unfinished].flatMap(({ assignment, newest }) =>
      isSameDestination(assignment.repository.to, to) ? newest : [],
    );
  }

  #find(accepts: (shipper: Shipper) => boolean): Shipper | undefined {
    return [...this.#shippers.keys()].find(accepts);
  }

  #start(assignment: Assignment): void {
    const running = childAbortController(this.#signal);
    // An unknown room must not drop what is buffered.
    const roomOf = async (location: VolumeLocation) =>
      (await this.#effects.roomOf(location).catch(() => undefined)) ?? Number.POSITIVE_INFINITY;
    // A directory may be on the database's own disk. If the database has room, it is not.
    const checkRoom = async (location: VolumeLocation) => {
      const { to } = assignment.repository;
      if (to.startsWith("/") && (await roomOf({ path: to })) < minRoomBytes && (await roomOf(location)) < minRoomBytes)
        throw new BackupError(`the disks of ${to} and of the database are nearly full. Free some space`);
    };
    const allowanceKib = async (location: VolumeLocation, usedKib: number): Promise<number> => {
      const roomBytes = await roomOf(location);
      this.#usedKib.set(shipper, usedKib);
      const others = [...this.#shippers.keys()].filter((one) => one !== shipper);
      const othersKib = others.map((one) => this.#usedKib.get(one) ?? 0);
      return allowanceOf(roomBytes / 1024, usedKib, othersKib);
    };
    const openFeeder = () => this.#open(assignment, feederCommand, running.signal);
    const effects = { ...this.#effects, turns: this.#turns, allowanceKib, checkRoom, openFeeder };
    const shipper = new Shipper(effects, assignment, running.signal);
    this.#shippers.set(shipper, running);
    this.#unfinished.add(shipper);
    void shipper.run().finally(() => this.#unfinished.delete(shipper));
  }

  /** Returns the problem, unless the series has everything up to now. */
  #flush(shipper: Shipper, series: string, limitS: number): Promise<string | undefined> {
    return this.#run(shipper.assignment, [...flushCommand, String(limitS)], limitS + 60).then(
      ({ line, errors }) =>
        line === series ? undefined : (shipper.state.problem ?? (errors || "its series has ended")),
      describeError,
    );
  }

  async #run(target: PodContainer, command: readonly string[], limitS: number) {
    const script = await this.#open(target, command, this.#signal);
    const line = await script.nextLine(limitS * 1000).finally(() => script.close());
    return { line, errors: script.errors.trim() };
  }

  async #open({ podUid, container }: PodContainer, command: readonly string[], signal: AbortSignal) {
    const { runtime, clock } = this.#effects;
    const { containers } = await runtime.list([podUid]);
    const found = containers.find(
      ({ pod, name, state }) => pod.uid === podUid && name === container && state === "running",
    );
    if (found === undefined) throw new BackupError("the database is not running");
    return new Conversation(await runtime.exec(found.id, { command, stdin: true, tty: false }), clock, signal);
  }
}
