import type { CommandEntry } from "../command_entry.ts";

export const appsCommands: readonly CommandEntry[] = [
  {
    name: "apps",
    summary: "List the apps with their health, URL and release",
    load: () => import("../commands/apps/apps.ts"),
  },
  {
    name: "env",
    summary: "List or change an app's variables",
    completesApps: "names",
    load: () => import("../commands/apps/env.ts"),
  },
  {
    name: "db",
    summary: "Open, dump or import an app's database",
    example: "wherry db shell shop",
    subcommands: [
      {
        name: "shell",
        summary: "Open the database's own client",
        completesApps: "services",
        load: () => import("../commands/db/shell.ts"),
      },
      {
        name: "dump",
        summary: "Write a dump to standard output",
        completesApps: "services",
        load: () => import("../commands/db/dump.ts"),
      },
      {
        name: "import",
        summary: "Replace the database with a dump",
        completesApps: "services",
        load: () => import("../commands/db/import.ts"),
      },
      {
        name: "password",
        summary: "Change the password in the database and the app",
        completesApps: "services",
        load: () => import("../commands/db/password.ts"),
      },
    ],
  },
  {
    name: "files",
    summary: "List, copy or restore the files outside an app's volumes",
    completesApps: "names",
    load: () => import("../commands/apps/files.ts"),
  },
  {
    name: "restart",
    summary: "Restart an app or one of its services",
    completesApps: "services",
    load: () => import("../commands/apps/restart.ts"),
  },
  {
    name: "stop",
    summary: "Stop an app or one of its services",
    completesApps: "services",
    load: () => import("../commands/apps/stop.ts"),
  },
  {
    name: "start",
    summary: "Start a stopped app or service",
    completesApps: "services",
    load: () => import("../commands/apps/start.ts"),
  },
  {
    name: "remove",
    summary: "Remove an app, and keep its volumes and variables",
    completesApps: "services",
    load: () => import("../commands/apps/remove.ts"),
  },
];
