import type { Node } from "../../kinds/core/node.ts";
import type { Pod } from "../../kinds/core/pod.ts";
import type { Observed } from "../../kinds/kind.ts";

/** Whether the node responds, and reports that Docker does not. The message is the one of Kubernetes' kubelet. */
export const isRuntimeDown = ({ status }: Observed<Node>): boolean =>
  (status.conditions ?? []).some(
    ({ type, status, message }) =>
      type === "Ready" && status === "False" && message?.includes("container runtime is down"),
  );

/** Whether the pod should serve and does not. With live-restore, pods stay ready while Docker is down. */
export const isOutOfService = ({ metadata, status }: Observed<Pod>): boolean =>
  status.phase !== "Succeeded" &&
  status.phase !== "Failed" &&
  (metadata.deletionTimestamp !== undefined ||
    !status.conditions?.some(({ type, status }) => type === "Ready" && status === "True"));
