import { describe, expect, setDefaultTimeout, test } from "bun:test";
import { type Message, noConf } from "../../raft/types.ts";
import { SimulatedDisk } from "../../sim/devices/disk.ts";
import { SeededRandom } from "../../sim/random.ts";
import { silentLog } from "../log.test_support.ts";
import { placeholderMember } from "../membership/members.ts";
import { Mvcc } from "../mvcc/mvcc.ts";
import type { PeerFrame } from "../replication/peer_message.ts";
import { readSnapshot, type SnapshotState, writeSnapshot } from "./snapshot.ts";
import { SnapshotTransfer } from "./transfer.ts";

type Install = Extract<Message, { readonly type: "installSnapshot" }>;
type Frame = Extract<PeerFrame, { readonly kind: `snapshot${string}` }>;

const directory = "/data";
const index = 40;
const senderId = 1n;
const receiverId = 2n;
const snapshot = { index, term: 3, conf: { ...noConf, voters: [senderId, receiverId] } };
const message: Install = { type: "installSnapshot", from: senderId, to: receiverId, term: 3, snapshot };

async function senderDisk(): Promise<SimulatedDisk> {
  const disk = new SimulatedDisk({ random: new SeededRandom(1) });
  await disk.makeDirectory(directory);
  const mvcc = new Mvcc();
  const random = new SeededRandom(9);
  for (let at = 0; at < 60; at++) {
    mvcc.put(`key ${at % 20}`, random.bytes(20_000), 0n);
    mvcc.commit();
  }
  const state: SnapshotState = {
    ...snapshot,
    clusterId: 5n,
    memberId: senderId,
    members: [placeholderMember(senderId), placeholderMember(receiverId)],
    revision: mvcc.revision,
    compactRevision: 0,
    leases: [],
    alarms: [],
  };
  await writeSnapshot(disk, directory, state, mvcc.freeze().heads());
  return disk;
}

/** A sender and a receiver whose frames are delivered immediately. */
class TransferFixture {
  readonly sender: SnapshotTransfer;
  receiver: SnapshotTransfer;
  readonly targetDisk: SimulatedDisk;
  /** The result of each transfer, as reported to the sender: true if the snapshot was delivered. */
  readonly sendResults: boolean[] = [];
  corruptReports = 0;
  receivedCount = 0;
  readonly warnings: string[] = [];
  transferredBytes = 0;
  /** Lets a test modify or drop a frame in transit. */
  intercept: (frame: Frame) => Frame | undefined = (frame) => frame;

  constructor(source: SimulatedDisk, target: SimulatedDisk) {
    this.targetDisk = target;
    this.sender = new SnapshotTransfer({
      disk: source,
      log: silentLog,
      directory,
      send: (_, frame) => this.#forward(frame, (arrived) => this.receiver.receive(senderId, receiverId, arrived)),
      onSendFinished: (_, delivered) => this.sendResults.push(delivered),
      onCorrupt: () => this.corruptReports++,
      onReceived: () => undefined,
    });
    this.receiver = this.createReceiver();
  }

  /** Creates a new receiver on the same disk, as after a restart. */
  createReceiver(): SnapshotTransfer {
    return new SnapshotTransfer({
      disk: this.targetDisk,
      log: { ...silentLog, warn: (text) => this.warnings.push(text) },
      directory,
      send: (_, frame) => this.#forward(frame, (arrived) => this.sender.receive(receiverId, senderId, arrived)),
      onSendFinished: () => undefined,
      onCorrupt: () => undefined,
      onReceived: () => {
        this.receivedCount++;
      },
    });
  }

  #forward(frame: PeerFrame, deliver: (frame: Frame) => void): boolean {
    if (frame.kind !== "snapshotOffer" && frame.kind !== "snapshotChunk" && frame.kind !== "snapshotProgress")
      throw new Error(`${frame.kind} is not about a snapshot`);
    const interceptedFrame = this.intercept(frame);
    if (interceptedFrame?.kind === "snapshotChunk") this.transferredBytes += interceptedFrame.bytes.length;
    if (interceptedFrame !== undefined) deliver(interceptedFrame);
    return true;
  }

  /** Offers the snapshot, and retries after a rejection, until it arrives or the attempts run out. */
  async run(): Promise<void> {
    for (let attempt = 0; attempt < 5 && this.receivedCount === 0; attempt++) {
      const earlierResultCount = this.sendResults.length;
      this.sender.offer(message);
      await runMicrotasksUntil(
        () => this.receivedCount > 0 || this.sendResults.length > earlierResultCount || this.targetDisk.isDown,
      );
      if (this.targetDisk.isDown) return;
    }
  }
}

/**
 * Runs microtasks until `condition` is true, or at most 20,000 times. Pass `() => false` to simply let pending work
 * finish.
 */
async function runMicrotasksUntil(condition: () => boolean): Promise<void> {
  for (let turn = 0; turn < 20_000 && !condition(); turn++) await Promise.resolve();
}

async function receiverDisk(seed: number): Promise<SimulatedDisk> {
  const disk = new SimulatedDisk({ random: new SeededRandom(seed) });
  await disk.makeDirectory(directory);
  return disk;
}

setDefaultTimeout(60_000);

