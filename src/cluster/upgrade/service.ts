/**
 * Implements the upgrade API: accepts a release archive, checks every node, and stores the upgrade plan. The leader
 * then performs the upgrade.
 */
import { rfc3339, sleep } from "../../env/clock.ts";
import { type Random, uuid } from "../../env/random.ts";
import type { UpgradeCluster } from "./cluster.ts";
import { conflictError, planRollback, planUpgrade } from "./plan.ts";
import {
  defaultSoakSeconds,
  isUpgradeRunning,
  type NodeProgress,
  type Upgrade,
  type UpgradeService,
} from "./status.ts";

/** How long to wait for a node's status, so that an unreachable node does not delay the overview. */
const statusTimeoutMs = 1500;

export function upgradeService(cluster: UpgradeCluster, random: Random): UpgradeService {
  /** Loads the stored state. Throws if an upgrade is in progress. */
  const loadOrThrowIfRunning = async () => {
    const stored = await cluster.load();
    if (stored.upgrade === undefined || !isUpgradeRunning(stored.upgrade)) return stored;
    throw conflictError('another upgrade is in progress: follow it with "wherry upgrade --wait"');
  };
  return {
    async overview() {
      const { upgrade } = await cluster.load();
      return upgrade === undefined ? {} : { upgrade: await withLaterRollbacks(cluster, upgrade) };
    },

    async upload({ node = cluster.nodeName, ...chunk }) {
      await loadOrThrowIfRunning();
      await cluster.call({ name: node, role: "server" }, { type: "write", ...chunk });
      return { node };
    },

    async start(request, user) {
      const { upgrade: lastUpgrade, revision } = await loadOrThrowIfRunning();
      const { archive, otherArchives, timeoutSeconds, soakSeconds = defaultSoakSeconds, skipBackup } = request;
      try {
        if (!skipBackup && cluster.backUp === undefined)
          throw conflictError(
            "Wherry cannot back up an external etcd: run etcdctl snapshot save, then pass --skip-backup",
          );
        const plan =
          archive === undefined
            ? await planRollback(cluster, lastUpgrade)
            : { ...(await planUpgrade(cluster, archive.node, [archive, ...otherArchives], lastUpgrade)), soakSeconds };
        // A repeated upgrade may take no backup of its own, and a rollback may still need the earlier one.
        const isRepeated = archive && lastUpgrade?.archive && lastUpgrade.version === plan.version;
        const upgrade: Upgrade = {
          id: uuid(random),
          clusterId: cluster.clusterId(),
          ...plan,
          ...(isRepeated && lastUpgrade.backup && { backup: lastUpgrade.backup }),
          phase: skipBackup ? "staging" : "backup",
          timeoutSeconds,
          startedBy: user,
          startedAt: rfc3339(cluster.clock.now()),
        };
        if (await cluster.save(upgrade, revision)) return upgrade;
      } catch (error) {
        // Delete the uploaded archive, unless another client has started an upgrade in the meantime. That upgrade may
        // need the archive.
        if (archive !== undefined)
          await loadOrThrowIfRunning()
            .then(() => cluster.call({ name: archive.node, role: "server" }, { type: "discard" }))
            .catch(() => undefined);
        throw error;
      }
      throw conflictError('another upgrade has just started: follow it with "wherry upgrade --wait"');
    },
  };
}

/**
 * Returns the upgrade, with every node that has since rolled itself back marked as failed. A node can do that after the
 * upgrade has finished. The stored state does not record such a rollback, so this function queries the nodes.
 */
async function withLaterRollbacks(cluster: UpgradeCluster, upgrade: Upgrade): Promise<Upgrade> {
  if (isUpgradeRunning(upgrade) || upgrade.archive === undefined) return upgrade;
  const timeoutController = new AbortController();
  const timeout = sleep(cluster.clock, statusTimeoutMs, timeoutController.signal).then(() => undefined);
  const errors: string[] = [];
  const markIfRolledBack = async (node: NodeProgress): Promise<NodeProgress> => {
    if (node.state !== "done") return node;
    const status = await Promise.race([cluster.call(node, { type: "status" }), timeout]).catch(() => undefined);
    if (status?.attempt?.id !== upgrade.id || status.attempt.phase !== "failed") return node;
    errors.push(`node "${node.name}": rolled back to ${node.from}: ${status.attempt.error}`);
    return { ...node, state: "failed" };
  };
  const nodes = await Promise.all(upgrade.nodes.map(markIfRolledBack));
  timeoutController.abort();
  if (errors.length === 0) return upgrade;
  return { ...upgrade, nodes, phase: "failed", error: [upgrade.error ?? [], errors.sort()].flat().join("; ") };
}
