/** Visitors place orders while servers fail at random. See "Orders" in src/sim/DESIGN.md. */
import { RoundPace } from "../../../data/volumes/output_gate/round_pace.ts";
import { sleep } from "../../../env/clock.ts";
import { describeError } from "../../../env/log.ts";
import { copyIntervalMs, type ReplicaRecord } from "../../../kinds/storage/replicated.ts";
import type { SimulatedNode } from "../../node.ts";
import type { SeededRandom } from "../../random.ts";
import type { Simulation } from "../../simulation.ts";
import { Violation } from "../../violation.ts";
import { type Layout, Shop } from "./shop.ts";

const layouts: readonly [Layout, ...Layout[]] = [
  { db: [0, 1], web: [0, 1] },
  { db: [1, 0], web: [1, 0] },
  { db: [1, 2], web: [1, 2] },
  { db: [1, 2], web: [2, 1] },
  { db: [0, 1], web: [2, 0] },
];

const failures = ["power cut", "cable cut", "link cut", "slow link", "kill", "stop", "shutdown", "clock jump"] as const;
/** With only these, no write may be lost, confirmed or not. */
const orderlyStops = ["stop", "shutdown"] as const;
type Fault = (typeof failures)[number];

const longestConfirmationMs = 10_000;

export interface OrdersOptions {
  readonly minutes: number;
  /** By default, it is on in every seed with failures. */
  readonly syncsWrites?: boolean;
}

/** Every fourth seed has only orderly stops, and every eighth has only shutdowns. */
export function runOrdersWorkload(sim: Simulation, options: OrdersOptions) {
  const random = sim.random.fork();
  const isOrderly = sim.seed % 4 === 0;
  const syncsWrites = options.syncsWrites ?? (!isOrderly || random.chance(0.5));
  return Shop.run(sim, { layout: random.pick(layouts), syncsWrites }, async (shop) => {
    [shop.keepsStored, shop.keepsMemory] = [isOrderly, sim.seed % 8 === 0];
    const pace = new RoundPace();
    for (const node of shop.nodes) slowDownPool(shop, node, random.fork(), pace);
    const faults = new Faults(shop, random.fork(), pace);
    const endMs = sim.clock.monotonicMs() + options.minutes * 60_000;
    const kinds = shop.keepsMemory ? (["shutdown"] as const) : isOrderly ? orderlyStops : failures;
    const done = new AbortController();
    const visitors = [1, 2].map(() => visit(shop, random.fork(), done.signal));
    const injectAndRecover = async () => {
      while (sim.clock.monotonicMs() < endMs) await faults.injectSome(kinds);
      const healedAtMs = sim.clock.monotonicMs();
      await shop.untilProtected(syncsWrites, 600_000);
      await shop.until("confirming", async () => (await shop.order(shop.nodes[0])) !== undefined, 60_000);
      done.abort();
      return sim.clock.monotonicMs() - healedAtMs;
    };
    const [convergedMs] = await Promise.all([injectAndRecover(), ...visitors]);
    const promotions = (await shop.records()).reduce((sum, { epoch }) => sum + epoch - 1, 0);
    return { convergedMs, confirmed: shop.confirmed.length, promotions, faults: Object.fromEntries(faults.counts) };
  });
}

/**
 * The simulated pool takes no time, so nothing would happen between the steps of a round. A snapshot that stalls can
 * keep containers paused, so it is charged to `pace`.
 */
function slowDownPool({ sim }: Shop, { pool }: SimulatedNode, random: SeededRandom, pace: RoundPace): void {
  const delayed =
    <Args extends unknown[], Result>(operation: (...args: Args) => Promise<Result>, onStall?: (ms: number) => void) =>
    async (...args: Args) => {
      const result = await operation(...args);
      const stalls = random.chance(0.01);
      const delayMs = random.between(0, stalls ? 5000 : 60);
      if (stalls) onStall?.(delayMs);
      await sleep(sim.clock, delayMs);
      return result;
    };
  pool.snapshot = delayed(pool.snapshot.bind(pool), (ms) => pace.noteRound(sim.clock.monotonicMs(), ms));
  pool.receive = delayed(pool.receive.bind(pool));
  pool.sync = delayed(pool.sync.bind(pool));
  pool.hasChangedSince = delayed(pool.hasChangedSince.bind(pool));
}

