import type { DeployContext } from "../../apps/model/api/context.ts";
import { isComposeWorkloadKind } from "../../apps/model/objects/workloads.ts";
import type { Cli } from "../cli.ts";
import { deployContext } from "../client/deploy_context.ts";

const actionLabels = { created: "Created", configured: "Updated", unchanged: "Unchanged", deleted: "Removed" };

/**
 * Returns a deploy context that reports progress like Compose: on stderr, and only for services, volumes and routes.
 */
export async function composeContext(cli: Cli, recreated: ReadonlySet<string> = new Set()): Promise<DeployContext> {
  const context = await deployContext(cli);
  const report: DeployContext["report"] = (event) => {
    if (event.type !== "object" || cli.events) return context.report(event);
    const { object, action } = event;
    const isRecreated = recreated.has(object.name) && (action === "configured" || action === "unchanged");
    if (isComposeWorkloadKind(object))
      return cli.warn(
        ` Service ${object.name} ${isRecreated ? "Recreated" : event.isRerun ? "Started" : actionLabels[action]}`,
      );
    const noun = { PersistentVolumeClaim: "Volume", Ingress: "Route" }[object.kind];
    return noun === undefined || action === "unchanged"
      ? undefined
      : cli.warn(` ${noun} ${object.name} ${actionLabels[action]}`);
  };
  return { ...context, report };
}
