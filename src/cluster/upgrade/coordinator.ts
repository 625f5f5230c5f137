/**
 * Coordinates a cluster upgrade on the leader. It first stages (copies and unpacks) the new executable on every node,
 * and then restarts the nodes one at a time. Each step is derived from the stored state, so a new leader can continue
 * the upgrade.
 */
import { pinFormats, unpinFormats } from "../../client/stored_formats.ts";
import { rfc3339, sleep } from "../../env/clock.ts";
import { describeError, type Log } from "../../env/log.ts";
import { StatusError } from "../../kinds/meta/status_error.ts";
import { isOlderRelease } from "../../lib/version.ts";
import type { UpgradeCluster } from "./cluster.ts";
import type { NodeStatus } from "./node_protocol.ts";
import { chunkBytes, impliedSoakMs, isUpgradeRunning, type NodeProgress, type Upgrade } from "./status.ts";

const pollMs = 500;
/**
 * The "soak time" is how long a restarted node must stay ready before the upgrade continues. This shorter value applies
 * if the version is already known to work, as in a rollback.
 */
const shortSoakMs = 2000;
/**
 * The time allowed for a node's two shutdowns. An upgrade restarts a node twice: first to try the new version, and then
 * to install it.
 */
const shutdownAllowanceMs = 60_000;

/** An error that fails the upgrade. Other errors are retried until the step's deadline. */
class UpgradeFailed extends Error {}

/** A step's deadline has passed. */
class TimedOut extends UpgradeFailed {}

/**
 * Runs the stored upgrade. Resolves when no upgrade is running, or when `signal` is aborted. Throws if the store is
 * unavailable.
 */
