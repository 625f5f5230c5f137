/** Performs an upgrade on the leader. Each step follows from the stored state, so any new leader can continue. */
import { pinFormats, unpinFormats } from "../client/stored_formats.ts";
import { rfc3339, sleep } from "../env/clock.ts";
import { describeError, type Log } from "../env/log.ts";
import { StatusError } from "../kinds/meta/status_error.ts";
import { isOlderRelease } from "../lib/version.ts";
import type { UpgradeCluster } from "./cluster.ts";
import { chunkBytes, isRunning, type NodeProgress, type Upgrade } from "./status.ts";

const pollMs = 500;
/** A new version must stay ready for this long before it is installed. */
const settleMs = 2000;
/** For a node to shut down twice, in addition to the timeout for each of its two starts. */
const shutdownMs = 60_000;

/** Ends the upgrade. Other errors are retried until the step's deadline. */
class UpgradeFailed extends Error {}

/** Resolves when no upgrade is running, or when `signal` is aborted. Rejects if the store is unavailable. */
export async function runUpgrade(cluster: UpgradeCluster, log: Log, signal: AbortSignal): Promise<void> {
  while (!signal.aborted) {
    const { upgrade, revision } = await cluster.load();
    // A cluster that was restored from a backup may contain a pin without an upgrade.
    if (upgrade === undefined || !isRunning(upgrade)) return unpinFormats(cluster.client);
    const next = await new Step(cluster, upgrade, signal).run();
    if (signal.aborted) return;
    if (isRunning(next)) {
      await cluster.save(next, revision);
      continue;
    }
    await unpinFormats(cluster.client);
    await Promise.allSettled(next.nodes.map((node) => cluster.call(node, { type: "discard" })));
    if (!(await cluster.save({ ...next, finishedAt: rfc3339(cluster.clock.now()) }, revision))) continue;
    if (next.error === undefined) log.info("the upgrade has finished", { id: next.id });
    else log.error("the upgrade has stopped", { id: next.id, error: next.error });
  }
}

/** Followers first, then witnesses, agents and the leader. */
function nextToRestart({ nodes }: Upgrade, leader: string): NodeProgress | undefined {
  const rank = ({ name, role }: NodeProgress) => (name === leader ? 3 : ["server", "witness", "agent"].indexOf(role));
  return nodes.filter(({ state }) => state === "staged").sort((a, b) => rank(a) - rank(b))[0];
}

class Step {
  readonly #cluster: UpgradeCluster;
  readonly #upgrade: Upgrade;
  readonly #signal: AbortSignal;
  readonly #timeoutMs: number;
  /** The node that is marked as failed if the step fails. */
  #node: NodeProgress | undefined;

  constructor(cluster: UpgradeCluster, upgrade: Upgrade, signal: AbortSignal) {
    this.#cluster = cluster;
    this.#upgrade = upgrade;
    this.#signal = signal;
    this.#timeoutMs = upgrade.timeoutSeconds * 1000;
  }

  /** Resolves to the next state. */
  async run(): Promise<Upgrade> {
    try {
      return await this.#advance();
    } catch (error) {
      const node = this.#node;
      if (node === undefined) return { ...this.#upgrade, phase: "failed", error: describeError(error) };
      return { ...this.#with(node, "failed"), phase: "failed", error: `node "${node.name}": ${describeError(error)}` };
    }
  }

  async #advance(): Promise<Upgrade> {
    const upgrade = this.#upgrade;
    const find = (wanted: NodeProgress["state"]) => upgrade.nodes.find(({ state }) => state === wanted);
    if (upgrade.nodes.every(({ state }) => state === "done" || state === "unchanged"))
      return { ...upgrade, phase: "succeeded" };
    if (upgrade.phase === "backup") {
      const backup = await this.#cluster.backUp?.().catch((error: unknown) => {
        throw new UpgradeFailed(`cannot take the backup on node "${this.#cluster.nodeName}": ${describeError(error)}`);
      });
      return { ...upgrade, ...(backup === undefined ? {} : { backup }), phase: "staging" };
    }
    const [pending, restarting] = [find("pending"), find("restarting")];
    if (pending !== undefined) return this.#stage(pending);
    if (restarting !== undefined) return this.#restart(restarting);
    if (upgrade.phase === "staging") return this.#pinFormats();
    const next = nextToRestart(upgrade, this.#cluster.nodeName);
    if (next === undefined) return { ...upgrade, phase: "succeeded" };
    await this.#waitForMembers(next);
    if (next.name === this.#cluster.nodeName) await this.#handOver();
    return this.#with(next, "restarting");
  }

  async #stage(node: NodeProgress): Promise<Upgrade> {
    this.#node = node;
    const cluster = this.#cluster;
    const { archive } = this.#upgrade;
    const retry = <T>(action: () => Promise<T>) => this.#until("cannot stage the executable", this.#timeoutMs, action);
    if (archive !== undefined && archive.node !== node.name) {
      const { sha256, size } = archive;
      for (let offset = 0; offset < size; offset += chunkBytes)
        await retry(async () => {
          const source = { name: archive.node, role: "server" } as const;
          const { data = "" } = await cluster.call(source, { type: "read", sha256, offset });
          await cluster.call(node, { type: "write", sha256, size, offset, data });
        });
    }
    const { staged } = await retry(() => cluster.call(node, { type: "stage", archive }));
    if (staged !== node.to) throw new UpgradeFailed(`it staged version ${staged} instead of ${node.to}`);
    return this.#with(node, "staged");
  }

