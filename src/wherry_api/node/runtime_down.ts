import type { Node } from "../../kinds/core/node.ts";
import type { Observed } from "../../kinds/kind.ts";

/** Whether the node responds, and reports that Docker does not. The message is the one of Kubernetes' kubelet. */
export const isRuntimeDown = ({ status }: Observed<Node>): boolean =>
  (status.conditions ?? []).some(
    ({ type, status, message }) =>
      type === "Ready" && status === "False" && message?.includes("container runtime is down"),
  );