export async function runUpgrade(cluster: UpgradeCluster, log: Log, signal: AbortSignal): Promise<void> {
  while (!signal.aborted) {
    const { upgrade, revision } = await cluster.load();
    // During an upgrade, storage formats are pinned to those that the oldest release can read. Remove the pin even if
    // no upgrade is stored, because a restored backup may contain a leftover pin.
    if (upgrade === undefined || !isUpgradeRunning(upgrade)) return unpinFormats(cluster.client);
    const next = await new UpgradeStep(cluster, upgrade, signal).run();
    if (signal.aborted) return;
    if (isUpgradeRunning(next)) {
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

/**
 * Returns the next node to restart. The order is followers, witnesses (vote-only Raft members), agents (worker nodes),
 * and finally the leader.
 */
function nextToRestart({ nodes }: Upgrade, leader: string): NodeProgress | undefined {
  const rank = ({ name, role }: NodeProgress) => (name === leader ? 3 : ["server", "witness", "agent"].indexOf(role));
  return nodes.filter(({ state }) => state === "staged").sort((a, b) => rank(a) - rank(b))[0];
}

/**
 * Returns the node's soak time. The last node gets the short soak time if a node with the same role and architecture
 * has already been upgraded.
 */
function soakMsOf(node: NodeProgress, { archive, nodes, soakSeconds, timeoutSeconds }: Upgrade): number {
  // An upgrade without an archive is a rollback.
  if (archive === undefined) return shortSoakMs;
  const isLast = nodes.every(({ state }) => state !== "staged");
  const isSimilarNodeUpgraded = nodes.some(
    ({ state, role, architecture }) => state === "done" && role === node.role && architecture === node.architecture,
  );
  const soakMs = soakSeconds === undefined ? impliedSoakMs(timeoutSeconds * 1000) : soakSeconds * 1000;
  return isLast && isSimilarNodeUpgraded ? Math.min(soakMs, shortSoakMs) : soakMs;
}

function throwIfFailed(id: string, { attempt, version, crashes = 0 }: NodeStatus): void {
  if (attempt?.id === id && attempt.phase === "failed")
    throw new UpgradeFailed(`rolled back to ${version}: ${attempt.error}`);
  if (crashes > 0) throw new UpgradeFailed(`version ${version} crashed after it was installed; see the node's log`);
}

class UpgradeStep {
  readonly #cluster: UpgradeCluster;
  readonly #upgrade: Upgrade;
  readonly #signal: AbortSignal;
  readonly #timeoutMs: number;
  /** The node that is marked as failed if the step fails. */
  #currentNode: NodeProgress | undefined;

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
      const node = this.#currentNode;
      if (node === undefined) return { ...this.#upgrade, phase: "failed", error: describeError(error) };
      return {
        ...this.#withNodeState(node, "failed"),
        phase: "failed",
        error: `node "${node.name}": ${describeError(error)}`,
      };
    }
  }

  async #advance(): Promise<Upgrade> {
    const upgrade = this.#upgrade;
    const findNodeInState = (wantedState: NodeProgress["state"]) =>
      upgrade.nodes.find(({ state }) => state === wantedState);
    if (upgrade.nodes.every(({ state }) => state === "done" || state === "unchanged")) {
      await this.#checkUpgradedNodes();
      return { ...upgrade, phase: "succeeded" };
    }
    if (upgrade.phase === "backup") {
      const backup = await this.#cluster.backUp?.().catch((error: unknown) => {
        throw new UpgradeFailed(`cannot take the backup on node "${this.#cluster.nodeName}": ${describeError(error)}`);
      });
      return { ...upgrade, ...(backup === undefined ? {} : { backup }), phase: "staging" };
    }
    const pendingNode = findNodeInState("pending");
    const restartingNode = findNodeInState("restarting");
    if (pendingNode !== undefined)
      return this.#stage(pendingNode).catch((error: unknown) => this.#skipOrRethrow(pendingNode, error));
    if (restartingNode !== undefined) return this.#restart(restartingNode);
    if (upgrade.phase === "staging") return this.#pinFormats();
    const next = nextToRestart(upgrade, this.#cluster.nodeName);
    if (next === undefined) return { ...upgrade, phase: "succeeded" };
    await this.#checkUpgradedNodes();
    await this.#waitForMembers(next);
    if (next.name === this.#cluster.nodeName) await this.#transferLeadership();
    return this.#withNodeState(next, "restarting");
  }

  async #stage(node: NodeProgress): Promise<Upgrade> {
    this.#currentNode = node;
    const cluster = this.#cluster;
    const defaultArchive = this.#upgrade.archive;
    const archive = defaultArchive && { ...defaultArchive, ...node.archive };
    const retry = <T>(action: () => Promise<T>) =>
      this.#retryWithTimeout("cannot stage the executable", this.#timeoutMs, action);
    if (archive !== undefined && archive.node !== node.name) {
      const { sha256, size } = archive;
      for (let offset = 0; offset < size; offset += chunkBytes)
        await retry(async () => {
          const archiveServer = { name: archive.node, role: "server" } as const;
          const { data = "" } = await cluster.call(archiveServer, { type: "read", sha256, offset });
          await cluster.call(node, { type: "write", sha256, size, offset, data });
        });
    }
    const { staged } = await retry(() => cluster.call(node, { type: "stage", archive }));
    if (staged === node.to) return this.#withNodeState(node, "staged");
    const advice = node.archive === undefined ? "" : "; use archives of one release for all architectures";
    throw new UpgradeFailed(`it staged version ${staged} instead of ${node.to}${advice}`);
  }

  /**
   * Handles a staging error. In a rollback, a node that does not respond in time is skipped. Any other error is
   * rethrown.
   */
  #skipOrRethrow(node: NodeProgress, error: unknown): Upgrade {
    if (this.#upgrade.archive !== undefined || !(error instanceof TimedOut)) throw error;
    return this.#withNodeState(node, "unchanged", { skipped: error.message });
  }

  /**
   * Checks that the upgraded nodes are still healthy. This stops the upgrade if the new release fails only after its
   * soak time.
   */
  async #checkUpgradedNodes(): Promise<void> {
    const { id, archive, nodes } = this.#upgrade;
    if (archive === undefined) return;
    for (const node of nodes.filter(({ state }) => state === "done")) {
      this.#currentNode = node;
      await this.#retryWithTimeout("it stopped responding after its upgrade", this.#timeoutMs, async () => {
        const status = await this.#cluster.call(node, { type: "status" });
        throwIfFailed(id, status);
        if (status.version !== node.to) throw new UpgradeFailed(`it has gone back to ${status.version}; see its log`);
        if (!status.isReady) throw new Error("it is not ready");
      });
    }
    this.#currentNode = undefined;
  }

  async #pinFormats(): Promise<Upgrade> {
    const { nodes } = this.#upgrade;
    const versions = nodes.flatMap(({ state, from, to }) => (state === "staged" ? [from, to] : []));
    const oldest = versions.reduce((a, b) => (isOlderRelease(b, a) ? b : a));
    await this.#retryWithTimeout("cannot check the stored formats", this.#timeoutMs, () =>
      pinFormats(this.#cluster.client, oldest),
    );
    return { ...this.#upgrade, phase: "restarting" };
  }

  /**
   * Waits until every Raft member is ready, so that restarting `next` does not lose the quorum. A rollback waits only
   * for the members that it has already restarted, because the faulty release may prevent the other members from
   * becoming ready.
   */
  async #waitForMembers(next: NodeProgress): Promise<void> {
    const cluster = this.#cluster;
    const { archive, nodes } = this.#upgrade;
    await this.#retryWithTimeout(`node "${next.name}" was not restarted`, this.#timeoutMs, async () => {
      for (const node of archive ? await cluster.nodes() : nodes.filter(({ state }) => state === "done")) {
        if (node.role === "agent") continue;
        if (!cluster.isConnected(node) || !(await cluster.call(node, { type: "status" })).isReady)
          throw new Error(`member "${node.name}" is not ready`);
      }
    });
  }

  /**
   * Transfers leadership to another server. If that fails, this server restarts as the leader, which causes an
   * election.
   */
  async #transferLeadership(): Promise<void> {
    const { moveLeader, clock } = this.#cluster;
    const successor = this.#upgrade.nodes.find(
      (node) => node.role === "server" && node.state !== "staged" && this.#cluster.isConnected(node),
    );
    if (successor === undefined || moveLeader === undefined) return;
    await moveLeader(successor.name).catch(() => undefined);
    await sleep(clock, 2000, this.#signal);
  }

  async #restart(node: NodeProgress): Promise<Upgrade> {
    this.#currentNode = node;
    const cluster = this.#cluster;
    const { id, backup } = this.#upgrade;
    const soakMs = soakMsOf(node, this.#upgrade);
    const timeoutMs = 2 * this.#timeoutMs + soakMs + shutdownAllowanceMs;
    let readySinceMs: number | undefined;
    await this.#retryWithTimeout("it did not come back; check that host", timeoutMs, async () => {
      const sinceMs = readySinceMs ?? cluster.clock.monotonicMs();
      readySinceMs = undefined;
      const status = await cluster.call(node, { type: "status" });
      const { attempt, version, isReady } = status;
      if (attempt?.id !== id) {
        await cluster.call(node, { type: "try", id, version: node.to, timeoutMs: this.#timeoutMs + soakMs });
        throw new Error("it is restarting");
      }
      // Until the node runs the new version, ignore its crash count, which refers to the old version.
      throwIfFailed(id, version === node.to ? status : { ...status, crashes: 0 });
      if (version !== node.to || !isReady || !cluster.isConnected(node)) throw new Error("it is not ready");
      readySinceMs = sinceMs;
      const isSoaked = cluster.clock.monotonicMs() - sinceMs >= soakMs;
      // The soak time normally passes during the node's trial run, before the executable is installed. A node skips
      // that run (`isUntried`) if another node on its host has already installed the executable. In that case, wait for
      // the soak time here.
      if (attempt.phase === "installed" && (isSoaked || attempt.isUntried !== true)) return;
      if (isSoaked) await cluster.call(node, { type: "confirm", id, isSoaked, backup });
      throw new Error("the new executable is not installed yet");
    });
    return this.#withNodeState(node, "done");
  }

  /**
   * Retries `action` until it succeeds. After `timeoutMs`, throws TimedOut with a message that starts with
   * `errorPrefix`.
   */
  async #retryWithTimeout<T>(errorPrefix: string, timeoutMs: number, action: () => Promise<T>): Promise<T> {
    const { clock } = this.#cluster;
    const deadlineMs = clock.monotonicMs() + timeoutMs;
    for (;;) {
      this.#signal.throwIfAborted();
      try {
        return await action();
      } catch (error) {
        const isFinal = error instanceof StatusError && (error.code === 422 || error.reason === "VersionTooOld");
        if (isFinal || error instanceof UpgradeFailed) throw error;
        if (clock.monotonicMs() >= deadlineMs)
          throw new TimedOut(`${errorPrefix} (after ${timeoutMs / 1000} s: ${describeError(error)})`);
      }
      await sleep(clock, pollMs, this.#signal);
    }
  }

  #withNodeState(node: NodeProgress, state: NodeProgress["state"], changes: Partial<NodeProgress> = {}): Upgrade {
    return {
      ...this.#upgrade,
      nodes: this.#upgrade.nodes.map((entry) => (entry === node ? { ...entry, ...changes, state } : entry)),
    };
  }
}
