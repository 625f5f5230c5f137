import { accessCommands } from "./command_table/access.ts";
import { adminCommands } from "./command_table/admin.ts";
import { appsCommands } from "./command_table/apps.ts";
import { clusterCommands } from "./command_table/cluster.ts";
import { composeCommands } from "./command_table/compose.ts";
import type { CommandEntry } from "./command_table/entry.ts";
import { nodesCommands } from "./command_table/nodes.ts";
import { objectsCommands } from "./command_table/objects.ts";
import { podsCommands } from "./command_table/pods.ts";
import { sourcesCommands } from "./command_table/sources.ts";
import { volumesCommands } from "./command_table/volumes.ts";
import { workloadsCommands } from "./command_table/workloads.ts";

export const commandTable: readonly CommandEntry[] = [
  ...accessCommands,
  ...appsCommands,
  ...adminCommands,
  ...clusterCommands,
  ...objectsCommands,
  ...composeCommands,
  ...workloadsCommands,
  ...sourcesCommands,
  ...podsCommands,
  ...nodesCommands,
  ...volumesCommands,
];
