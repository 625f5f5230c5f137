/** Sends upgrade requests to a witness over the peer link, as JSON. */
import { z } from "zod";
import { describeError } from "../../env/log.ts";
import { StatusError } from "../../kinds/meta/status_error.ts";
import type { ClusterStore } from "../../store/cluster.ts";
import { type Installation, NodeRequest, NodeStatus } from "../../upgrade/node_protocol.ts";

const Response = z.union([z.object({ status: NodeStatus }), z.object({ error: z.string() })]);
const encode = (value: unknown) => new TextEncoder().encode(JSON.stringify(value));
const decode = (bytes: Uint8Array): unknown => JSON.parse(new TextDecoder().decode(bytes));

export async function callWitness(
  store: ClusterStore,
  name: string,
  request: NodeRequest,
  timeoutMs: number,
): Promise<NodeStatus> {
  const id = store.members().find((member) => member.role === "witness" && member.name === name)?.id;
  if (id === undefined) throw new StatusError(503, "ServiceUnavailable", `"${name}" is no longer a witness`);
  const bytes = await store.callWitness(id, encode(request), timeoutMs).catch((error: unknown) => {
    // An older release ignores the request.
    const isConnected = store.connections().some((member) => member.id === id && member.connected);
    const why = isConnected ? "does not respond, and may need one manual upgrade" : "is unreachable";
    throw new StatusError(503, "ServiceUnavailable", `the witness ${why} (${describeError(error)})`);
  });
  const response = Response.parse(decode(bytes));
  if ("error" in response) throw new StatusError(422, "UpgradeRejected", response.error);
  return response.status;
}

/** The witness's side. */
export async function serveWitnessCall(installation: Installation, request: Uint8Array): Promise<Uint8Array> {
  try {
    return encode({ status: await installation.handle(NodeRequest.parse(decode(request))) });
  } catch (error) {
    return encode({ error: describeError(error) });
  }
}
