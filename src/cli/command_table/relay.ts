import type { CommandEntry } from "../command_entry.ts";

export const relayCommands: readonly CommandEntry[] = [
  {
    name: "relay",
    example: "wherry relay identity",
    summary: "Manage the relay, through which visitors reach servers behind a router",
    subcommands: [
      {
        name: "serve",
        summary: "Run a relay on this host, in the foreground",
        load: () => import("../commands/relay/serve.ts"),
      },
      {
        name: "identity",
        summary: "Print the public key of this host's relay",
        load: () => import("../commands/relay/identity.ts"),
      },
      {
        name: "trust",
        summary: "Set the cluster that this host's relay serves",
        load: () => import("../commands/relay/trust.ts"),
      },
    ],
  },
];
