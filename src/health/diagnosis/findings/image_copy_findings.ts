import type { Node } from "../../../kinds/core/node.ts";
import type { Observed } from "../../../kinds/kind.ts";
import { imageCopyProblemAnnotation } from "../../../wherry_api/deploy/exact_images.ts";
import { isNodeReady } from "../../../wherry_api/node/node_ready.ts";
import { wherryCommand } from "../command_text.ts";
import type { Finding } from "../finding.ts";

/** A lost server and the last node of a cluster get no copies, so nothing would clear their annotations. */
export const imageCopyFindings = (nodes: readonly Observed<Node>[]): Finding[] =>
  nodes.filter(isNodeReady).flatMap(({ metadata: { name, annotations } }) => {
    const problem = annotations?.[imageCopyProblemAnnotation];
    if (problem === undefined || nodes.length < 2) return [];
    return {
      id: "ImageNotCopied",
      about: name,
      severity: "medium",
      finding: `the server ${name} cannot get a copy of the image ${problem.replace(/\p{Cc}/gu, " ")}`,
      risk: "its app may not start there if another server is lost",
      command: wherryCommand(["why", `node/${name}`]),
      autoFixable: false,
    };
  });
