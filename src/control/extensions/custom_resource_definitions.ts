import { type ControllerOptions, runController } from "../../client/controller.ts";
import { WorkQueue } from "../../client/workqueue.ts";
import { builtInGatewayClass } from "../../ingress/gateway/gateway_objects.ts";
import {
  cleanupFinalizer,
  customResourceDefinitionKind,
  isConditionTrue,
  setCondition,
} from "../../kinds/apiextensions/custom_resource_definition.ts";
import type { CustomResourceDefinition } from "../../kinds/apiextensions/definition_messages.ts";
import { customKinds } from "../../kinds/custom/custom_kind.ts";
import { gatewayClassKind } from "../../kinds/gateway/gateway_class.ts";
import { isPrimaryVersion, mutableCopy, type Observed } from "../../kinds/kind.ts";
import type { KindRegistry } from "../../kinds/registry.ts";
import type { ControlContext } from "../context.ts";
import { jsonEqual } from "../json_equal.ts";
import { decideAcceptedNames } from "./custom_resource_names.ts";

type Definition = Observed<CustomResourceDefinition>;

const deletionPollIntervalMs = 1_000;

/**
 * Runs the CRD controller. It sets each CRD's conditions and acceptedNames, which determine whether the resource is
 * served. When a CRD is being deleted, the controller first deletes its custom resources.
 */
export function runCustomResourceDefinitions(
  context: ControlContext & { readonly kinds: KindRegistry },
  signal: AbortSignal,
): Promise<void> {
  const { client, informers, clock } = context;
  const builtInKinds = context.kinds.kinds.filter(({ custom }) => custom === undefined);
  const definitions = informers.of(customResourceDefinitionKind);
  const queue = new WorkQueue(clock);
  const enqueue = ({ metadata }: Definition) => queue.add(metadata.name);
  definitions.on({
    add: enqueue,
    update: enqueue,
    // The deleted CRD's names are now free for other CRDs in its group.
    delete: ({ spec }) => {
      for (const other of definitions.list()) if (other.spec.group === spec.group) enqueue(other);
    },
  });

  const reconcile: ControllerOptions["reconcile"] = async (name) => {
    // List the CRDs from the API server, because with a stale cache two CRDs could be granted the same name. For the
    // same reason, the controller has only one worker.
    const { items } = await client.listAll(customResourceDefinitionKind);
    const definition = items.find(({ metadata }) => metadata.name === name);
    if (definition === undefined) return;
    if (definition.metadata.deletionTimestamp !== undefined) return deleteInstances(definition);
    const { acceptedNames, conditions } = decideAcceptedNames(definition, items, builtInKinds);
    const next = mutableCopy(definition);
    next.status.acceptedNames = acceptedNames;
    for (const condition of conditions) setCondition(next, condition, clock.now());
    if (jsonEqual(next.status, definition.status)) return;
    await client.updateStatus(customResourceDefinitionKind, next);
    for (const other of items)
      if (other.spec.group === definition.spec.group && !isConditionTrue(other, "NamesAccepted")) enqueue(other);
  };

  const deleteInstances = async (definition: Definition): ReturnType<ControllerOptions["reconcile"]> => {
    if (!definition.metadata.finalizers?.includes(cleanupFinalizer)) return;
    // Use the storage version, which needs no conversion webhook.
    const kind = customKinds(definition).find(isPrimaryVersion);
    const { group, names } = definition.spec;
    const overlapsBuiltIn = builtInKinds.some((each) => each.group === group && each.plural === names.plural);
    if (kind !== undefined && !overlapsBuiltIn) {
      // The GatewayClass kind is served without its CRD too, and nothing would create Wherry's own class again.
      const isGatewayClass = group === gatewayClassKind.group && names.plural === gatewayClassKind.plural;
      const select = isGatewayClass ? { fieldSelector: `metadata.name!=${builtInGatewayClass.metadata?.name}` } : {};
      await client.deleteCollection(kind, select);
      const { items } = await client.listAll(kind, select);
      if (items.length > 0) {
        await setTerminating(definition, {
          status: "True",
          reason: "InstanceDeletionInProgress",
          message: `CustomResource deletion is in progress: ${items.length} remaining`,
        });
        return { requeueAfterMs: deletionPollIntervalMs };
      }
    }
    const result = overlapsBuiltIn
      ? { reason: "OverlappingBuiltInResource", message: "instances overlap with built-in resources in storage" }
      : kind === undefined
        ? { reason: "NeverEstablished", message: "resource was never established" }
        : { reason: "InstanceDeletionCompleted", message: "removed all instances" };
    const finalized = mutableCopy(await setTerminating(definition, { status: "False", ...result }));
    finalized.metadata.finalizers = finalized.metadata.finalizers?.filter(
      (finalizer) => finalizer !== cleanupFinalizer,
    );
    await client.update(customResourceDefinitionKind, finalized);
    return undefined;
  };

  const setTerminating = async (
    definition: Definition,
    condition: { readonly status: string; readonly reason: string; readonly message: string },
  ): Promise<Definition> => {
    const next = mutableCopy(definition);
    setCondition(next, { type: "Terminating", ...condition }, clock.now());
    return jsonEqual(next.status, definition.status)
      ? definition
      : client.updateStatus(customResourceDefinitionKind, next);
  };

  return runController(
    { ...context, name: "crd-controller", queue, synced: [definitions.synced], workers: 1, reconcile },
    signal,
  );
}
