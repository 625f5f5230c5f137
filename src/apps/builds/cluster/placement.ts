/** Chooses the node for a build. Does no I/O. */
import type { Node } from "../../../kinds/core/node.ts";
import type { Observed } from "../../../kinds/kind.ts";
import { isNodeReady } from "../../../wherry_api/node/node_ready.ts";
import { minMemoryBytes } from "../node/resources.ts";
import type { NodeBuildStatus } from "../operations.ts";
import { buildFailedError } from "../protocol.ts";

/**
 * If any node has this label, builds run only on the labelled nodes. A node cannot make itself a build node, because
 * nodes may not set their own `node-role.kubernetes.io/` labels.
 */
export const buildNodeLabel = "node-role.kubernetes.io/build";

export interface Candidate {
  readonly node: Observed<Node>;
  readonly status: NodeBuildStatus;
}

export const architectureOf = ({ metadata }: Observed<Node>): string | undefined =>
  metadata.labels?.["kubernetes.io/arch"];

const isBuildNode = ({ metadata }: Observed<Node>) => metadata.labels?.[buildNodeLabel] !== undefined;

function problemOf({ node, status }: Candidate): string | undefined {
  if (!isNodeReady(node)) return "it is not ready";
  if (node.spec.unschedulable) return "it is cordoned";
  // Ignore taints on a node with `buildNodeLabel`, because they are there to reserve the node for builds.
  const taint = isBuildNode(node) ? undefined : node.spec.taints?.find(({ effect }) => effect !== "PreferNoSchedule");
  return taint === undefined ? status.problem : `it has the taint ${taint.key}`;
}

/**
 * Whether the node has too little memory or disk space to start a build. Only `freeMemoryBytes` is checked, because a
 * node also sets it to 0 if it is short of disk space. This is always false for a node that already has builds, because
 * the running build frees its resources before the next one starts.
 */
const lacksResources = ({ status }: Candidate) => status.builds === 0 && status.freeMemoryBytes < minMemoryBytes;

/**
 * Prefers nodes with the given `architecture`, then enough resources to start a build, then `lastNode`, which has the
 * cache, then the shortest build queue, then the most free memory.
 * Throws BuildFailed with each node's problem if no node can build.
 */
export function chooseNode(
  candidates: readonly Candidate[],
  architecture: string | undefined,
  lastNode?: string,
): Observed<Node> {
  const buildNodes = candidates.filter(({ node }) => isBuildNode(node));
  const eligible = buildNodes.length > 0 ? buildNodes : candidates;
  const architecturePenalty = ({ node }: Candidate) => Number(architectureOf(node) !== architecture);
  const [best] = eligible
    .filter((candidate) => problemOf(candidate) === undefined)
    .sort(
      (a, b) =>
        architecturePenalty(a) - architecturePenalty(b) ||
        Number(lacksResources(a)) - Number(lacksResources(b)) ||
        Number(b.node.metadata.name === lastNode) - Number(a.node.metadata.name === lastNode) ||
        a.status.builds - b.status.builds ||
        b.status.freeMemoryBytes - a.status.freeMemoryBytes,
    );
  if (best !== undefined) return best.node;
  const problems = eligible.map((candidate) => `\n  ${candidate.node.metadata.name}: ${problemOf(candidate)}`);
  const subject = buildNodes.length > 0 ? `no node with the label ${buildNodeLabel}` : "no node";
  throw buildFailedError("NoNode", `${subject} can run the build:${problems.join("") || " the cluster has no nodes"}`);
}
