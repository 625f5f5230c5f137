/**
 * Opens the embedded store as a member of its Raft cluster. A server that is joining first asks the cluster to add it
 * as a member.
 */

import { adoptCredentials, type CredentialOptions, loadPeerIdentity } from "../../api/credentials.ts";
import type { Disk } from "../../env/disk.ts";
import type { Env } from "../../env/env.ts";
import type { HostRoute } from "../../env/host_inspector.ts";
import { rangeConflict } from "../../health/diagnosis/findings/preflight.ts";
import type { ClusterStore } from "../../store/cluster.ts";
import type { EmbeddedStoreOptions } from "../../store/embedded_store.ts";
import type { RenameGuard } from "../../store/membership/peer_discovery.ts";
import { containsStore, recoveryDirectory } from "../../store/recovery/recovery.ts";
import { StoreError } from "../../store/store.ts";
import type { Config } from "../config/config.ts";
import { ConfigError } from "../config/settings.ts";
import { faultToleranceNotice, joinAsServer, membershipOf, ownMemberDetails } from "../members/join.ts";
import { askMemberVersion } from "../members/member_version.ts";
import { type Datastore, logLeaderChanges, maintainMembership, memberServers } from "../members/membership.ts";
import { errorIfHostIsClone, serverRemovedError, untilRemoved } from "../members/removal.ts";
import { serveUntilStoreReady } from "../members/startup_listener.ts";
import { checkTokenAfterJoin, rejectJoinTokenWithoutServer } from "../members/token_flag.ts";
import { claimName, type NameSources, readNameProblem } from "../records/names.ts";
import { clusterUidPath } from "./cluster_uid.ts";
import { saveEncryptionKeys } from "./encryption.ts";
import { startWithQuorumRecovery } from "./quorum_recovery.ts";

export interface EmbeddedDatastoreEnv extends Env {
  /** Wherry's version, such as "0.1.0". */
  readonly version: string;
  readonly hostRoutes: () => Promise<readonly HostRoute[]>;
  /**
   * Called once if the process must exit: either the store has failed, such as after a disk error, or this server was
   * removed from its cluster (a ConfigError).
   */
  readonly onFatalError: (error: Error) => void;
}

/**
 * Opens the store, and waits until it is ready. Throws if the store is corrupt, if the join is rejected, or if this
 * server was removed from its cluster.
 */
