import { expect, test } from "bun:test";
import { isForbidden } from "../../kinds/meta/status_error.ts";
import { connectedServer } from "../tunnel/agent_protocol.ts";
import { AgentVolumeCallAuthorizer } from "./volume_calls.ts";

test.each([
  ["its own drain", "node-drain", connectedServer, "a1", false, true],
  ["another node's drain", "node-drain", connectedServer, "n1", true, false],
  ["a flush", "app-flush", connectedServer, "a1", true, true],
  ["a flush, but serves no Ingress", "app-flush", connectedServer, "a1", false, false],
  ["a holder's part of a flush", "replica-flush", "n1", "a1", true, false],
  ["another operation of its server", "hold-requests", connectedServer, "a1", true, false],
])("an agent that asks for %s", async (_, operation, nodeName, node, servesIngress, isAllowed) => {
  const authorizer = new AgentVolumeCallAuthorizer(() => expect.unreachable());
  const denial = await authorizer
    .authorize("a1", { nodeName, operation, body: { node } }, servesIngress)
    .catch(isForbidden);
  expect(denial).toBe(isAllowed ? undefined : true);
});
