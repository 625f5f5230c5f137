/** Keeps the output of `run` and `debug` out of a viewer's search. */
import { hasGeneratedName } from "../../wherry_api/access/runs.ts";
import type { LineOrigin } from "./node_logs.ts";

export function mayBeRunOutput({ app, service, pod, container = "", isRun }: LineOrigin): boolean {
  if (isRun !== undefined || pod === undefined) return isRun === true;
  // These are the names that `wherry debug` and `kubectl debug` choose.
  if (/^debugger(-\w+)?$/.test(container)) return true;
  // Outside a Compose project, the service is the pod's controller, or else the pod itself.
  return app === "" ? service === pod : !hasGeneratedName(pod, [service]);
}
