import type { CommandEntry } from "../command_entry.ts";

export const composeCommands: readonly CommandEntry[] = [
  {
    name: "compose",
    example: "wherry compose up -d",
    summary: "Run Docker Compose's commands, such as logs, exec and down",
    // The flags that may come before the subcommand, each mapped to its long name.
    leadingFlags: {
      "-f": "--file",
      "-p": "--project-name",
      "-n": "--namespace",
      "--file": "--file",
      "--project-name": "--project-name",
      "--project-directory": "--project-directory",
      "--env-file": "--env-file",
      "--profile": "--profile",
      "--ansi": "--ansi",
      "--progress": "--progress",
      "--parallel": "--parallel",
    },
    // Docker Compose subcommands that Wherry lacks, each mapped to the command to use instead.
    unsupportedSubcommands: {
      events: "wherry events -n NAMESPACE",
      kill: "wherry compose stop --timeout 1",
      rm: "wherry compose down SERVICE",
      stats: "wherry top pods -n NAMESPACE",
    },
    subcommands: [
      { name: "up", summary: "Create or update the services", load: () => import("../commands/compose/up.ts") },
      {
        name: "down",
        summary: "Remove the services, and keep their volumes",
        load: () => import("../commands/compose/down.ts"),
      },
      { name: "ps", summary: "List the containers", load: () => import("../commands/compose/ps.ts") },
      { name: "logs", summary: "Print the services' logs", load: () => import("../commands/compose/logs.ts") },
      {
        name: "exec",
        summary: "Run a command in a service's container",
        stopsFlagsAtFirstArg: true,
        load: () => import("../commands/compose/exec.ts"),
      },
      {
        name: "run",
        summary: "Run a one-off command in a new container of a service",
        stopsFlagsAtFirstArg: true,
        load: () => import("../commands/compose/run.ts"),
      },
      {
        name: "cp",
        summary: "Copy files to or from a service's containers",
        load: () => import("../commands/compose/cp.ts"),
      },
      { name: "top", summary: "List the containers' processes", load: () => import("../commands/compose/top.ts") },
      {
        name: "port",
        summary: "Print the address at which a port is published",
        load: () => import("../commands/compose/port.ts"),
      },
      { name: "images", summary: "List the containers' images", load: () => import("../commands/compose/images.ts") },
      { name: "wait", summary: "Wait until containers exit", load: () => import("../commands/compose/wait.ts") },
      { name: "build", summary: "Build the services' images", load: () => import("../commands/compose/build.ts") },
      { name: "pull", summary: "Pull the services' images", load: () => import("../commands/compose/pull.ts") },
      { name: "restart", summary: "Restart services", load: () => import("../commands/compose/restart.ts") },
      { name: "stop", summary: "Stop services", load: () => import("../commands/compose/stop.ts") },
      { name: "start", summary: "Start stopped services", load: () => import("../commands/compose/start.ts") },
      {
        name: "config",
        summary: "Check the Compose files, and print them merged",
        load: () => import("../commands/compose/config.ts"),
      },
      { name: "version", summary: "Print Wherry's version", load: () => import("../commands/compose/version.ts") },
      { name: "ls", summary: "List the projects in the cluster", load: () => import("../commands/compose/ls.ts") },
      {
        name: "import",
        summary: "Take over a project from Docker Compose, with its volumes",
        load: () => import("../commands/compose/import.ts"),
      },
    ],
  },
];
