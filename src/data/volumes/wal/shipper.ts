/** Runs one database's feeder, checks that its data continues the series, and stores the segments that it prints. */
import { createHash } from "node:crypto";
import { sleep } from "../../../env/clock.ts";
import type { Env } from "../../../env/env.ts";
import { describeError } from "../../../env/log.ts";
import { nextBackoffMs } from "../../../lib/backoff.ts";
import { isWithin } from "../../../wherry_api/storage/host_paths.ts";
import { BackupError } from "../../backup/backup_error.ts";
import type { VolumeLocation } from "../listing/volume_room.ts";
import type { Mutex } from "../repository/restic_queue.ts";
import {
  type ArchiveEffects,
  follows,
  lostEnd,
  type Segment,
  type WalArchive,
  withArchive,
  withoutConflicts,
} from "./archive.ts";
import type { Conversation } from "./conversation.ts";
import type { Assignment, DamagedSegment, SegmentRef, ShippingState, WalBase } from "./operations.ts";

export interface ShipperEffects extends ArchiveEffects, Pick<Env, "random" | "log"> {
  openFeeder(): Promise<Conversation>;
  /** The buffer's limit in KiB, given what it uses. */
  allowanceKib(location: VolumeLocation, usedKib: number): Promise<number>;
  /** Throws if a further segment would take the room that the database needs. */
  checkRoom(location: VolumeLocation): Promise<void>;
  /** Held while a segment is in memory. */
  readonly turns: Mutex;
  readonly isMemoryShort?: () => boolean;
}

const readingIntervalMs = 50_000;
/** While memory is short, a log that has not changed is read only after this time. It is behind after five minutes. */
const restMs = 180_000;
const maxSegmentBytes = 80e6;
const smallSegmentBytes = 2 ** 20;
/** PostgreSQL archives a closed segment at once, so after this time the script is missing. */
const archiveLimitMs = 120_000;
const blankLimitS = 90;
/** A segment that was read back so recently is not looked for again, which saves a third of a backlog's requests. */
const justStoredMs = 500;
const firstRetryMs = 2000;
const maxRetryMs = 60_000;

/** The data does not continue the series. The message says why. */
class SeriesEnded extends Error {}

const hashOf = (text: string) => createHash("sha256").update(text).digest("hex").slice(0, 16);

/** `origin` is the part of the place that another node can know after a switchover. */
type Session = Readonly<Record<"series" | "place" | "origin", string> & { location: VolumeLocation }>;

export class Shipper {
  readonly assignment: Assignment;
  readonly #effects: ShipperEffects;
  readonly #signal: AbortSignal;
  #series: string | undefined;
  /** The series' last stored segment. */
  #last: Segment | undefined;
  #storedAtMs = Number.NEGATIVE_INFINITY;
  #confirmed: ShippingState["confirmed"];
  #problem: string | undefined;
  #lost: DamagedSegment | undefined;
  #data: ({ readonly item: string } & Pick<WalBase, "dataPath" | "user">) | undefined;

  constructor(effects: ShipperEffects, assignment: Assignment, signal: AbortSignal) {
    this.assignment = assignment;
    this.#effects = effects;
    this.#signal = signal;
    this.#series = assignment.isEnded ? undefined : assignment.series;
  }

