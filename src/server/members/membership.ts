/**
 * Cluster membership: admits joining members (see join.ts) and serves the member administration API. After joining,
 * members authenticate each other by their peer keys.
 */

import type { BaseJoinResponse, ClusterService } from "../../api/cluster_service.ts";
import type { Client } from "../../client/client.ts";
import { checkVersionSupportsFormats } from "../../client/stored_formats.ts";
import { sleep, sleepUntilNextTick } from "../../env/clock.ts";
import type { Env } from "../../env/env.ts";
import { describeError } from "../../env/log.ts";
import { StatusError } from "../../kinds/meta/status_error.ts";
import { isTooOldPeer, tooOldPeerReason } from "../../lib/peers/oldest_peer.ts";
import { apiUrlOf, type ClusterStore, type Member } from "../../store/cluster.ts";
import { formatHexId, memberToJson } from "../../store/membership/members_file.ts";
import { type Store, StoreError } from "../../store/store.ts";
import type { Config } from "../config/config.ts";
import { type BackupSource, streamBackupArchive } from "../datastore/backup_archive.ts";
import type { KeyRing } from "../datastore/encryption.ts";
import { rejectCopiedKey } from "../records/copied_keys.ts";
import { claimName } from "../records/names.ts";
import { describeSettingsMismatch, ownMemberDetails, settingsOf } from "./join.ts";
import { checkJoinToken, createJoinToken } from "./join_tokens.ts";
import { listMembers } from "./member_list.ts";

export interface ClusterServiceOptions extends BackupSource, Pick<ClusterService, "prepareJoin"> {
  /** The client that reads and creates join tokens. */
  readonly client: Client;
  readonly random: Env["random"];
  readonly log: Env["log"];
  readonly encryption: Pick<KeyRing, "keys" | "adopt" | "rotate">;
}

/** Serves join requests and the member administration API. */
export function createClusterService(options: ClusterServiceOptions): ClusterService {
  const { store, config, log, ca, adminToken, encryption } = options;
  return {
    caPem: ca.certificatePem,
    ...(options.prepareJoin && { prepareJoin: options.prepareJoin }),

    async admit(tokenText, readJoiningNode) {
      const token = await checkJoinToken(options, tokenText);
      const joiningNode = await readJoiningNode();
      token.requireRole(joiningNode.role);
      if (isTooOldPeer(joiningNode.version))
        throw new StatusError(409, "VersionTooOld", tooOldPeerReason(joiningNode.version));
      if (joiningNode.role !== "witness") await checkVersionSupportsFormats(options.client, joiningNode.version);
      const { nodeName: name, publicKey, peerAddresses, clientUrls } = joiningNode;
      const role = joiningNode.role === "witness" ? "witness" : "learner";
      // Check before adding the member, so that a rejected server leaves no unused member behind.
      const mismatchMessage =
        joiningNode.settings && describeSettingsMismatch(joiningNode.settings, settingsOf(config));
      if (mismatchMessage !== undefined) throw new StatusError(409, "Conflict", mismatchMessage, {});
      await rejectCopiedKey(store, { name, publicKey }, options.clock);
      const sources = { store, cluster: store, servers: memberServers(store, config.nodeIp) };
      const add = () => store.memberAdd({ name, publicKey, peerAddresses, clientUrls, role });
      const member = await withStatusErrors(claimName(sources, { name, role: joiningNode.role, publicKey }, add));
      log.info(role === "witness" ? "a witness is joining" : "a server is joining", {
        member: name,
        id: formatHexId(member.id),
      });
      const baseResponse: BaseJoinResponse = {
        clusterId: formatHexId(store.status().clusterId),
        memberId: formatHexId(member.id),
        members: store.members().map(memberToJson),
      };
      if (role === "witness") return baseResponse;
      return {
        ...baseResponse,
        authority: ca,
        adminToken,
        encryptionKeys: [...encryption.keys],
        settings: settingsOf(config),
      };
    },

    createToken: (request) => createJoinToken(options, request),

    members: async () => listMembers(store, options.clock),

    backup: (hasVolumeData) => streamBackupArchive(options, hasVolumeData),
    rotateEncryptionKey: () => encryption.rotate(),

    async remove(name) {
      const matches = store
        .members()
        .filter((candidate) => candidate.name === name || formatHexId(candidate.id) === name);
      if (matches.length > 1) {
        const ids = matches.map(({ id, role }) => `${formatHexId(id)} (${role})`).join(", ");
        throw new StatusError(409, "Conflict", `several members are named "${name}": specify one by ID: ${ids}`, {});
      }
      const [member] = matches;
      if (member === undefined) throw new StatusError(404, "NotFound", `members "${name}" not found`, { name });
      await withStatusErrors(store.memberRemove(member.id));
      log.info("a server was removed", { member: member.name, id: formatHexId(member.id) });
    },
  };
}

