/**
 * Runs cluster upgrades (see `upgrade/`) on a server. Between upgrades, this module does nothing but watch two store
 * keys.
 */

import { formatsConfigMap, requiredRelease } from "../../client/stored_formats.ts";
import type { NodeRpcClient } from "../../cluster/rpc/operation.ts";
import type { UpgradeCluster, UpgradeNode } from "../../cluster/upgrade/cluster.ts";
import { runUpgrade } from "../../cluster/upgrade/coordinator.ts";
import { recordMinimumVersion } from "../../cluster/upgrade/data_version.ts";
import { timeoutMsOf, upgradeOperation } from "../../cluster/upgrade/node_protocol.ts";
import { upgradeService } from "../../cluster/upgrade/service.ts";
import { Upgrade, type UpgradeService } from "../../cluster/upgrade/status.ts";
import { type Clock, sleep } from "../../env/clock.ts";
import { describeError, type Log } from "../../env/log.ts";
import { nodeKind } from "../../kinds/core/node.ts";
import { wherryVersionFromKubeletVersion } from "../../lib/version.ts";
import { keyBytes } from "../../store/bytes.ts";
import { formatHexId } from "../../store/membership/members_file.ts";
import type { Store } from "../../store/store.ts";
import type { ApiServer } from "../api/api_server.ts";
import type { Config } from "../config/config.ts";
import { streamBackupArchive } from "../datastore/backup_archive.ts";
import { runWhileLeader } from "../leadership.ts";
import type { Lifecycle } from "../lifecycle.ts";
import type { Datastore } from "../members/membership.ts";
import type { ServerEnv } from "../server_env.ts";

const upgradeKey = keyBytes("/wherry/upgrade");
/** The key of the ConfigMap that lists the data formats in use, and the Wherry release that each format requires. */
const formatsKey = keyBytes(`/registry/core/configmaps/${formatsConfigMap.namespace}/${formatsConfigMap.name}`);
const retryMs = 2000;

/**
 * Starts the upgrade tasks, and returns the service for the upgrade API. Returns undefined in the simulator, which has
 * no executable to replace.
 */
export function startUpgrades(
  api: ApiServer,
  datastore: Datastore,
  nodeRpc: NodeRpcClient,
  config: Config,
  env: ServerEnv,
  lifecycle: Lifecycle,
): UpgradeService | undefined {
  if (env.installation === undefined) return undefined;
  const { store } = datastore;
  const log = env.log.with({ area: "upgrade" });
  const context = { store, clock: env.clock, log };
  const cluster = createClusterAdapter(api, datastore, nodeRpc, config, env);
  const runUpgradesAsLeader = (signal: AbortSignal) =>
    runOnKeyChange(context, upgradeKey, signal, () => runUpgrade(cluster, log, signal));
  lifecycle.trackTask(
    "upgrades",
    runWhileLeader(store, lifecycle.stopSignal, (_term, signal) => runUpgradesAsLeader(signal)),
  );
  const recordRequiredVersion = async () =>
    recordMinimumVersion(env.disk, config.dataDir, await requiredRelease(api.admin));
  lifecycle.trackTask(
    "stored formats",
    runOnKeyChange(context, formatsKey, lifecycle.stopSignal, recordRequiredVersion),
  );
  return upgradeService(cluster, env.random);
}

function createClusterAdapter(
  api: ApiServer,
  { store, cluster, servers }: Datastore,
  nodeRpc: NodeRpcClient,
  config: Config,
  env: ServerEnv,
): UpgradeCluster {
  const { nodeName } = config;
  const { admin: client } = api;
  const clusterId = () => formatHexId(store.status().clusterId);
  const memberId = (name: string) => cluster?.members().find((member) => member.name === name)?.id;
  return {
    nodeName,
    client,
    clock: env.clock,
    clusterId,
    async nodes() {
      const nodes = new Map<string, UpgradeNode>([[nodeName, { name: nodeName, role: "server" }]]);
      for (const { metadata, status } of (await client.listAll(nodeKind)).items) {
        const { name } = metadata;
        if (nodes.has(name) || wherryVersionFromKubeletVersion(status.nodeInfo?.kubeletVersion) === undefined) continue;
        nodes.set(name, { name, role: servers.urlOf(name) === undefined ? "agent" : "server" });
      }
      for (const { name, role } of cluster?.members() ?? [])
        if (name !== "") nodes.set(name, { name, role: role === "witness" ? role : "server" });
      return [...nodes.values()].sort((a, b) => a.name.localeCompare(b.name));
    },
    call: ({ name }, request) => nodeRpc.call(name, upgradeOperation, request, { timeoutMs: timeoutMsOf(request) }),
    isConnected({ name }) {
      const id = memberId(name);
      if (id === undefined || name === nodeName) return true;
      return cluster?.connections().some((member) => member.id === id && member.connected) === true;
    },
    async load() {
      const [stored] = (await store.range({ key: upgradeKey })).kvs;
      const upgrade = stored && Upgrade.parse(JSON.parse(new TextDecoder().decode(stored.value)));
      // A record with another cluster ID was restored from a backup, and does not describe an upgrade of this cluster.
      // Ignore it.
      return { upgrade: upgrade?.clusterId === clusterId() ? upgrade : undefined, revision: stored?.modRevision ?? 0 };
    },
    async save(upgrade, revision) {
      const { succeeded } = await store.txn({
        compare: [{ key: upgradeKey, target: "mod", result: "=", operand: revision }],
        success: [{ type: "put", key: upgradeKey, value: new TextEncoder().encode(JSON.stringify(upgrade)) }],
        failure: [],
      });
      return succeeded;
    },
    backUp:
      cluster &&
      (async () => {
        const { takeUpgradeBackup } = await import("./upgrade_backup.ts");
        // `false` means that the backup has no volume data.
        const archive = streamBackupArchive({ ...api, ...env, config, client, store: cluster }, false);
        return { node: nodeName, ...(await takeUpgradeBackup(archive, config.dataDir, env)) };
      }),
    moveLeader: cluster && ((name) => cluster.moveLeader(memberId(name) ?? 0n)),
  };
}

/** Runs `work` now, after each change of the key, and again after a failure. */
async function runOnKeyChange(
  { store, clock, log }: { readonly store: Store; readonly clock: Clock; readonly log: Log },
  key: Uint8Array,
  signal: AbortSignal,
  work: () => Promise<void>,
): Promise<void> {
  while (!signal.aborted) {
    const changed = Promise.withResolvers<void>();
    const wake = () => changed.resolve();
    signal.addEventListener("abort", wake);
    let watch: ReturnType<Store["watch"]> | undefined;
    try {
      const { revision } = await store.range({ key, countOnly: true });
      const ended = () => void sleep(clock, retryMs, signal).then(wake);
      watch = store.watch({ key, startRevision: revision + 1 }, { events: wake, ended });
      await work();
      await changed.promise;
    } catch (error) {
      log.debug("cannot read or write the upgrade state; retrying", { error: describeError(error) });
      await sleep(clock, retryMs, signal);
    } finally {
      watch?.cancel();
      signal.removeEventListener("abort", wake);
    }
  }
}