  get state(): ShippingState {
    return { database: this.assignment.database, confirmed: this.#confirmed, problem: this.#problem, lost: this.#lost };
  }

  /** The segments that the destination should have, at the ends of their series. */
  get newest(): SegmentRef[] {
    return [this.#lost, this.#last].flatMap((one) => (one ? { series: one.series, name: one.name } : []));
  }

  /** What a copy of the item that begins now would be a base of. */
  baseOf(item: string): Omit<WalBase, "capturedAt"> | undefined {
    if (this.#data?.item !== item || this.#confirmed === undefined || this.#last === undefined) return undefined;
    const { database, image, imageDigest } = this.assignment;
    const { dataPath, user } = this.#data;
    return { database, image, imageDigest, dataPath, user, series: this.#last.series, segment: this.#last.name };
  }

  async run(): Promise<void> {
    const { clock, log, openFeeder } = this.#effects;
    const { database } = this.assignment;
    for (let waitMs = firstRetryMs; !this.#signal.aborted; await sleep(clock, waitMs, this.#signal))
      try {
        const feeder = await openFeeder();
        await this.#ship(feeder).finally(() => feeder.close());
      } catch (error) {
        if (this.#signal.aborted) return;
        const problem = describeError(error);
        waitMs = this.#problem === undefined ? firstRetryMs : nextBackoffMs(waitMs, maxRetryMs);
        if (error instanceof SeriesEnded) {
          log.warn("a database's log has a gap until its next base", { database, reason: problem });
          [this.#series, this.#confirmed, waitMs] = [undefined, undefined, firstRetryMs];
        } else if (problem !== this.#problem)
          log.info("cannot store a database's log; retrying", { database, problem });
        this.#problem = problem;
      }
  }

  async #ship(feeder: Conversation): Promise<never> {
    const { clock } = this.#effects;
    const { session, allow, isContinued } = await this.#attach(feeder);
    await feeder.ask("install");
    /** The readings whose segments are not stored yet, oldest first. */
    const readings: { readonly atMs: number; readonly closed: string }[] = [];
    let isProven = isContinued;
    let closed = "";
    let dueMs = 0;
    let readMs = Number.NEGATIVE_INFINITY;
    for (;;) {
      const waitS = Math.max(0, Math.ceil((dueMs - clock.monotonicMs()) / 1000));
      const offer = await feeder.ask(`next ${waitS}`, waitS * 1000 + 60_000);
      if (offer === "dropped") throw new SeriesEnded("its buffer was full");
      if (offer !== "") isProven = await this.#take(feeder, offer, session, isProven);
      else if (!isProven) throw new SeriesEnded("its data is older than its log");
      else if (clock.now() - (readings[0]?.atMs ?? Infinity) > archiveLimitMs)
        throw new BackupError(`PostgreSQL has not archived the segment ${readings[0]?.closed}: see its logs`);
      const isDue = isProven && clock.monotonicMs() >= dueMs;
      if (isDue) dueMs = clock.monotonicMs() + readingIntervalMs;
      const mayRest = isDue && this.#effects.isMemoryShort?.() && clock.monotonicMs() < readMs + restMs;
      if (isDue && !(mayRest && (await feeder.ask("changed")) === "no")) {
        readMs = clock.monotonicMs();
        const atMs = clock.now();
        const answer = await feeder.ask("read");
        if (answer !== "" && !/^[0-9A-F]{24}$/.test(answer))
          throw new BackupError("its feeder printed no segment name");
        // The first reading always closes a new segment.
        if (closed === "" && answer <= (this.#last?.name ?? ""))
          throw new SeriesEnded("its data is older than its log");
        if (answer === "") await this.#requireLast();
        closed = answer || closed;
        readings.push({ atMs, closed });
        await allow();
      }
      while (readings[0] !== undefined && readings[0].closed <= (this.#last?.name ?? "")) {
        [this.#confirmed, this.#problem] = [{ series: session.series, atMs: readings[0].atMs }, undefined];
        readings.shift();
      }
    }
  }

  /** Continues the series, or starts one. Unless `isContinued`, the buffer must still show the last stored segment. */
  async #attach(feeder: Conversation) {
    const { random, allowanceKib } = this.#effects;
    const identity = await feeder.line();
    const directory = await feeder.line();
    const user = await feeder.line();
    const [headSeries, headPlace, headName, headDigest, headOrigin] = (await feeder.line()).split(":");
    const [mount] = this.assignment.mounts
      .filter(({ mountPath }) => isWithin(`${directory}/pg_wal`, mountPath))
      .sort((a, b) => b.mountPath.length - a.mountPath.length);
    if (mount?.saved === undefined || !isWithin(directory, mount.mountPath))
      throw new BackupError(`the schedule does not save ${directory} and its log as one volume`);
    if (this.assignment.needsSmallSegments && Number(await feeder.ask("segment")) > smallSegmentBytes)
      throw new BackupError("built-in backups store no log with 16 MB segments: set a backup schedule");
    const { item, location, formerPlace } = mount.saved;
    const dataPath = `${mount.subPath}/${directory.slice(mount.mountPath.length)}`.split("/").filter(Boolean).join("/");
    const place = hashOf(`${mount.saved.place} ${dataPath} ${identity}`);
    // A copy of the directory has another inode.
    const originAt = (where: string) => hashOf(`${where} ${dataPath} ${identity.replace(/^\d+-/, "")}`);
    const hasSwitched = formerPlace !== undefined && headOrigin === originAt(formerPlace);
    const here = { place, origin: originAt(mount.saved.place), location };
    const allow = async () =>
      feeder.ask(`allow ${await allowanceKib(location, Number(await feeder.ask("used")) || 0)}`);
    // This comes first, because the buffer grows while the destination is unreachable.
    await allow();
    this.#data = { item, dataPath, user };

    const known = this.#series;
    if (known !== undefined && known === headSeries && (place === headPlace || hasSwitched)) {
      const { segments, conflict } = withoutConflicts(await this.#withArchive((archive) => archive.list(known)));
      const last = segments.at(-1);
      this.#last = last;
      const isContinued = last?.name === headName && last?.digest === headDigest;
      const lost =
        headName && conflict === undefined ? lostEnd(segments, { series: known, name: headName }) : undefined;
      this.#lost = lost ?? this.#lost;
      if (last !== undefined && conflict === undefined && lost === undefined)
        return { session: { ...here, series: known }, allow, isContinued };
    }
    const series = Buffer.from(random.bytes(8)).toString("hex");
    [this.#series, this.#last, this.#confirmed] = [series, undefined, undefined];
    await feeder.ask(`reset ${series}:${place}`);
    // The next base may have little room. See "Freeing a destination" in DESIGN.md.
    if (this.assignment.isEnded && known === undefined) await feeder.ask(`blank ${blankLimitS}`, 3000 * blankLimitS);
    return { session: { ...here, series }, allow, isContinued: true };
  }

  /** A period must not grow past a segment that has vanished. */
  async #requireLast(): Promise<void> {
    const last = this.#last;
    if (last === undefined || (await this.#withArchive((archive) => archive.has(last)))) return;
    this.#lost = lostEnd(await this.#withArchive((archive) => archive.list(last.series)), last);
    if (this.#lost !== undefined) throw new SeriesEnded(`the segment ${last.name} has vanished from the destination`);
  }

  /** Stores and acknowledges the segment on offer. Returns whether the data is known to continue the series. */
  async #take(feeder: Conversation, offer: string, { series, place, origin, location }: Session, isProven: boolean) {
    const { clock, turns, checkRoom } = this.#effects;
    const [, file, name, seconds, size] = /^(([0-9A-F]{24})-(\d{1,10})) (\d{1,9})$/.exec(offer) ?? [];
    if (name === undefined || Number(size) > maxSegmentBytes) throw new BackupError("its feeder printed no segment");
    const last = this.#last;
    const isNew = last === undefined || name > last.name;
    if (isNew && !isProven) throw new SeriesEnded("its data has another history than its log");
    if (isNew && last !== undefined && !follows(last.name, name))
      throw new SeriesEnded(`the segment after ${last.name} was not archived`);
    if (isNew && clock.monotonicMs() - this.#storedAtMs > justStoredMs) await this.#requireLast();
    await checkRoom(location);
    const timeMs = Math.min(Number(seconds), Math.floor(clock.now() / 1000)) * 1000;
    const segment = await turns.run(this.#signal, async () => {
      const content = await feeder.bytes(Number(size));
      return this.#withArchive(async (archive) => {
        const taken = { series, name, timeMs, digest: archive.digestOf(content) };
        if (isNew) await archive.write(taken, content);
        return taken;
      });
    });
    if (name === last?.name && segment.digest !== last.digest)
      throw new SeriesEnded(`the segment ${name} is stored with other contents`);
    if (isNew) [this.#last, this.#storedAtMs] = [segment, clock.monotonicMs()];
    // After a power cut, PostgreSQL can archive earlier segments again.
    const isLast = name === this.#last?.name;
    await feeder.ask(`stored ${file} ${isLast ? `${series}:${place}:${name}:${segment.digest}:${origin}` : ""}`);
    return isProven || isLast;
  }

  #withArchive<T>(work: (archive: WalArchive) => Promise<T>): Promise<T> {
    return withArchive(this.#effects, this.assignment.repository, this.#signal, work);
  }
}
