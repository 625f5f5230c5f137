import type { Pod } from "../../kinds/core/pod.ts";
import type { Observed } from "../../kinds/kind.ts";
import { isFork } from "../../wherry_api/storage/fork.ts";

/** Whether the pod may send from other addresses than its own, as a VPN that routes for its clients does. */
export function mayRouteForOthers(pod: Observed<Pod>): boolean {
  const { containers, initContainers = [] } = pod.spec;
  return (
    !isFork(pod) &&
    [...containers, ...initContainers].some(
      ({ securityContext }) =>
        securityContext?.privileged === true ||
        securityContext?.capabilities?.add?.some((name) => /^(ALL|(CAP_)?NET_ADMIN)$/i.test(name)) === true,
    )
  );
}
