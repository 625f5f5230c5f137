import type { CommandEntry } from "./entry.ts";

export const volumesCommands: readonly CommandEntry[] = [
  {
    name: "volume",
    aliases: ["volumes"],
    example: "wherry volume list -A",
    group: "nodes",
    summary: "List, move and recover the data of volumes",
    subcommands: [
      {
        name: "list",
        aliases: ["ls"],
        summary: "List volumes with their size and protection",
        load: () => import("../commands/volume/list.ts"),
      },
      {
        name: "purge",
        summary: "Permanently delete volumes from the trash",
        load: () => import("../commands/volume/purge.ts"),
      },
    ],
  },
  {
    name: "undelete",
    group: "nodes",
    summary: "Bring back a deleted namespace or claim with its data",
    load: () => import("../commands/volume/undelete.ts"),
  },
];
