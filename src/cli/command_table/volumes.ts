import type { CommandEntry } from "../command_entry.ts";

/**
 * The commands for volume data. "Kept data" is a volume's old data, which is preserved after a failover, a rollback or
 * a restore.
 */
export const volumesCommands: readonly CommandEntry[] = [
  {
    name: "volume",
    aliases: ["volumes"],
    example: "wherry volume list -A",
    summary: "List, move and recover the data of volumes",
    subcommands: [
      {
        name: "list",
        aliases: ["ls"],
        summary: "List volumes with their size and protection",
        load: () => import("../commands/volume/list.ts"),
      },
      { name: "move", summary: "Move a volume to another node", load: () => import("../commands/volume/move.ts") },
      {
        name: "adopt",
        summary: "Point a local volume at a directory that has its data",
        load: () => import("../commands/volume/adopt.ts"),
      },
      {
        name: "snapshot",
        summary: "Manage the snapshots of a replicated volume",
        example: "wherry volume snapshot create data-db-0 before-upgrade",
        subcommands: [
          { name: "create", summary: "Take a snapshot", load: () => import("../commands/volume/snapshot_create.ts") },
          {
            name: "list",
            aliases: ["ls"],
            summary: "List snapshots and kept data",
            load: () => import("../commands/volume/snapshot_list.ts"),
          },
          {
            name: "delete",
            summary: "Permanently delete a snapshot",
            load: () => import("../commands/volume/snapshot_delete.ts"),
          },
        ],
      },
      {
        name: "rollback",
        summary: "Roll a replicated volume back to a snapshot",
        load: () => import("../commands/volume/rollback.ts"),
      },
      {
        name: "promote",
        summary: "Continue a replicated volume from its copy after a node is lost",
        load: () => import("../commands/volume/promote.ts"),
      },
      {
        name: "copies",
        summary: "List the copies of replicated volumes, or delete kept data",
        load: () => import("../commands/volume/copies.ts"),
      },
      {
        name: "purge",
        summary: "Permanently delete volumes from the trash",
        load: () => import("../commands/volume/purge.ts"),
      },
    ],
  },
  {
    name: "fork",
    summary: "Copy an app with its data into an isolated namespace",
    load: () => import("../commands/fork/create.ts"),
    takesArguments: true,
    subcommands: [
      { name: "list", aliases: ["ls"], summary: "List the forks", load: () => import("../commands/fork/list.ts") },
      { name: "delete", summary: "Permanently delete a fork", load: () => import("../commands/fork/delete.ts") },
    ],
  },
  {
    name: "undelete",
    summary: "Bring back a deleted namespace or claim with its data",
    load: () => import("../commands/volume/undelete.ts"),
  },
];
