/** Reports an Ingress whose access control its controller ignores. */

import type { Observed } from "../../../kinds/kind.ts";
import type { Ingress } from "../../../kinds/networking/ingress.ts";
import { wherryCommand } from "../command_text.ts";
import type { Finding } from "../finding.ts";

/** `problem` is the result of `lostAccessControl`. */
export function lostAccessControlFindings(ingress: Observed<Ingress>, problem: string | undefined): Finding[] {
  if (problem === undefined) return [];
  const { namespace, name } = ingress.metadata;
  return [
    {
      id: "AccessControlLost",
      about: `${namespace}/${name}`,
      severity: "high",
      finding: `Ingress ${namespace}/${name} is not protected: ${problem}`,
      risk: "anybody may reach the app",
      command: wherryCommand(["edit", "ingress", name], namespace),
      autoFixable: false,
    },
  ];
}
