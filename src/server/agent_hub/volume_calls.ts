/**
 * Authorizes the volume operations that an agent (a worker node) calls on other nodes. A call is allowed if:
 * - the agent is the volume's "holder", which has the primary copy;
 * - the agent is the volume's "standby", which has the replica; or
 * - a server is moving the volume to or from the agent.
 *
 * An agent may also ask its server for its own drain, and for a flush if it serves Ingresses.
 */
import { z } from "zod";
import type { Client } from "../../client/client.ts";
import { persistentVolumeKind } from "../../kinds/core/persistent_volume.ts";
import { isNotFound, StatusError } from "../../kinds/meta/status_error.ts";
import { replicaRecordOf } from "../../kinds/storage/replicated.ts";
import type { NodeOperationRequest } from "../../wherry_api/storage/node_operations.ts";
import { connectedServer } from "../tunnel/agent_protocol.ts";

/**
 * The temporary permissions of an agent during a volume move. For example, while a server runs "move-copy" on an agent,
 * that agent may call "move-read" on other nodes for the same volume.
 */
const delegatedOperations: ReadonlyMap<string, readonly string[]> = new Map([
  ["move-copy", ["move-read"]],
  ["move-finish", ["move-read", "move-summarize"]],
  ["move-discard", ["directory-inspect"]],
]);
/**
 * The operations that any agent may call. They report each volume's name and epoch, a counter that increases whenever
 * the holder changes. A node compares epochs to detect that its own copy is stale.
 */
const unrestrictedOperations: ReadonlySet<string> = new Set(["replica-volumes", "replica-status"]);

const MoveRequest = z.object({ volumeName: z.string() });
const DrainRequest = z.object({ node: z.string() });
const ReplicaRequest = z.object({ volume: z.string() });

export class AgentVolumeCallAuthorizer {
  readonly #client: () => Client;
  /**
   * This server's in-flight requests to agents. Only operations listed as keys of `delegatedOperations` are tracked.
   */
  readonly #delegatingRequests = new Set<NodeOperationRequest>();

  /** `client` has an administrator's rights. */
  constructor(client: () => Client) {
    this.#client = client;
  }

  /**
   * Runs `request` on an agent by calling `send`. Until the response ends, the agent may call the operations that
   * `delegatedOperations` lists under `request.operation`.
   */
  runWithDelegation(
    request: NodeOperationRequest,
    send: () => Promise<AsyncIterable<Uint8Array>>,
  ): Promise<AsyncIterable<Uint8Array>> {
    if (!delegatedOperations.has(request.operation)) return send();
    const endDelegation = () => {
      this.#delegatingRequests.delete(request);
      request.signal.removeEventListener("abort", endDelegation);
    };
    this.#delegatingRequests.add(request);
    request.signal.addEventListener("abort", endDelegation);
    async function* endDelegationAfter(body: AsyncIterable<Uint8Array>): AsyncGenerator<Uint8Array> {
      try {
        yield* body;
      } finally {
        endDelegation();
      }
    }
    return send().then(endDelegationAfter, (error: unknown) => {
      endDelegation();
      throw error;
    });
  }

  /** Throws StatusError 403 unless the agent may make the call. */
  async authorize(
    agent: string,
    call: Pick<NodeOperationRequest, "nodeName" | "operation" | "body">,
    servesIngress = false,
  ): Promise<void> {
    const { nodeName, operation, body } = call;
    if (unrestrictedOperations.has(operation)) return;
    const isOwnDrain = operation === "node-drain" && DrainRequest.safeParse(body).data?.node === agent;
    if (nodeName === connectedServer && (isOwnDrain || (operation === "app-flush" && servesIngress))) return;
    const movedVolumeName = MoveRequest.safeParse(body).data?.volumeName;
    for (const serverRequest of this.#delegatingRequests) {
      const isDelegated =
        serverRequest.nodeName === agent && delegatedOperations.get(serverRequest.operation)?.includes(operation);
      if (
        isDelegated &&
        movedVolumeName !== undefined &&
        MoveRequest.safeParse(serverRequest.body).data?.volumeName === movedVolumeName
      )
        return;
    }
    if (["replica-sync", "replica-interrupt", "replica-stream"].includes(operation)) {
      const record = await this.#replicaRecord(ReplicaRequest.safeParse(body).data?.volume);
      // The standby calls "replica-stream" on the holder. The holder calls the others on the standby.
      const [holder, standby] = operation === "replica-stream" ? [nodeName, agent] : [agent, nodeName];
      if (record?.holder === holder && record.standby === standby) return;
    }
    const message = `agent "${agent}" may not run the operation "${operation}" on node "${nodeName}"`;
    throw new StatusError(403, "Forbidden", message, {});
  }

  async #replicaRecord(name: string | undefined) {
    if (!name) return undefined;
    try {
      return replicaRecordOf(await this.#client().get(persistentVolumeKind, { name }));
    } catch (error) {
      if (isNotFound(error)) return undefined;
      throw error;
    }
  }
}
