import type { CommandEntry } from "../command_entry.ts";

/**
 * The commands for deploying apps. A "source" is a Git repository that the cluster deploys from. A "hazard" is a risky
 * change that waits for the user's approval.
 */
export const sourcesCommands: readonly CommandEntry[] = [
  {
    name: "deploy",
    summary: "Deploy a directory or a template, or change an app's settings",
    load: () => import("../commands/releases/deploy.ts"),
  },
  {
    name: "source",
    aliases: ["sources"],
    example: "wherry source add https://git.example.com/team/shop.git",
    summary: "Deploy from Git repositories",
    subcommands: [
      {
        name: "add",
        summary: "Deploy a repository, and every later push",
        load: () => import("../commands/source/add.ts"),
      },
      { name: "list", aliases: ["ls"], summary: "List sources", load: () => import("../commands/source/list.ts") },
      {
        name: "show",
        summary: "Show a source's commit, drift and errors",
        load: () => import("../commands/source/show.ts"),
      },
      {
        name: "logs",
        summary: "Print the log of the running or last build",
        load: () => import("../commands/source/logs.ts"),
      },
      {
        name: "set",
        summary: "Change a source's settings, variables or credentials",
        load: () => import("../commands/source/set.ts"),
      },
      {
        name: "sync",
        summary: "Apply the newest commit now, and revert drift",
        load: () => import("../commands/source/sync.ts"),
      },
      {
        name: "approve",
        summary: "Apply a commit that waits because of hazards",
        load: () => import("../commands/source/approve.ts"),
      },
      {
        name: "pause",
        summary: "Stop deploying a source's commits",
        load: () => import("../commands/source/pause.ts"),
      },
      { name: "resume", summary: "Resume a paused source", load: () => import("../commands/source/resume.ts") },
      {
        name: "webhook",
        summary: "Deploy each push at once, with a webhook",
        load: () => import("../commands/source/webhook.ts"),
      },
      {
        name: "commit-status",
        summary: "Report each commit's outcome to the Git provider",
        load: () => import("../commands/source/commit_status.ts"),
      },
      {
        name: "remove",
        aliases: ["rm"],
        summary: "Remove a source, and keep its objects",
        load: () => import("../commands/source/remove.ts"),
      },
    ],
  },
  {
    name: "template",
    aliases: ["templates"],
    example: "wherry template list",
    summary: "List ready-made apps, and add more from Git",
    subcommands: [
      { name: "list", aliases: ["ls"], summary: "List templates", load: () => import("../commands/template/list.ts") },
      { name: "show", summary: "Print a template's Compose file", load: () => import("../commands/template/show.ts") },
      { name: "login", summary: "Print an app's generated login", load: () => import("../commands/template/login.ts") },
      { name: "add", summary: "Add a Git repository of templates", load: () => import("../commands/template/add.ts") },
      {
        name: "refresh",
        summary: "Fetch a repository's newest templates",
        load: () => import("../commands/template/refresh.ts"),
      },
      {
        name: "remove",
        aliases: ["rm"],
        summary: "Remove a repository of templates",
        load: () => import("../commands/template/remove.ts"),
      },
    ],
  },
  {
    name: "releases",
    summary: "List an app's releases, or show one",
    completesApps: "names",
    load: () => import("../commands/releases/releases.ts"),
  },
  {
    name: "rollback",
    summary: "Restore an earlier release of an app",
    completesApps: "names",
    load: () => import("../commands/releases/rollback.ts"),
  },
];