  async #pinFormats(): Promise<Upgrade> {
    const { nodes } = this.#upgrade;
    const versions = nodes.flatMap(({ state, from, to }) => (state === "staged" ? [from, to] : []));
    const oldest = versions.reduce((a, b) => (isOlderRelease(b, a) ? b : a));
    await this.#until("cannot check the stored formats", this.#timeoutMs, () =>
      pinFormats(this.#cluster.client, oldest),
    );
    return { ...this.#upgrade, phase: "restarting" };
  }

  /** A restart must not cost the quorum, so every member has to be ready first. */
  async #waitForMembers(next: NodeProgress): Promise<void> {
    const cluster = this.#cluster;
    await this.#until(`node "${next.name}" was not restarted`, this.#timeoutMs, async () => {
      for (const node of await cluster.nodes()) {
        if (node.role === "agent") continue;
        if (!cluster.isConnected(node) || !(await cluster.call(node, { type: "status" })).isReady)
          throw new Error(`member "${node.name}" is not ready`);
      }
    });
  }

  /** If the transfer fails, this server restarts as the leader, which costs one election. */
  async #handOver(): Promise<void> {
    const { moveLeader, clock } = this.#cluster;
    const successor = this.#upgrade.nodes.find(({ role, state }) => role === "server" && state !== "staged");
    if (successor === undefined || moveLeader === undefined) return;
    await moveLeader(successor.name).catch(() => undefined);
    await sleep(clock, 2000, this.#signal);
  }

  async #restart(node: NodeProgress): Promise<Upgrade> {
    this.#node = node;
    const cluster = this.#cluster;
    const { id } = this.#upgrade;
    let readySinceMs: number | undefined;
    await this.#until("it did not come back; check that host", 2 * this.#timeoutMs + shutdownMs, async () => {
      const sinceMs = readySinceMs ?? cluster.clock.monotonicMs();
      readySinceMs = undefined;
      const { attempt, version, isReady } = await cluster.call(node, { type: "status" });
      if (attempt?.id !== id) {
        await cluster.call(node, { type: "try", id, version: node.to, timeoutMs: this.#timeoutMs });
        throw new Error("it is restarting");
      }
      if (attempt.phase === "failed") throw new UpgradeFailed(`rolled back to ${version}: ${attempt.error}`);
      if (version !== node.to || !isReady || !cluster.isConnected(node)) throw new Error("it is not ready");
      if (attempt.phase === "installed") return;
      readySinceMs = sinceMs;
      if (cluster.clock.monotonicMs() - sinceMs >= settleMs) await cluster.call(node, { type: "confirm", id });
      throw new Error("the new executable is not installed yet");
    });
    return this.#with(node, "done");
  }

  /** Repeats `action` until it succeeds. */
  async #until<T>(failure: string, limitMs: number, action: () => Promise<T>): Promise<T> {
    const { clock } = this.#cluster;
    const deadlineMs = clock.monotonicMs() + limitMs;
    for (;;) {
      this.#signal.throwIfAborted();
      try {
        return await action();
      } catch (error) {
        const isFinal = error instanceof StatusError && (error.code === 422 || error.reason === "VersionTooOld");
        if (isFinal || error instanceof UpgradeFailed) throw error;
        if (clock.monotonicMs() >= deadlineMs)
          throw new UpgradeFailed(`${failure} (after ${limitMs / 1000} s: ${describeError(error)})`);
      }
      await sleep(clock, pollMs, this.#signal);
    }
  }

  #with(node: NodeProgress, state: NodeProgress["state"]): Upgrade {
    return { ...this.#upgrade, nodes: this.#upgrade.nodes.map((one) => (one === node ? { ...one, state } : one)) };
  }
}
