import type { Node } from "../../../../kinds/core/node.ts";
import type { Observed } from "../../../../kinds/kind.ts";
import { wherryVersionFromKubeletVersion } from "../../../../lib/version.ts";
import { useLiveObjects } from "../../hooks.ts";
import { pathOf } from "../../model/paths.ts";

export const useNodes = () => useLiveObjects<Observed<Node>>(pathOf("v1", "nodes", undefined));

export const distinctWherryVersions = (nodes: readonly Observed<Node>[]) => [
  ...new Set(nodes.flatMap(({ status }) => wherryVersionFromKubeletVersion(status.nodeInfo?.kubeletVersion) ?? [])),
];
