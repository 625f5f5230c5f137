import { expect, test } from "bun:test";
import { customResourceDefinitionKind } from "../../kinds/apiextensions/custom_resource_definition.ts";
import type { CustomResourceDefinition } from "../../kinds/apiextensions/definition_messages.ts";
import { leaseKind } from "../../kinds/coordination/lease.ts";
import { configMapKind } from "../../kinds/core/config_map.ts";
import { namespaceKind } from "../../kinds/core/namespace.ts";
import { loadGatewayDefinitions } from "../../kinds/gateway/definitions.ts";
import { gatewayClassKind } from "../../kinds/gateway/gateway_class.ts";
import type { AnyKind } from "../../kinds/kind.ts";
import { isNotFound } from "../../kinds/meta/status_error.ts";
import { SimulatedNode } from "../node.ts";
import { type Simulation, simulate } from "../simulation.ts";
import { startControlPlane } from "./control_plane.test_support.ts";

function definitionOf(plural: string, kind: string): CustomResourceDefinition {
  return {
    metadata: { name: `${plural}.example.com` },
    spec: {
      group: "example.com",
      scope: "Namespaced",
      names: { plural, kind },
      versions: [
        {
          name: "v1",
          served: true,
          storage: true,
          schema: { openAPIV3Schema: { type: "object", "x-kubernetes-preserve-unknown-fields": true } },
        },
      ],
    },
  };
}

/** Starts the control plane with a CRD for "boats". */
async function startWithBoats(sim: Simulation) {
  const plane = await startControlPlane(sim);
  const { client, clock, kinds, complete } = plane;
  const definitions = plane.informers.of(customResourceDefinitionKind);
  const conditionOf = (plural: string, type: string) =>
    definitions
      .get(undefined, `${plural}.example.com`)
      ?.status.conditions?.find((condition) => condition.type === type);
  /** Waits until the API serves the resource, and returns its kind. */
  const waitUntilServed = async (plural: string): Promise<AnyKind> => {
    await clock.runUntil(() => kinds.byResource("example.com", "v1", plural) !== undefined, 10_000, plural);
    const kind = kinds.byResource("example.com", "v1", plural);
    if (kind === undefined) throw new Error(`${plural} is not served`);
    return kind;
  };
  /** Waits for the object to be deleted. Returns false if it still exists after 20 seconds. */
  const waitUntilGone = async (kind: AnyKind, name: string) => {
    for (let tries = 0; tries < 100; tries++) {
      try {
        await complete(client.get(kind, { namespace: "default", name }));
      } catch (error) {
        return isNotFound(error);
      }
      await clock.advance(200);
    }
    return false;
  };
  await complete(client.create(customResourceDefinitionKind, definitionOf("boats", "Boat")));
  return {
    ...plane,
    definitions,
    conditionOf,
    waitUntilGone,
    boats: await waitUntilServed("boats"),
    waitUntilServed,
  };
}

test("if two CRDs use the same kind, the second is not accepted until the first is deleted", () =>
  simulate(1, async (sim) => {
    const { client, clock, complete, conditionOf, waitUntilServed } = await startWithBoats(sim);
    await complete(client.create(customResourceDefinitionKind, definitionOf("ships", "Boat")));
    await clock.runUntil(() => conditionOf("ships", "NamesAccepted") !== undefined, 10_000, "the conditions");
    expect(conditionOf("ships", "NamesAccepted")).toMatchObject({
      status: "False",
      reason: "ListKindConflict",
      message: '"BoatList" is already in use',
    });
    expect(conditionOf("ships", "Established")).toMatchObject({ status: "False", reason: "NotAccepted" });
    await complete(client.delete(customResourceDefinitionKind, { name: "boats.example.com" }));
    expect((await waitUntilServed("ships")).kind).toBe("Boat");
  }));

