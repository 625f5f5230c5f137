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
    ],
  },
];
