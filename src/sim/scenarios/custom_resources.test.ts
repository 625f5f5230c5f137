import { expect, test } from "bun:test";
import { customResourceDefinitionKind } from "../../kinds/apiextensions/custom_resource_definition.ts";
import type { CustomResourceDefinition } from "../../kinds/apiextensions/definition_messages.ts";
import { leaseKind } from "../../kinds/coordination/lease.ts";
import { configMapKind } from "../../kinds/core/config_map.ts";
import { namespaceKind } from "../../kinds/core/namespace.ts";
import type { AnyKind } from "../../kinds/kind.ts";
import { isNotFound } from "../../kinds/meta/status_error.ts";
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
async function sharedNetwork(sim: Simulation) {
  const plane = await startControlPlane(sim);
  const { client, clock, kinds, now } = plane;
  const definitions = plane.informers.of(customResourceDefinitionKind);
  const conditionOf = (plural: string, type: string) =>
    definitions
      .get(undefined, `${plural}.example.com`)
      ?.status.conditions?.find((condition) => condition.type === type);
  const served = async (plural: string): Promise<AnyKind> => {
    await clock.runUntil(() => kinds.byResource("example.com", "v1", plural) !== undefined, 10_000, plural);
    const kind = kinds.byResource("example.com", "v1", plural);
    if (kind === undefined) throw new Error(`${plural} is not served`);
    return kind;
  };
  const gone = async (kind: AnyKind, name: string) => {
    for (let tries = 0; tries < 100; tries++) {
      try {
        await now(client.get(kind, { namespace: "default", name }));
      } catch (error) {
        return isNotFound(error);
      }
      await clock.advance(200);
    }
    return false;
  };
  await now(client.create(customResourceDefinitionKind, definitionOf("boats", "Boat")));
  return { ...plane, definitions, conditionOf, gone, boats: await served("boats"), served };
}

test("if two CRDs use the same kind, the second is not accepted until the first is deleted", () =>
  simulate(1, async (sim) => {
    const { client, clock, now, conditionOf, served } = await sharedNetwork(sim);
    await now(client.create(customResourceDefinitionKind, definitionOf("ships", "Boat")));
    await clock.runUntil(() => conditionOf("ships", "NamesAccepted") !== undefined, 10_000, "the conditions");
    expect(conditionOf("ships", "NamesAccepted")).toMatchObject({
      status: "False",
      reason: "ListKindConflict",
      message: '"BoatList" is already in use',
    });
    expect(conditionOf("ships", "Established")).toMatchObject({ status: "False", reason: "NotAccepted" });
    await now(client.delete(customResourceDefinitionKind, { name: "boats.example.com" }));
    expect((await served("ships")).kind).toBe("Boat");
  }));

test("a CRD for a built-in resource is not served, and deleting it deletes no objects", () =>
  simulate(4, async (sim) => {
    const { client, clock, now, definitions } = await sharedNetwork(sim);
    const leases = definitionOf("leases", "Rental");
    const name = "leases.coordination.k8s.io";
    leases.metadata = { name, annotations: { "api-approved.kubernetes.io": "unapproved, a test" } };
    leases.spec.group = "coordination.k8s.io";
    const lease = { namespace: "default", name: "held" };
    await now(client.create(leaseKind, { metadata: lease }));
    await now(client.create(customResourceDefinitionKind, leases));
    const accepted = () =>
      definitions.get(undefined, name)?.status.conditions?.find(({ type }) => type === "NamesAccepted");
    await clock.runUntil(() => accepted() !== undefined, 10_000, "the conditions");
    expect(accepted()).toMatchObject({ status: "False", message: '"leases" is already in use' });
    await now(client.delete(customResourceDefinitionKind, { name }));
    await clock.runUntil(() => definitions.get(undefined, name) === undefined, 10_000, "the end of the definition");
    expect((await now(client.get(leaseKind, lease))).metadata.name).toBe("held");
  }));

test("a CRD is removed after its last object, which may wait for a finalizer", () =>
  simulate(2, async (sim) => {
    const { client, clock, now, conditionOf, definitions, boats, kinds } = await sharedNetwork(sim);
    const metadata = { namespace: "default", name: "ark", finalizers: ["example.com/moored"] };
    await now(client.create(boats, { metadata }));
    await now(client.create(boats, { metadata: { namespace: "default", name: "raft" } }));
    await now(client.delete(customResourceDefinitionKind, { name: "boats.example.com" }));
    const told = "CustomResource deletion is in progress: 1 remaining";
    await clock.runUntil(() => conditionOf("boats", "Terminating")?.message === told, 10_000, "the condition");
    await now(
      client.patch(boats, { namespace: "default", name: "ark" }, "application/merge-patch+json", {
        metadata: { finalizers: null },
      }),
    );
    await clock.runUntil(() => definitions.list().length === 0, 10_000, "the end of the definition");
    await clock.runUntil(() => kinds.byResource("example.com", "v1", "boats") === undefined, 10_000, "the routes");
  }));

test("custom resources are deleted with their owner and with their namespace", () =>
  simulate(3, async (sim) => {
    const { client, now, gone, boats } = await sharedNetwork(sim);
    const owner = await now(client.create(configMapKind, { metadata: { namespace: "default", name: "owner" } }));
    const ownerReferences = [{ apiVersion: "v1", kind: "ConfigMap", name: "owner", uid: owner.metadata.uid }];
    await now(client.create(boats, { metadata: { namespace: "default", name: "ark", ownerReferences } }));
    await now(client.delete(configMapKind, { namespace: "default", name: "owner" }));
    expect(await gone(boats, "ark")).toBe(true);

    await now(client.create(namespaceKind, { metadata: { name: "bay" } }));
    await now(client.create(boats, { metadata: { namespace: "bay", name: "raft" } }));
    await now(client.delete(namespaceKind, { name: "bay" }));
    expect(await gone(namespaceKind, "bay")).toBe(true);
    expect((await now(client.list(boats))).items).toEqual([]);
  }));
