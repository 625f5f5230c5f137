import type { CommandEntry } from "./entry.ts";

export const podsCommands: readonly CommandEntry[] = [
  {
    name: "cp",
    group: "pods",
    summary: "Copy files to and from containers",
    load: () => import("../commands/pods/cp.ts"),
  },
  {
    name: "logs",
    group: "pods",
    summary: "Print container logs",
    completes: "pods",
    load: () => import("../commands/pods/logs.ts"),
  },
  {
    name: "exec",
    group: "pods",
    summary: "Run a command in a container",
    completes: "pods",
    load: () => import("../commands/pods/exec.ts"),
  },
  {
    name: "debug",
    group: "pods",
    summary: "Start a debug container in a pod or on a node",
    completes: "pods",
    load: () => import("../commands/pods/debug.ts"),
  },
  {
    name: "attach",
    group: "pods",
    summary: "Attach to a running container",
    completes: "pods",
    load: () => import("../commands/pods/attach.ts"),
  },
  {
    name: "port-forward",
    group: "pods",
    summary: "Forward local ports to a pod",
    completes: "pods",
    load: () => import("../commands/pods/port_forward.ts"),
  },
];
