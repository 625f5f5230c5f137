import type { CommandEntry } from "../command_entry.ts";

export const relayCommands: readonly CommandEntry[] = [
  {
    name: "relay",
    example: "wherry relay status",
    summary: "Manage the relay, through which visitors reach servers behind a router",
    subcommands: [
      {
        name: "status",
        summary: "Show and check the relay, and list what is published",
        load: () => import("../commands/relay/status.ts"),
      },
      {
        name: "publish",
        summary: "Publish the API or the console through the relay",
        load: () => import("../commands/relay/publish.ts"),
      },
      {
        name: "withdraw",
        summary: "Stop passing the API, the console, a domain or a port",
        load: () => import("../commands/relay/withdraw.ts"),
      },
      {
        name: "remove",
        summary: "Remove the relay, and revoke its key",
        load: () => import("../commands/relay/remove.ts"),
      },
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