/** Awaits `work`, and converts a StoreError into a StatusError for the API client. */
export async function withStatusErrors<T>(work: Promise<T>): Promise<T> {
  try {
    return await work;
  } catch (error) {
    if (!(error instanceof StoreError)) throw error;
    if (error.code === "InvalidArgument") throw new StatusError(409, "Conflict", error.message, {}, error);
    throw new StatusError(503, "ServiceUnavailable", error.message, { retryAfterSeconds: 1 }, error);
  }
}

/**
 * Updates this server's member record, and promotes this server to a voter once it has caught up. Resolves when both
 * are done.
 */
export async function maintainMembership(
  store: ClusterStore,
  config: Config,
  env: Pick<Env, "clock" | "log">,
  signal: AbortSignal,
): Promise<void> {
  const ownDetails = ownMemberDetails(config);
  while (!signal.aborted) {
    const { memberId } = store.status();
    const memberRecord = store.members().find(({ id }) => id === memberId);
    try {
      if (memberRecord === undefined) return;
      if (!matchesOwnDetails(memberRecord, ownDetails)) await store.memberUpdate(memberId, ownDetails);
      else if (memberRecord.role !== "learner") return;
      else await store.memberPromote(memberId);
    } catch (error) {
      env.log.debug("cannot update or promote this server's membership yet; retrying", { error: describeError(error) });
      await sleep(env.clock, 500, signal);
    }
  }
}

/** Logs each new leader, and the absence of a leader, until `signal` is aborted. */
export async function logLeaderChanges(
  store: Pick<ClusterStore, "status" | "members" | "appearsRemoved" | "connections">,
  { clock, log }: Pick<Env, "clock" | "log">,
  signal: AbortSignal,
): Promise<void> {
  let loggedLeader = "";
  let previousLeader = "";
  while (!signal.aborted) {
    const { leaderId, term } = store.status();
    const members = store.members();
    const nameOf = (id: bigint) => members.find((member) => member.id === id)?.name || formatHexId(id);
    const currentLeader = leaderId === 0n ? "none" : `${leaderId} ${term}`;
    // A `leaderId` of 0 means that there is no leader. Report that only if two consecutive checks see it, because a
    // normal election finishes between two checks.
    const isStable = currentLeader === previousLeader || leaderId !== 0n;
    previousLeader = currentLeader;
    // Log nothing here if this server was removed from the cluster, because removal.ts reports that.
    if (currentLeader !== loggedLeader && isStable && !store.appearsRemoved()) {
      loggedLeader = currentLeader;
      if (leaderId !== 0n) log.info("the cluster has a leader", { leader: nameOf(leaderId), term });
      else {
        const lost = store.connections().filter(({ connected }) => !connected);
        log.warn("the cluster has no leader; writes fail until enough servers are connected for a quorum", {
          lost: lost.map(({ id }) => nameOf(id)).join(),
        });
      }
    }
    await sleepUntilNextTick(clock, members.length === 1 ? singleServerPollMs : serverPollMs, signal);
  }
}

function matchesOwnDetails(member: Member, ownDetails: ReturnType<typeof ownMemberDetails>): boolean {
  return (
    member.name === ownDetails.name &&
    member.peerAddresses.join() === ownDetails.peerAddresses.join() &&
    member.clientUrls.join() === ownDetails.clientUrls.join()
  );
}

/** A node's store, and the servers that share it. */
export interface Datastore {
  readonly store: Store;
  /** The same object as `store` if the store is embedded; undefined with an external etcd. */
  readonly cluster: ClusterStore | undefined;
  readonly servers: Servers;
  /** For readiness checks: returns why requests fail now, or undefined if no problem is known. */
  readonly problem?: () => string | undefined;
  /** Keeps this server's registration current. Resolves when no more updates are needed, or `signal` is aborted. */
  readonly maintainMembership: (signal: AbortSignal) => Promise<void>;
}

