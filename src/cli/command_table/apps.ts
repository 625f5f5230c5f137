import type { CommandEntry } from "./entry.ts";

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
