import type { CommandEntry } from "../command_entry.ts";

export const podsCommands: readonly CommandEntry[] = [
  {
    name: "cp",
    summary: "Copy files to and from containers",
    load: () => import("../commands/pods/cp.ts"),
  },
  {
    name: "logs",
    summary: "Print the logs of an app or a container",
    completesApps: "services",
    completes: "pods",
    load: () => import("../commands/pods/logs.ts"),
  },
  {
    name: "exec",
    summary: "Run a command in a running container",
    completesApps: "services",
    completes: "pods",
    load: () => import("../commands/pods/exec.ts"),
  },
  {
    name: "debug",
    summary: "Start a debug container in a pod or on a node",
    completes: "pods",
    load: () => import("../commands/pods/debug.ts"),
  },
  {
    name: "attach",
    summary: "Attach to a running container",
    completes: "pods",
    load: () => import("../commands/pods/attach.ts"),
  },
  {
    name: "port-forward",
    summary: "Forward local ports to a pod",
    completes: "pods",
    load: () => import("../commands/pods/port_forward.ts"),
  },
];
