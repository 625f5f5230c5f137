/**
 * The "ledger" test workload: a StatefulSet on a replicated volume, whose pod appends timestamps to a file.
 *
 * Terms:
 * - Pool: a node's storage for its copies of volumes.
 * - Holder: the node with the volume's primary copy.
 * - Promotion: makes another copy the primary, and starts a new epoch.
 * - Switchover: a planned promotion.
 * - Failover: a promotion after the holder fails.
 *
 * The workload checks that:
 * - Each epoch has one holder, and there is at most one writer.
 * - Only a failover drops entries.
 * - Dropped entries can still be recovered.
 */

import { snapshotPrefixes } from "../../../data/volumes/pool/pool.ts";
import { sleep } from "../../../env/clock.ts";
import { statefulSetKind } from "../../../kinds/apps/stateful_set.ts";
import { namespaceKind } from "../../../kinds/core/namespace.ts";
import { persistentVolumeKind } from "../../../kinds/core/persistent_volume.ts";
import { type ReplicaRecord, replicaRecordOf, replicatedDriver } from "../../../kinds/storage/replicated.ts";
import { storageClassKind } from "../../../kinds/storage/storage_class.ts";
import type { SimulatedNode } from "../../node.ts";
import type { Simulation } from "../../simulation.ts";
import { Violation } from "../../violation.ts";
import { Model } from "../node/model.ts";
import { WatchChecker } from "../node/watch_checker.ts";

export const ledgerNamespace = "ledger";
const fileName = "ledger";
const tickMs = 500;
/** A failover may lose this many milliseconds of writes: the StorageClass's default `maxLoss` plus one lease period. */
const maxLostMs = 75_000;
const convergeLimitMs = 15 * 60_000;

const correctnessViolation = (message: string) => new Violation("correctness", message);

export class LedgerWorkload {
  /** The volume's latest replication state, as delivered by the watch. */
  record: ReplicaRecord | undefined;
  volume = "";
  /** While true, the pod writes nothing. */
  isIdle = false;
  /**
   * Set by a test that promotes a copy by hand. A manual promotion does not stop the old holder's pod or limit the data
   * loss, so those checks are skipped.
   */
  isManualPromotion = false;
  /**
   * The data losses so far. `text` is the file's contents before the loss, and `lostMs` is how many milliseconds' worth
   * of writes were lost.
   */
  readonly losses: { readonly text: string; readonly lostMs: number }[] = [];
  /** The file's contents after the latest write. Each entry is the time at which it was written. */
  text = "";
  readonly #holdersByEpoch = new Map<number, string>();
  #lastWriteEpoch = 1;
  #violation: Violation | undefined;
  readonly #sim: Simulation;
  readonly #nodes: readonly SimulatedNode[];
  readonly #apiNode: SimulatedNode;
  /** The epochs that did not start with a switchover, and so are allowed to lose entries. */
  readonly #lossyEpochs = new Set<number>();

  constructor(sim: Simulation, nodes: readonly SimulatedNode[], apiNode: SimulatedNode) {
    this.#sim = sim;
    this.#nodes = nodes;
    this.#apiNode = apiNode;
  }

  async create(parameters: Record<string, string> = { failoverAfter: "30s" }): Promise<void> {
    const { client } = this.#apiNode;
    const name = "ledger";
    await client.create(namespaceKind, { metadata: { name: ledgerNamespace } });
    await client.create(storageClassKind, {
      metadata: { name },
      provisioner: replicatedDriver,
      volumeBindingMode: "WaitForFirstConsumer",
      parameters,
    });
    const labels = { app: name };
    const containers = [{ name, image: "nginx:1", volumeMounts: [{ name: "data", mountPath: "/data" }] }];
    const resources = { requests: { storage: "1Gi" } };
    await client.create(statefulSetKind, {
      metadata: { namespace: ledgerNamespace, name },
      spec: {
        selector: { matchLabels: labels },
        template: { metadata: { labels }, spec: { containers, terminationGracePeriodSeconds: 1 } },
        volumeClaimTemplates: [
          { metadata: { name: "data" }, spec: { accessModes: ["ReadWriteOnce"], storageClassName: name, resources } },
        ],
      },
    });
  }