test("a CRD for a built-in resource is not served, and deleting it deletes no objects", () =>
  simulate(4, async (sim) => {
    const { client, clock, complete, definitions } = await startWithBoats(sim);
    const leasesCrd = definitionOf("leases", "Rental");
    const name = "leases.coordination.k8s.io";
    leasesCrd.metadata = { name, annotations: { "api-approved.kubernetes.io": "unapproved, a test" } };
    leasesCrd.spec.group = "coordination.k8s.io";
    const lease = { namespace: "default", name: "held" };
    await complete(client.create(leaseKind, { metadata: lease }));
    await complete(client.create(customResourceDefinitionKind, leasesCrd));
    const namesAcceptedCondition = () =>
      definitions.get(undefined, name)?.status.conditions?.find(({ type }) => type === "NamesAccepted");
    await clock.runUntil(() => namesAcceptedCondition() !== undefined, 10_000, "the conditions");
    expect(namesAcceptedCondition()).toMatchObject({ status: "False", message: '"leases" is already in use' });
    await complete(client.delete(customResourceDefinitionKind, { name }));
    await clock.runUntil(() => definitions.get(undefined, name) === undefined, 10_000, "the CRD's removal");
    expect((await complete(client.get(leaseKind, lease))).metadata.name).toBe("held");
  }));

test("a deleted CRD remains until all its objects are gone, including one with a finalizer", () =>
  simulate(2, async (sim) => {
    const { client, clock, complete, conditionOf, definitions, boats, kinds } = await startWithBoats(sim);
    const metadata = { namespace: "default", name: "ark", finalizers: ["example.com/moored"] };
    await complete(client.create(boats, { metadata }));
    await complete(client.create(boats, { metadata: { namespace: "default", name: "raft" } }));
    await complete(client.delete(customResourceDefinitionKind, { name: "boats.example.com" }));
    const message = "CustomResource deletion is in progress: 1 remaining";
    await clock.runUntil(() => conditionOf("boats", "Terminating")?.message === message, 10_000, "the condition");
    await complete(
      client.patch(boats, { namespace: "default", name: "ark" }, "application/merge-patch+json", {
        metadata: { finalizers: null },
      }),
    );
    await clock.runUntil(() => definitions.list().length === 0, 10_000, "the CRD's removal");
    await clock.runUntil(() => kinds.byResource("example.com", "v1", "boats") === undefined, 10_000, "the routes");
  }));

test("custom resources are deleted with their owner and with their namespace", () =>
  simulate(3, async (sim) => {
    const { client, complete, waitUntilGone, boats } = await startWithBoats(sim);
    const owner = await complete(client.create(configMapKind, { metadata: { namespace: "default", name: "owner" } }));
    const ownerReferences = [{ apiVersion: "v1", kind: "ConfigMap", name: "owner", uid: owner.metadata.uid }];
    await complete(client.create(boats, { metadata: { namespace: "default", name: "ark", ownerReferences } }));
    await complete(client.delete(configMapKind, { namespace: "default", name: "owner" }));
    expect(await waitUntilGone(boats, "ark")).toBe(true);

    await complete(client.create(namespaceKind, { metadata: { name: "bay" } }));
    await complete(client.create(boats, { metadata: { namespace: "bay", name: "raft" } }));
    await complete(client.delete(namespaceKind, { name: "bay" }));
    expect(await waitUntilGone(namespaceKind, "bay")).toBe(true);
    expect((await complete(client.list(boats))).items).toEqual([]);
  }));

test("deleting the Gateway API's definitions keeps Wherry's GatewayClass, and no other", async () => {
  const builtIn = (await loadGatewayDefinitions()).find(({ spec }) => spec.names.kind === "GatewayClass");
  if (builtIn === undefined) throw new Error("no definitions");
  const annotations = { "api-approved.kubernetes.io": "https://example.com/approved" };
  const metadata = { name: "gatewayclasses.gateway.networking.k8s.io", annotations };
  await simulate(1, async (sim) => {
    const node = new SimulatedNode(sim);
    const complete = <T>(work: Promise<T>) => sim.clock.complete(work, 60_000, "a response");
    await complete(node.start());
    await complete(
      node.client.create(customResourceDefinitionKind, { metadata, spec: JSON.parse(JSON.stringify(builtIn.spec)) }),
    );
    await sim.clock.advance(5000);
    const other = { metadata: { name: "other" }, spec: { controllerName: "example.com/other" } };
    await complete(node.client.create(gatewayClassKind, other));
    await complete(node.client.delete(customResourceDefinitionKind, metadata));
    await sim.clock.advance(10_000);
    expect((await complete(node.client.list(customResourceDefinitionKind))).items).toEqual([]);
    const { items } = await complete(node.client.list(gatewayClassKind));
    expect(items.map((one) => one.metadata.name)).toEqual(["wherry"]);
  });
});
