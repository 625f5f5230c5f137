/** Accepts an archive, checks every node and records the upgrade, which the leader then performs. */
import { checkVersion } from "../client/stored_formats.ts";
import { rfc3339 } from "../env/clock.ts";
import { describeError } from "../env/log.ts";
import { type Random, uuid } from "../env/random.ts";
import { StatusError } from "../kinds/meta/status_error.ts";
import type { UpgradeCluster, UpgradeNode } from "./cluster.ts";
import type { NodeStatus } from "./node_protocol.ts";
import { isRunning, type NodeProgress, type Upgrade, type UpgradeRequest, type UpgradeService } from "./status.ts";

const rejected = (message: string) => new StatusError(409, "Conflict", message);

export function upgradeService(cluster: UpgradeCluster, random: Random): UpgradeService {
  const loadIdle = async () => {
    const stored = await cluster.load();
    if (stored.upgrade === undefined || !isRunning(stored.upgrade)) return stored;
    throw rejected('another upgrade is in progress: follow it with "wherry upgrade --wait"');
  };
  return {
    async overview() {
      const { upgrade } = await cluster.load();
      return upgrade === undefined ? {} : { upgrade };
    },

    async upload({ node = cluster.nodeName, ...chunk }) {
      await loadIdle();
      await cluster.call({ name: node, role: "server" }, { type: "write", ...chunk });
      return { node };
    },

    async start(request, user) {
      const { upgrade: last, revision } = await loadIdle();
      const { archive, timeoutSeconds, skipBackup } = request;
      try {
        if (!skipBackup && cluster.backUp === undefined)
          throw rejected("Wherry cannot back up an external etcd: run etcdctl snapshot save, then pass --skip-backup");
        const upgrade: Upgrade = {
          id: uuid(random),
          clusterId: cluster.clusterId(),
          ...(await plan(cluster, request, last)),
          ...(archive === undefined ? {} : { archive }),
          phase: skipBackup ? "staging" : "backup",
          timeoutSeconds,
          startedBy: user,
          startedAt: rfc3339(cluster.clock.now()),
        };
        if (await cluster.save(upgrade, revision)) return upgrade;
      } catch (error) {
        // Another client's upgrade may have started meanwhile, and may need the archive.
        if (archive !== undefined)
          await loadIdle()
            .then(() => cluster.call({ name: archive.node, role: "server" }, { type: "discard" }))
            .catch(() => undefined);
        throw error;
      }
      throw rejected('another upgrade has just started: follow it with "wherry upgrade --wait"');
    },
  };
}

async function plan(cluster: UpgradeCluster, { archive }: UpgradeRequest, last: Upgrade | undefined) {
  const version =
    archive === undefined
      ? last?.version
      : (await cluster.call({ name: archive.node, role: "server" }, { type: "stage", archive })).staged;
  if (version === undefined)
    throw rejected("there is nothing to roll back: wherry upgrade has not run in this cluster");
  const problems: string[] = [];
  const planNode = async (node: UpgradeNode): Promise<NodeProgress[]> => {
    let status: NodeStatus;
    try {
      status = await cluster.call(node, { type: "status" });
    } catch (error) {
      problems.push(`${node.name}: ${whyNoStatus(error)}`);
      return [];
    }
    const from = status.version;
    const to = archive !== undefined ? version : from === version ? (status.previous ?? from) : from;
    if (to !== from && status.blocker !== undefined) problems.push(`${node.name}: ${status.blocker}`);
    return [{ ...node, from, to, state: to === from ? "unchanged" : "pending" }];
  };
  const nodes = (await Promise.all((await cluster.nodes()).map(planNode))).flat();
  if (problems.length > 0)
    throw rejected(`nothing was changed, because these nodes cannot be upgraded:\n  ${problems.sort().join("\n  ")}`);
  const targets = new Set(nodes.filter(({ state }) => state === "pending").map(({ to }) => to));
  if (archive === undefined && targets.size === 0)
    throw rejected(`there is nothing to roll back: no node runs ${version} and has its previous executable`);
  for (const target of targets) await checkVersion(cluster.client, target);
  return { version, nodes };
}

function whyNoStatus(error: unknown): string {
  if (error instanceof StatusError && error.code === 501)
    return "its release does not support wherry upgrade; upgrade it manually once, as the upgrade guide describes";
  return `${describeError(error)}; start the node, or remove it from the cluster`;
}