export async function openEmbeddedDatastore(
  config: Config,
  env: EmbeddedDatastoreEnv,
  credentials: CredentialOptions,
  stopSignal: AbortSignal,
): Promise<Datastore> {
  const { clock, disk, random, log } = env;
  const peerIdentity = await loadPeerIdentity(env.pki, config.nodeName, credentials);
  const directory = `${config.dataDir}/store`;
  const { server } = config;
  const hasJoined = await containsStore(disk, directory);
  const warning = hasJoined ? await checkTokenAfterJoin(config, disk) : undefined;
  if (warning !== undefined) log.warn(warning);
  if (!hasJoined && server === undefined) rejectJoinTokenWithoutServer(config);
  if (!hasJoined && server !== undefined) await rejectRangeConflict(config, env);
  // If this server joins now, the cluster responds with its member ID and the shared credentials.
  const joinGrant =
    server === undefined || hasJoined
      ? undefined
      : await joinAsServer({ ...config, server }, env, peerIdentity.publicKeySha256, env.version, stopSignal);
  const notice = joinGrant && faultToleranceNotice(joinGrant);
  if (notice !== undefined) log.warn(notice);
  if (joinGrant !== undefined) await adoptCredentials(credentials, joinGrant);
  if (joinGrant?.encryptionKeys) await saveEncryptionKeys(credentials, joinGrant.encryptionKeys);
  else await rejectMissingStore(disk, config.dataDir, directory);
  let nameSources: NameSources | undefined;
  // Lets a member change its name only if no other node has that name. This applies to both servers and witnesses
  // (members that vote but store no data).
  const guardRename: RenameGuard = async ({ name, role, publicKey }, write) => {
    if (nameSources === undefined) throw new StoreError("Unavailable", "This server is starting");
    return claimName(nameSources, { name, role: role === "witness" ? role : "server", publicKey }, write);
  };
  const openedStore = Promise.withResolvers<ClusterStore>();
  const options: EmbeddedStoreOptions = {
    disk,
    clock,
    random,
    log: log.with({ area: "store" }),
    directory,
    reads: config.storeReads,
    cluster: {
      link: env.peers,
      listen: { address: config.bindAddress, port: config.peerPort },
      identity: peerIdentity,
      publicKey: peerIdentity.publicKeySha256,
      self: ownMemberDetails(config),
      guardRename,
      build: env.version,
      askVersion: async (member) => askMemberVersion(env, config.dataDir, await openedStore.promise, member),
    },
    // `slot` is the membership that the cluster assigned to this server: its IDs and the member list. Without it, an
    // empty store bootstraps a new cluster.
    ...(joinGrant === undefined ? {} : { slot: membershipOf(joinGrant) }),
    recover: config.recover === "snapshot" ? "snapshot" : undefined,
    onFailure: env.onFatalError,
  };
  // Quorum recovery, if requested, makes this server the only member of a new cluster.
  const founder = { ...ownMemberDetails(config), publicKey: peerIdentity.publicKeySha256 };
  const clusterStore = await startWithQuorumRecovery(
    options,
    founder,
    { ...config, isRequested: config.recover === "majority" },
    stopSignal,
  );
  openedStore.resolve(clusterStore);
  // The cluster rejects this server if it was removed, or if another host runs with a copy of its data directory (a
  // clone).
  const rejectionError = () =>
    errorIfHostIsClone(clusterStore, config.dataDir) ?? serverRemovedError(config, clusterStore.members());
  const removal = untilRemoved(clusterStore, env, stopSignal);
  const readyOrRemoved = Promise.race([clusterStore.ready, removal]);
  // A temporary listener serves the API port until the store is ready, and then releases the port.
  const portReleased = serveUntilStoreReady(clusterStore, config, env, credentials, readyOrRemoved, stopSignal);
  // Wait for readiness or removal, because the store of a removed server would never become ready.
  const isRemoved = await readyOrRemoved
    .finally(() => portReleased)
    .catch(async (error: unknown) => {
      await clusterStore.close();
      throw error;
    });
  if (isRemoved) {
    const rejection = rejectionError();
    await clusterStore.close();
    throw rejection;
  }
  const datastore = { store: clusterStore, cluster: clusterStore, servers: memberServers(clusterStore, config.nodeIp) };
  nameSources = datastore;
  await rejectTakenName(datastore, config.nodeName, peerIdentity.publicKeySha256).catch(async (error: unknown) => {
    await clusterStore.close();
    throw error;
  });
  return {
    ...datastore,
    async maintainMembership(signal) {
      const storeEnv = { clock, log: log.with({ area: "store" }) };
      const exitIfRemoved = removal.then((wasRemoved) => wasRemoved && env.onFatalError(rejectionError()));
      await Promise.all([
        maintainMembership(clusterStore, config, env, signal),
        logLeaderChanges(clusterStore, storeEnv, signal),
        exitIfRemoved,
      ]);
    },
  };
}

/** Throws ConfigError if this server was started under a new name that another node already has. */
async function rejectTakenName(sources: NameSources, name: string, publicKey: string): Promise<void> {
  const recordedName = sources.cluster?.members().find((member) => member.publicKey === publicKey)?.name;
  if (recordedName === name) return;
  const problem = await readNameProblem(sources, { name, role: "server", publicKey });
  if (problem === undefined) return;
  const message = recordedName ? `Cannot rename the server "${recordedName}": ${problem}` : problem;
  // This server may be the only one, if a backup was restored on a host that has the same name as an agent in the
  // backup. `problem` suggests `wherry member remove`, which needs a running server, so also tell the user how to start
  // this one.
  const isOnlyServer = sources.cluster?.members().length === 1;
  const advice = ". That command needs a running server, so start this server with another --node-name first";
  throw new ConfigError(isOnlyServer ? message + advice : message);
}

/**
 * Throws if the data directory belongs to a cluster but has no store, for example because --datastore-endpoint was
 * omitted. The server would otherwise create an empty cluster, and treat its running pods as orphans.
 */
async function rejectMissingStore(disk: Disk, dataDir: string, directory: string): Promise<void> {
  const hasStore = (await disk.exists(directory)) || (await disk.exists(recoveryDirectory(directory)));
  if (hasStore || !(await disk.exists(clusterUidPath(dataDir)))) return;
  throw new ConfigError(
    `${dataDir} belongs to a cluster but contains no store, and starting would create an empty one. Start with the --datastore-endpoint that was used before, restore ${directory} from a backup, or choose an empty --data-dir`,
  );
}

async function rejectRangeConflict({ clusterCidr, serviceCidr, disable }: Config, env: EmbeddedDatastoreEnv) {
  if (disable.includes("kubelet") && disable.includes("proxy")) return;
  const conflict = rangeConflict(await env.hostRoutes(), { "cluster-cidr": clusterCidr, "service-cidr": serviceCidr });
  if (conflict !== undefined)
    throw new ConfigError(
      `cannot join the cluster: ${conflict}. If the cluster has other ranges, set --cluster-cidr and --service-cidr to them`,
    );
}