async function visit(shop: Shop, random: SeededRandom, signal: AbortSignal): Promise<void> {
  for (; !signal.aborted; await shop.sleep(random.between(0, 3000))) {
    const node = random.pick(shop.nodes);
    const order = node.isPowered ? await shop.write(node) : undefined;
    // A slow request answers after a whole failover or reboot.
    const workMs = random.chance(0.1) ? random.between(0, 70_000) : random.between(0, 50);
    void shop.sleep(workMs).then(() => order?.confirm());
  }
}

class Faults {
  readonly counts = new Map<Fault, number>();
  readonly #shop: Shop;
  readonly #random: SeededRandom;
  readonly #pace: RoundPace;

  constructor(shop: Shop, random: SeededRandom, pace: RoundPace) {
    this.#shop = shop;
    this.#random = random;
    this.#pace = pace;
  }

  /** Injects one fault, or overlapping ones on different servers, and returns after they have ended. */
  async injectSome(kinds: readonly [Fault, ...Fault[]]): Promise<void> {
    const shop = this.#shop;
    const random = this.#random;
    await shop.sleep(random.between(0, 25_000));
    const count = random.pick([1, 1, 1, 2, 2, 3]);
    const victims = shop.nodes.map((node) => ({ node, order: random.fraction() })).sort((a, b) => a.order - b.order);
    await Promise.all(
      victims.slice(0, count).map(async ({ node }, index) => {
        const fault = random.pick(kinds);
        const durationMs = random.pick([3000, 12_000, 35_000, 60_000, 90_000]);
        if (index > 0) await shop.sleep(random.pick([0, random.between(0, 3000), random.between(0, 30_000)]));
        const isLoss = count === 1 && durationMs > longestConfirmationMs && ["power cut", "cable cut"].includes(fault);
        const records = isLoss ? await shop.records() : [];
        await Promise.all([this.#inject(fault, node, durationMs), this.#checkConfirms(node, records)]);
      }),
    );
    shop.heal();
    await shop.until("started", () => shop.nodes.every(({ isUp }) => isUp));
  }

  async #checkConfirms(lost: SimulatedNode, records: readonly ReplicaRecord[]): Promise<void> {
    const isCalm = records.length > 0 && records.every(({ inSync, state }) => inSync && state === "Protected");
    if (!isCalm || records.some(({ holder }) => holder === lost.name)) return;
    const shop = this.#shop;
    const startMs = shop.sim.clock.monotonicMs();
    const order = await shop.write(shop.nodes[lost === shop.nodes[0] ? 1 : 0]);
    const isConfirmed = await order?.confirm();
    const waitedMs = shop.sim.clock.monotonicMs() - startMs;
    // A group that has used up its pauses runs only its periodic rounds. Without its standby, it waits for none.
    const isStandby = records.some(({ standby }) => standby === lost.name);
    const pacedMs = isStandby ? 0 : Math.min(copyIntervalMs, Math.max(0, this.#pace.nextAtMs - startMs));
    if (order !== undefined && (!isConfirmed || waitedMs > longestConfirmationMs + pacedMs))
      throw new Violation("liveness", `gate-stuck: a response waited ${waitedMs} ms after ${lost.name} was lost`);
  }

  async #inject(fault: Fault, node: SimulatedNode, durationMs: number): Promise<void> {
    const shop = this.#shop;
    const random = this.#random;
    const { clock, trace } = shop.sim;
    const { network } = node.sharedNetwork;
    const others = shop.nodes.filter((other) => other !== node);
    const other = others[random.below(2)] ?? node;
    trace.note(`fault: ${node.name}: ${fault} for ${durationMs} ms`);
    this.counts.set(fault, (this.counts.get(fault) ?? 0) + 1);
    if (fault === "power cut") shop.powerOff(node);
    else if (fault === "cable cut") shop.cut(node);
    else if (fault === "link cut") shop.cut(node, [other]);
    else if (fault === "slow link") network.setLatency(node.name, other.name, [200, 2500]);
    else if (fault === "kill") node.kill();
    else if (fault === "stop") await node.stop();
    else if (fault === "shutdown") await node.shutDownHost();
    else clock.jumpWallClock(random.between(-120_000, 120_000));
    await shop.sleep(durationMs);
    for (const { name } of others) network.heal(node.name, name);
    // The start of a server can wait for a quorum, which another fault may still prevent.
    const start = async () => {
      while (!node.isRunning && !shop.sim.signal.aborted)
        await node.start().catch((error: unknown) => {
          trace.note(`supervisor: ${describeError(error)}`);
          return shop.sleep(1000);
        });
    };
    void start();
  }
}