describe("A snapshot from a peer", () => {
  test("is installed intact after a power cut at any step of the transfer", async () => {
    const source = await senderDisk();
    const expected = await readSnapshot(source, directory);
    const baselineDisk = await receiverDisk(1);
    const uninterrupted = new TransferFixture(source, baselineDisk);
    await uninterrupted.run();
    await uninterrupted.receiver.install(index);
    const { operationCount } = baselineDisk;
    expect(operationCount).toBeGreaterThan(8);
    for (let powerCutAt = 1; powerCutAt <= operationCount; powerCutAt++) {
      for (let seed = 1; seed <= 8; seed++) {
        const target = await receiverDisk(seed * 100 + powerCutAt);
        target.cutPowerAtOperation = target.operationCount + powerCutAt;
        const fixture = new TransferFixture(source, target);
        await fixture.run();
        if (fixture.receivedCount > 0) await fixture.receiver.install(index).catch(() => undefined);
        target.restorePower();
        if ((await readSnapshot(target, directory)) === undefined) {
          fixture.receiver = fixture.createReceiver();
          fixture.receivedCount = 0;
          await fixture.run();
          await fixture.receiver.install(index);
        }
        const found = await readSnapshot(target, directory);
        expect([powerCutAt, seed, found?.digest, found?.versions.length]).toEqual([
          powerCutAt,
          seed,
          expected?.digest,
          60,
        ]);
      }
    }
  }, 120_000);

  test("is fetched again if an fsync fails on the receiver", async () => {
    const source = await senderDisk();
    for (let seed = 1; seed <= 8; seed++) {
      const target = await receiverDisk(seed);
      const fixture = new TransferFixture(source, target);
      target.failSyncs(1);
      await fixture.run();
      expect([fixture.receivedCount, fixture.sendResults[0]]).toEqual([1, false]);
      await fixture.receiver.install(index);
      target.cutPower();
      target.restorePower();
      expect((await readSnapshot(target, directory))?.versions.length).toBe(60);
    }
  });

  test("logs only one warning for repeated identical failures", async () => {
    const fixture = new TransferFixture(await senderDisk(), await receiverDisk(1));
    fixture.targetDisk.capacityBytes = 100_000;
    await fixture.run();
    expect(fixture.receivedCount).toBe(0);
    fixture.targetDisk.capacityBytes = Number.POSITIVE_INFINITY;
    await fixture.run();
    expect(fixture.receivedCount).toBe(1);
    expect(fixture.warnings).toEqual(["snapshot transfer failed; retrying"]);
  });

  test("is offered again after five seconds if the receiver's final reply is lost", async () => {
    for (const receiverFails of [false, true]) {
      const fixture = new TransferFixture(await senderDisk(), await receiverDisk(1));
      let lostReplies = 0;
      fixture.intercept = (frame) => {
        const isLast = frame.kind === "snapshotProgress" && frame.state !== "more";
        return isLast && lostReplies++ === 0 ? undefined : frame;
      };
      if (receiverFails) fixture.targetDisk.failSyncs(1);
      fixture.sender.offer(message);
      await runMicrotasksUntil(() => lostReplies > 0);
      await runMicrotasksUntil(() => false);
      for (let tick = 0; tick < 50; tick++) fixture.sender.tick();
      await runMicrotasksUntil(() => fixture.sendResults.length > 0);
      expect([receiverFails, fixture.sendResults, fixture.receivedCount > 0]).toEqual([receiverFails, [true], true]);
    }
  });

  test("resumes after the receiver is killed, without fetching any chunk twice", async () => {
    const source = await senderDisk();
    const { length } = await source.readFile(`${directory}/snapshot`);
    const fixture = new TransferFixture(source, await receiverDisk(1));
    fixture.intercept = (frame) => (frame.kind === "snapshotChunk" && frame.offset > length / 2 ? undefined : frame);
    fixture.sender.offer(message);
    await runMicrotasksUntil(() => fixture.transferredBytes > length / 2);
    await runMicrotasksUntil(() => false);
    fixture.targetDisk.killProcess();
    fixture.receiver = fixture.createReceiver();
    fixture.intercept = (frame) => frame;
    await fixture.run();
    expect(fixture.receivedCount).toBe(1);
    expect(fixture.transferredBytes).toBe(length);
    expect((await fixture.receiver.install(index)).versions.length).toBe(60);
  });

  test("is never installed if it was corrupted in transit or on the sender's disk", async () => {
    const source = await senderDisk();
    let flipped = false;
    const fixture = new TransferFixture(source, await receiverDisk(1));
    fixture.intercept = (frame) => {
      if (frame.kind !== "snapshotChunk" || flipped || frame.offset === 0) return frame;
      flipped = true;
      const bytes = frame.bytes.slice();
      bytes[77] = (bytes[77] ?? 0) ^ 4;
      return { ...frame, bytes };
    };
    await fixture.run();
    expect([flipped, fixture.receivedCount, fixture.sendResults.includes(false)]).toEqual([true, 1, true]);
    expect(fixture.corruptReports).toBe(0);
    expect((await fixture.receiver.install(index)).versions.length).toBe(60);

    const corruptDisk = source.copy(new SeededRandom(1));
    corruptDisk.flipBit(`${directory}/snapshot`, 300_000, 1);
    const corruptFixture = new TransferFixture(corruptDisk, await receiverDisk(1));
    await corruptFixture.run();
    expect(corruptFixture.receivedCount).toBe(0);
    expect(corruptFixture.sendResults).toEqual([false, false, false, false, false]);
    // The sender has detected that its own snapshot is corrupt.
    expect(corruptFixture.corruptReports).toBe(5);
    await expect(corruptFixture.receiver.install(index)).rejects.toThrow("no snapshot");
  });
});
