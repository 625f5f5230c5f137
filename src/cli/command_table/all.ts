import type { CommandEntry } from "../command_entry.ts";
import { accessCommands } from "./access.ts";
import { adminCommands } from "./admin.ts";
import { appsCommands } from "./apps.ts";
import { clusterCommands } from "./cluster.ts";
import { composeCommands } from "./compose.ts";
import { nodesCommands } from "./nodes.ts";
import { objectsCommands } from "./objects.ts";
import { podsCommands } from "./pods.ts";
import { relayCommands } from "./relay.ts";
import { sourcesCommands } from "./sources.ts";
import { volumesCommands } from "./volumes.ts";
import { workloadsCommands } from "./workloads.ts";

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
  ...relayCommands,
];
