import { describe, expect, setDefaultTimeout, test } from "bun:test";
import { type Message, noConf } from "../../raft/types.ts";
import { SimulatedDisk } from "../../sim/devices/disk.ts";
import { SeededRandom } from "../../sim/random.ts";
import { silentLog } from "../log.test_support.ts";
import { unknownMember } from "../membership/members.ts";
import { Mvcc } from "../mvcc/mvcc.ts";
import type { PeerFrame } from "../replication/peer_message.ts";
import { readSnapshot, type SnapshotState, writeSnapshot } from "./snapshot.ts";
import { SnapshotTransfer } from "./transfer.ts";

type Install = Extract<Message, { readonly type: "installSnapshot" }>;
type Frame = Extract<PeerFrame, { readonly kind: `snapshot${string}` }>;

const directory = "/data";
const index = 40;
const [sender, receiver] = [1n, 2n];
const snapshot = { index, term: 3, conf: { ...noConf, voters: [sender, receiver] } };
const message: Install = { type: "installSnapshot", from: sender, to: receiver, term: 3, snapshot };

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
    memberId: sender,
    members: [unknownMember(sender), unknownMember(receiver)],
    revision: mvcc.revision,
    compactRevision: 0,
    leases: [],
    alarms: [],
  };
  await writeSnapshot(disk, directory, state, mvcc.freeze().heads());
  return disk;
}

/** A sender and a receiver whose frames are delivered immediately. */
class Exchange {
  readonly sending: SnapshotTransfer;
  receiving: SnapshotTransfer;
  readonly target: SimulatedDisk;
  /** The result of each transfer, as reported to the sender: true if the snapshot was delivered. */
  readonly sent: boolean[] = [];
  corruptReports = 0;
  received = 0;
  readonly warnings: string[] = [];
  chunkBytes = 0;
  /** Lets a test modify or drop a frame in transit. */
  intercept: (frame: Frame) => Frame | undefined = (frame) => frame;

  constructor(source: SimulatedDisk, target: SimulatedDisk) {
    this.target = target;
    this.sending = new SnapshotTransfer({
      disk: source,
      log: silentLog,
      directory,
      send: (_, frame) => this.#forward(frame, (arrived) => this.receiving.receive(sender, receiver, arrived)),
      onSent: (_, delivered) => this.sent.push(delivered),
      onCorrupt: () => this.corruptReports++,
      onReceived: () => undefined,
    });
    this.receiving = this.createReceiver();
  }

  /** Creates a new receiver on the same disk, as after a restart. */
  createReceiver(): SnapshotTransfer {
    return new SnapshotTransfer({
      disk: this.target,
      log: { ...silentLog, warn: (text) => this.warnings.push(text) },
      directory,
      send: (_, frame) => this.#forward(frame, (arrived) => this.sending.receive(receiver, sender, arrived)),
      onSent: () => undefined,
      onCorrupt: () => undefined,
      onReceived: () => {
        this.received++;
      },
    });
  }

  #forward(frame: PeerFrame, deliver: (frame: Frame) => void): boolean {
    if (frame.kind !== "snapshotOffer" && frame.kind !== "snapshotChunk" && frame.kind !== "snapshotProgress")
      throw new Error(`${frame.kind} is not about a snapshot`);
    const interceptedFrame = this.intercept(frame);
    if (interceptedFrame?.kind === "snapshotChunk") this.chunkBytes += interceptedFrame.bytes.length;
    if (interceptedFrame !== undefined) deliver(interceptedFrame);
    return true;
  }

  /** Offers the snapshot, and retries after a rejection, until it arrives or the attempts run out. */
  async run(): Promise<void> {
    for (let attempt = 0; attempt < 5 && this.received === 0; attempt++) {
      const earlierResultCount = this.sent.length;
      this.sending.offer(message);
      await settle(() => this.received > 0 || this.sent.length > earlierResultCount || this.target.isDown);
      if (this.target.isDown) return;
    }
  }
}

