/** Checks that a node's name is available. Every join and every rename uses this check. See DESIGN.md. */

import { objectKey } from "../../api/registry/storage/keys.ts";
import { nodeKind } from "../../kinds/core/node.ts";
import { keyBytes } from "../../store/bytes.ts";
import type { ClusterStore, Member } from "../../store/cluster.ts";
import { formatHexId } from "../../store/membership/members_file.ts";
import { type Store, StoreError } from "../../store/store.ts";
import type { JoinRole } from "../../wherry_api/cluster/bootstrap_token.ts";
import { readAgent } from "../agent_hub/registry.ts";
import { dnsNameSchema } from "../config/settings.ts";

/** A node that requests a name, because it is joining or being renamed. */
export interface NameApplicant {
  readonly name: string;
  readonly role: JoinRole;
  /** The key as the node's record stores it: PEM for an agent, and a SHA-256 hash for a member. */
  readonly publicKey: string;
}

/** The existing members, agents and Nodes that may already use a name. */
export interface NameHolders {
  readonly members: readonly Pick<Member, "id" | "name" | "role" | "publicKey">[];
  /** The public key of the agent that has the requested name, if there is one. */
  readonly agentKey: string | undefined;
  /** Whether a server with the requested name is registered in the external etcd. */
  readonly isExternalServer: boolean;
  readonly hasNode: boolean;
}

export interface NameSources {
  readonly store: Store;
  /** Undefined with an external etcd. */
  readonly cluster: Pick<ClusterStore, "members"> | undefined;
  readonly servers: { urlOf(nodeName: string): string | undefined };
}

const locksPrefix = "/wherry/name-locks/";
/** The lifetime of a name lock. It is longer than a membership change can take. */
const lockSeconds = 40;

/** Returns why the applicant cannot have the name, or undefined if it can. It does no I/O. */
function nameProblem({ name, role, publicKey }: NameApplicant, holders: NameHolders): string | undefined {
  const { members, agentKey, isExternalServer, hasNode } = holders;
  const advice = `choose another --${role === "witness" ? "name" : "node-name"}`;
  const nameTakenMessage = (holder: string, holderKind: string) =>
    `${holder} is already in the cluster: ${advice}, or, if that ${holderKind} is permanently gone, remove it first: ` +
    `wherry member remove ${name}`;
  if (!dnsNameSchema.safeParse(name).success)
    return `${JSON.stringify(name)} is not a valid name (RFC 1123): ${advice}`;
  // Reject a name that equals a member's ID, because `member remove` accepts both and could not tell them apart.
  if (members.some(({ id }) => formatHexId(id) === name)) return `"${name}" is the ID of a member: ${advice}`;

  const sameNameMembers = members.filter((member) => member.name === name);
  const isApplicant = (member: NameHolders["members"][number]) =>
    member.publicKey === publicKey && role === (member.role === "witness" ? "witness" : "server");
  // The applicant may keep a name that is already registered with its own key.
  if (role === "agent" ? agentKey === publicKey : agentKey === undefined && sameNameMembers.some(isApplicant))
    return undefined;
  if (agentKey !== undefined)
    return nameTakenMessage(`an agent named "${name}"${role === "agent" ? " with a different key" : ""}`, "agent");
  if (sameNameMembers.length > 0 || isExternalServer)
    return nameTakenMessage(`a member named "${name}"${role === "agent" ? "" : " with a different key"}`, "member");
  // Reject the name of an existing Node, because the applicant would get its pods, Secrets and volumes. Servers are
  // exempt, because they can read all of those anyway.
  if (hasNode && role !== "server")
    return (
      `a Node named "${name}" already exists: ${advice}, or, if that node is permanently gone, delete it first: ` +
      `wherry delete node ${name}`
    );
  return undefined;
}

/**
 * Reads the current holders of the name with linearizable reads, and calls `nameProblem`. Throws StoreError if a read
 * fails.
 */
export async function readNameProblem(sources: NameSources, applicant: NameApplicant): Promise<string | undefined> {
  const { store, cluster, servers } = sources;
  const { name } = applicant;
  // These reads are linearizable, so the local member list is also up to date once they finish.
  const [agent, nodes] = await Promise.all([
    readAgent(store, name),
    store.range({ key: keyBytes(objectKey(nodeKind, undefined, name)), countOnly: true }),
  ]);
  return nameProblem(applicant, {
    members: cluster?.members() ?? [],
    agentKey: agent?.record.publicKeyPem,
    isExternalServer: cluster === undefined && servers.urlOf(name) !== undefined,
    hasNode: nodes.count > 0,
  });
}

/**
 * Locks the applicant's name, and calls `write` to record the applicant under that name. Throws StoreError with the
 * code InvalidArgument if the name is in use, or Unavailable if another applicant holds the lock.
 */
export async function claimName<T>(
  sources: NameSources,
  applicant: NameApplicant,
  write: () => Promise<T>,
): Promise<T> {
  const { store } = sources;
  const check = async () => {
    const problem = await readNameProblem(sources, applicant);
    if (problem !== undefined) throw new StoreError("InvalidArgument", problem);
  };
  // Check before locking too, so that a rejected applicant causes no writes, however often it retries.
  await check();
  const key = keyBytes(locksPrefix + applicant.name);
  const value = new TextEncoder().encode(`${applicant.role} ${applicant.publicKey}`);
  const [existingLock] = (await store.range({ key })).kvs;
  const lockHeldError = new StoreError(
    "Unavailable",
    `another node is asking for the name "${applicant.name}"; try again`,
  );
  // An applicant that retries need not wait for its own lock to expire.
  if (existingLock !== undefined && !Buffer.from(existingLock.value).equals(value)) throw lockHeldError;
  const { id: lease } = await store.leaseGrant(lockSeconds);
  const { succeeded } = await store.txn({
    compare: [{ key, target: "mod", result: "=", operand: existingLock?.modRevision ?? 0 }],
    success: [{ type: "put", key, value, lease }],
    failure: [],
  });
  let mayStillCommit = false;
  try {
    if (!succeeded) throw lockHeldError;
    await check();
    return await write();
  } catch (error) {
    mayStillCommit = succeeded && error instanceof StoreError && error.code === "Unavailable";
    throw error;
  } finally {
    // If the write may still commit, keep the lock until it expires. Otherwise revoke the lock's lease. Do not await
    // the revocation, because the store may lack a quorum until the joining member has started.
    if (!mayStillCommit) store.leaseRevoke(lease).catch(() => undefined);
  }
}
