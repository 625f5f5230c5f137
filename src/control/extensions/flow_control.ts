import { runController } from "../../client/controller.ts";
import { WorkQueue } from "../../client/workqueue.ts";
import { rfc3339 } from "../../env/clock.ts";
import { defaultFlowSchemas, defaultPriorityLevels } from "../../kinds/flowcontrol/default_objects.ts";
import { type FlowSchema, flowSchemaKind } from "../../kinds/flowcontrol/flow_schema.ts";
import { priorityLevelConfigurationKind } from "../../kinds/flowcontrol/priority_level_configuration.ts";
import type { Observed } from "../../kinds/kind.ts";
import { ignoreAlreadyExists } from "../../kinds/meta/status_error.ts";
import type { ControlContext } from "../context.ts";

/** The queue key for the default objects. No FlowSchema can have this name. */
const defaultsKey = "";

/** Creates the default FlowSchemas and priority levels, and sets the Dangling condition of each FlowSchema. */
export function runFlowControlController(context: ControlContext, signal: AbortSignal): Promise<void> {
  const { client, informers, clock } = context;
  const schemas = informers.of(flowSchemaKind);
  const levels = informers.of(priorityLevelConfigurationKind);
  const queue = new WorkQueue(clock);
  queue.add(defaultsKey);
  const enqueueAll = () => {
    queue.add(defaultsKey);
    for (const { metadata } of schemas.list()) queue.add(metadata.name);
  };
  const enqueue = ({ metadata }: Observed<FlowSchema>) => queue.add(metadata.name);
  schemas.on({ add: enqueue, update: enqueue, delete: enqueueAll });
  levels.on({ add: enqueueAll, delete: enqueueAll });

  const reconcile = async (name: string) => {
    if (name === defaultsKey) {
      for (const level of defaultPriorityLevels)
        if (levels.get(undefined, level.metadata?.name ?? "") === undefined)
          await client.create(priorityLevelConfigurationKind, level).catch(ignoreAlreadyExists);
      for (const schema of defaultFlowSchemas)
        if (schemas.get(undefined, schema.metadata?.name ?? "") === undefined)
          await client.create(flowSchemaKind, schema).catch(ignoreAlreadyExists);
      return;
    }
    const schema = schemas.get(undefined, name);
    if (schema === undefined) return;
    const level = schema.spec.priorityLevelConfiguration.name;
    const isDangling = levels.get(undefined, level) === undefined;
    const status = isDangling ? "True" : "False";
    if (schema.status.conditions?.some((each) => each.type === "Dangling" && each.status === status)) return;
    const condition = {
      type: "Dangling",
      status,
      lastTransitionTime: rfc3339(clock.now()),
      reason: isDangling ? "NotFound" : "Found",
      message: `This FlowSchema references the PriorityLevelConfiguration object named ${JSON.stringify(level)} ${
        isDangling ? "but there is no such object" : "and it exists"
      }`,
    };
    // Conditions are merged by type, so other conditions are preserved.
    const patch = { status: { conditions: [condition] } };
    const patchType = "application/strategic-merge-patch+json";
    await client.patch(flowSchemaKind, { name }, patchType, patch, { subresource: "status" });
  };

  const synced = [schemas.synced, levels.synced];
  return runController({ ...context, name: "flow-control", queue, synced, reconcile }, signal);
}