  /** Returns the nodes on which the pod runs and is not frozen. */
  writers(): SimulatedNode[] {
    return this.#nodes.filter(({ docker }) =>
      [...docker.containers.values()].some(
        ({ config: { pod }, state }) =>
          pod.namespace === ledgerNamespace && state === "running" && !docker.frozenPods.has(pod.uid),
      ),
    );
  }

  /** Writes and checks until the signal is aborted. Throws the first violation. */
  async run(signal: AbortSignal): Promise<void> {
    const { clock } = this.#sim;
    const watch = new WatchChecker(persistentVolumeKind, this.#apiNode, new Model(), clock, (_type, volume) => {
      const record = replicaRecordOf(volume);
      if (record === undefined || volume.spec.claimRef?.namespace !== ledgerNamespace) return;
      [this.volume, this.record] = [volume.metadata.name, record];
      this.#noteHolder(record.epoch, record.holder);
      if (record.promotion !== undefined && record.promotion.kind !== "switchover") this.#lossyEpochs.add(record.epoch);
    });
    const tick = async () => {
      while (!signal.aborted) {
        await sleep(clock, tickMs, signal);
        if (this.volume !== "" && !signal.aborted) await this.#tick();
        if (this.#violation !== undefined) throw this.#violation;
      }
    };
    await Promise.all([watch.run(signal), tick()]);
  }

  /** Waits until the pod runs on a fully replicated volume, and no other node still has live data of that volume. */
  async converge(): Promise<void> {
    const { clock } = this.#sim;
    const startedMs = clock.monotonicMs();
    const nodesWithData = () => this.#nodes.filter(({ pool }) => pool.read(this.volume) !== undefined);
    const isSettled = () =>
      this.record?.state === "Protected" &&
      this.writers()[0]?.name === this.record.holder &&
      nodesWithData().length === 1;
    while (!isSettled()) {
      if (clock.monotonicMs() - startedMs > convergeLimitMs)
        throw new Violation("liveness", `The ledger's volume has not recovered: ${JSON.stringify(this.record)}`);
      await sleep(clock, tickMs);
    }
    await this.#checkLossesRecoverable();
    // Check this last, because `#lossyEpochs` is filled by the watch, which may lag until the volume has settled.
    if (this.losses.length > this.#lossyEpochs.size)
      throw correctnessViolation("A switchover has lost entries of the ledger");
  }

  #noteHolder(epoch: number, holder: string): void {
    const knownHolder = this.#holdersByEpoch.get(epoch) ?? holder;
    if (knownHolder !== holder)
      this.#violation ??= correctnessViolation(`Epoch ${epoch} has two holders: ${knownHolder} and ${holder}`);
    this.#holdersByEpoch.set(epoch, holder);
  }

  async #tick(): Promise<void> {
    const writers = this.writers();
    if (writers.length > 1 && !this.isManualPromotion)
      throw correctnessViolation(`The ledger has two writers: ${writers.map(({ name }) => name).join(" and ")}`);
    for (const { name, pool } of writers) {
      const data = pool.read(this.volume);
      if (data === undefined) throw correctnessViolation(`The ledger's pod runs on ${name}, which has no data`);
      const epoch = (await pool.readEpoch(this.volume)) ?? 1;
      this.#noteHolder(epoch, name);
      if (this.isIdle || pool.isFull || epoch < this.#lastWriteEpoch) continue;
      const before = data[fileName] ?? "";
      if (before !== this.text) this.#noteLoss(before, epoch);
      this.text = `${before}${Math.round(this.#sim.clock.monotonicMs())},`;
      this.#lastWriteEpoch = epoch;
      pool.write(this.volume, fileName, this.text, { sync: true });
    }
    await this.#checkLossesRecoverable();
  }

  #noteLoss(remaining: string, epoch: number): void {
    if (epoch === this.#lastWriteEpoch) throw correctnessViolation(`The ledger has changed within epoch ${epoch}`);
    const lost = this.text.slice(remaining.length).split(",").slice(0, -1).map(Number);
    const lostMs = lost.length * tickMs;
    if (!this.isManualPromotion && (!this.text.startsWith(remaining) || lostMs > maxLostMs))
      throw correctnessViolation(`A failover has lost ${lostMs} ms of the ledger, or has changed earlier entries`);
    this.losses.push({ text: this.text, lostMs });
  }

  /**
   * Checks that entries dropped by a failover are still in the former holder's data, or in a snapshot that is never
   * pruned.
   */
  async #checkLossesRecoverable(): Promise<void> {
    if (this.losses.length === 0) return;
    const texts: string[] = [];
    for (const { pool } of this.#nodes) {
      const keptSnapshots = (await pool.snapshots(this.volume)).filter(({ name }) =>
        name.startsWith(snapshotPrefixes.kept),
      );
      // The name `undefined` reads the live data instead of a snapshot.
      for (const name of [undefined, ...keptSnapshots.map((snapshot) => snapshot.name)])
        texts.push(pool.read(this.volume, name)?.[fileName] ?? "");
    }
    if (!this.losses.every(({ text }) => texts.some((each) => each.startsWith(text))))
      throw correctnessViolation("A promotion has destroyed entries of the ledger");
  }
}