/** Gives up silently after 20,000 microtasks, so a condition of `() => false` just lets pending work finish. */
async function settle(condition: () => boolean): Promise<void> {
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
    const uninterrupted = new Exchange(source, baselineDisk);
    await uninterrupted.run();
    await uninterrupted.receiving.install(index);
    const { operationCount } = baselineDisk;
    expect(operationCount).toBeGreaterThan(8);
    for (let cut = 1; cut <= operationCount; cut++) {
      for (let seed = 1; seed <= 8; seed++) {
        const target = await receiverDisk(seed * 100 + cut);
        target.cutPowerAt = target.operationCount + cut;
        const exchange = new Exchange(source, target);
        await exchange.run();
        if (exchange.received > 0) await exchange.receiving.install(index).catch(() => undefined);
        target.restorePower();
        if ((await readSnapshot(target, directory)) === undefined) {
          exchange.receiving = exchange.createReceiver();
          exchange.received = 0;
          await exchange.run();
          await exchange.receiving.install(index);
        }
        const found = await readSnapshot(target, directory);
        expect([cut, seed, found?.digest, found?.versions.length]).toEqual([cut, seed, expected?.digest, 60]);
      }
    }
  }, 120_000);

  test("is fetched again after a failed sync", async () => {
    const source = await senderDisk();
    for (let seed = 1; seed <= 8; seed++) {
      const target = await receiverDisk(seed);
      const exchange = new Exchange(source, target);
      target.failSyncs(1);
      await exchange.run();
      expect([exchange.received, exchange.sent[0]]).toEqual([1, false]);
      await exchange.receiving.install(index);
      target.cutPower();
      target.restorePower();
      expect((await readSnapshot(target, directory))?.versions.length).toBe(60);
    }
  });

  test("logs only one warning for repeated identical failures", async () => {
    const exchange = new Exchange(await senderDisk(), await receiverDisk(1));
    exchange.target.capacityBytes = 100_000;
    await exchange.run();
    expect(exchange.received).toBe(0);
    exchange.target.capacityBytes = Number.POSITIVE_INFINITY;
    await exchange.run();
    expect(exchange.received).toBe(1);
    expect(exchange.warnings).toEqual(["snapshot transfer failed; retrying"]);
  });

  test("is offered again after five seconds if the receiver's final reply is lost", async () => {
    for (const receiverFails of [false, true]) {
      const exchange = new Exchange(await senderDisk(), await receiverDisk(1));
      let lostReplies = 0;
      exchange.intercept = (frame) => {
        const isLast = frame.kind === "snapshotProgress" && frame.state !== "more";
        return isLast && lostReplies++ === 0 ? undefined : frame;
      };
      if (receiverFails) exchange.target.failSyncs(1);
      exchange.sending.offer(message);
      await settle(() => lostReplies > 0);
      await settle(() => false);
      for (let tick = 0; tick < 50; tick++) exchange.sending.tick();
      await settle(() => exchange.sent.length > 0);
      expect([receiverFails, exchange.sent, exchange.received > 0]).toEqual([receiverFails, [true], true]);
    }
  });

  test("resumes after the receiver is killed, without fetching any chunk twice", async () => {
    const source = await senderDisk();
    const { length } = await source.readFile(`${directory}/snapshot`);
    const exchange = new Exchange(source, await receiverDisk(1));
    exchange.intercept = (frame) => (frame.kind === "snapshotChunk" && frame.offset > length / 2 ? undefined : frame);
    exchange.sending.offer(message);
    await settle(() => exchange.chunkBytes > length / 2);
    await settle(() => false);
    exchange.target.killProcess();
    exchange.receiving = exchange.createReceiver();
    exchange.intercept = (frame) => frame;
    await exchange.run();
    expect(exchange.received).toBe(1);
    expect(exchange.chunkBytes).toBe(length);
    expect((await exchange.receiving.install(index)).versions.length).toBe(60);
  });

  test("is never installed if it was corrupted in transit or on the sender's disk", async () => {
    const source = await senderDisk();
    let flipped = false;
    const exchange = new Exchange(source, await receiverDisk(1));
    exchange.intercept = (frame) => {
      if (frame.kind !== "snapshotChunk" || flipped || frame.offset === 0) return frame;
      flipped = true;
      const bytes = frame.bytes.slice();
      bytes[77] = (bytes[77] ?? 0) ^ 4;
      return { ...frame, bytes };
    };
    await exchange.run();
    expect([flipped, exchange.received, exchange.sent.includes(false)]).toEqual([true, 1, true]);
    expect(exchange.corruptReports).toBe(0);
    expect((await exchange.receiving.install(index)).versions.length).toBe(60);

    const corruptDisk = source.copy(new SeededRandom(1));
    corruptDisk.flipBit(`${directory}/snapshot`, 300_000, 1);
    const corruptExchange = new Exchange(corruptDisk, await receiverDisk(1));
    await corruptExchange.run();
    expect(corruptExchange.received).toBe(0);
    expect(corruptExchange.sent).toEqual([false, false, false, false, false]);
    // The sender has detected that its own snapshot is corrupt.
    expect(corruptExchange.corruptReports).toBe(5);
    await expect(corruptExchange.receiving.install(index)).rejects.toThrow("no snapshot");
  });
});
