import type { Namespace } from "../../../kinds/core/namespace.ts";
import type { Pod } from "../../../kinds/core/pod.ts";
import type { Observed } from "../../../kinds/kind.ts";
import { composeProjectLabel } from "../../../wherry_api/deploy/compose_label.ts";
import { appsThatKeepLinkLocal } from "../../../wherry_api/networking/link_local.ts";
import { namespaceToName, wherryCommand } from "../command_text.ts";
import type { Finding } from "../finding.ts";

/** Reports the running apps that reach link-local addresses only because a version before 0.7.0 has deployed them. */
export function linkLocalFindings(
  namespaces: readonly Observed<Namespace>[],
  pods: readonly Observed<Pod>[],
): Finding[] {
  return namespaces.flatMap((object) => {
    const namespace = object.metadata.name;
    // No command can close them to a pod on the host's network.
    const closable = pods.filter(({ metadata, spec }) => metadata.namespace === namespace && !spec.hostNetwork);
    const isRunning = (app: string) => closable.some(({ metadata }) => metadata.labels?.[composeProjectLabel] === app);
    return appsThatKeepLinkLocal(object)
      .filter(isRunning)
      .map((name): Finding => {
        const command = wherryCommand(
          ["access", "allow", name, "--no-link-local"],
          namespaceToName({ name, namespace }),
        );
        return {
          id: "ReachesLinkLocal",
          about: `${namespace}/${name}`,
          severity: "low",
          finding: `${name} can connect to link-local addresses, such as a cloud's metadata service`,
          risk: "a request that a visitor makes the app send can read the server's user data or cloud credentials",
          command: `${command}   # nothing restarts; if the app uses the server's cloud role, use --link-local instead`,
          autoFixable: false,
        };
      });
  });
}