/** This server's view of all servers in the cluster. */
export interface Servers {
  /** The API URL of a node; undefined if the node is not a server. */
  urlOf(nodeName: string): string | undefined;
  /**
   * Returns true if the node is this server or is connected to it, and false if the node is a disconnected server.
   * Returns undefined if the caller must judge the node's health by its Lease instead. This happens in two cases:
   * - The node is not a server.
   * - The node is a server with a full disk. It may then be connected even though its kubelet cannot report.
   */
  isReachable(nodeName: string): boolean | undefined;
  /** The API URLs of all other servers, including those that are down. */
  otherUrls(): string[];
  /** The names of all other servers, including those that are down. */
  otherNames(): string[];
  /** The sorted addresses of the usable servers. Servers that are down or have a full disk are left out. */
  apiAddresses(): string[];
  /**
   * If this server's disk is full, returns the API URL of a server that can write, preferably the leader. Otherwise
   * returns undefined.
   */
  failoverUrl(): string | undefined;
}

/** Implements `Servers` from the member list of the embedded store. `ownAddress` is this server's IP address. */
export function memberServers(store: ClusterStore, ownAddress: string): Servers {
  const failoverUrl = () => {
    const fullDisks = store.fullDisks();
    if (fullDisks.size === 0) return undefined;
    const { memberId, leaderId } = store.status();
    if (!fullDisks.has(memberId)) return undefined;
    const connected = new Set(store.connections().flatMap(({ id, connected }) => (connected ? [id] : [])));
    const writable = store
      .members()
      .filter(({ id, role }) => role === "voter" && connected.has(id) && !fullDisks.has(id));
    return (writable.find(({ id }) => id === leaderId) ?? writable[0])?.clientUrls[0];
  };
  return {
    failoverUrl,

    urlOf(nodeName) {
      const member = store.members().find(({ name, role }) => name === nodeName && role !== "witness");
      return member && apiUrlOf(member);
    },

    isReachable(nodeName) {
      const member = store.members().find(({ name, role }) => name === nodeName && role !== "witness");
      if (member === undefined) return undefined;
      const { memberId } = store.status();
      if (member.id === memberId) return true;
      const fullDisks = store.fullDisks();
      // Only the leader checks node health, so this server (`memberId`) is the leader. If the other member's disk is
      // full, that member renews its Lease through the leader, so return undefined to make the caller check the Lease.
      // If both disks are full, the Lease cannot be renewed, so fall back to the connection state.
      if (fullDisks.has(member.id) && !fullDisks.has(memberId)) return undefined;
      return store.connections().some(({ id, connected }) => id === member.id && connected);
    },

    otherUrls() {
      const { memberId } = store.status();
      return store.members().flatMap((member) => (member.id === memberId ? [] : (apiUrlOf(member) ?? [])));
    },

    otherNames() {
      const { memberId } = store.status();
      return store.members().flatMap(({ id, role, name }) => (id === memberId || role === "witness" ? [] : [name]));
    },

    apiAddresses() {
      const { memberId } = store.status();
      const disconnected = new Set(store.connections().flatMap(({ id, connected }) => (connected ? [] : [id])));
      const fullDisks = store.fullDisks();
      const hosts = store
        .members()
        .filter(({ id, role }) => role !== "witness" && id !== memberId && !disconnected.has(id) && !fullDisks.has(id))
        .flatMap(({ clientUrls }) => clientUrls.map((url) => new URL(url).hostname));
      return [...new Set([...(failoverUrl() === undefined ? [ownAddress] : []), ...hosts])].sort();
    },
  };
}

/** Runs on the leader, and calls `write` whenever the set of API addresses changes, until `signal` is aborted. */
export async function syncApiAddresses(
  servers: Servers,
  env: Pick<Env, "clock" | "log">,
  write: (addresses: readonly string[]) => Promise<void>,
  signal: AbortSignal,
): Promise<void> {
  let lastWrittenAddresses = "";
  while (!signal.aborted) {
    const addresses = servers.apiAddresses();
    if (addresses.join() !== lastWrittenAddresses)
      try {
        await write(addresses);
        lastWrittenAddresses = addresses.join();
      } catch (error) {
        env.log.debug("cannot update the API server's endpoints; retrying", { error: describeError(error) });
      }
    const isAlone = lastWrittenAddresses !== "" && servers.otherUrls().length === 0;
    await sleepUntilNextTick(env.clock, isAlone ? singleServerPollMs : serverPollMs, signal);
  }
}

/**
 * How often the state of the other servers is polled. A lost server is noticed after this delay plus the three seconds
 * that it takes to detect a silent connection.
 */
const serverPollMs = 2000;
const singleServerPollMs = 5000;
