import { createComposeImageVolumesPlugin } from "./image_volumes.ts";
import { createKeptFilesPlugin } from "./kept_files.ts";
import { nodeFilters } from "./node_filters.ts";
import type { PluginFactory, SchedulerPlugin } from "./plugin.ts";
import { podAffinity } from "./pod_affinity.ts";
import { resourceClaims } from "./resource_claims.ts";
import { topologySpread } from "./topology_spread.ts";
import { volumeBinding } from "./volume_binding.ts";
import { volumeLimits } from "./volume_limits.ts";
import { volumeRestrictions } from "./volume_restrictions.ts";

const asFactory =
  (plugin: SchedulerPlugin): PluginFactory =>
  () =>
    plugin;

/** All plugins, in Kubernetes' order. The first plugin that rejects a node provides the reason. */
export const plugins: readonly PluginFactory[] = [
  ...nodeFilters.map(asFactory),
  volumeRestrictions,
  volumeLimits,
  volumeBinding,
  createComposeImageVolumesPlugin,
  createKeptFilesPlugin,
  asFactory(topologySpread),
  podAffinity,
  asFactory(resourceClaims),
];
