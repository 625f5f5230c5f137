import type { CommandEntry } from "../command_entry.ts";

export const nodesCommands: readonly CommandEntry[] = [
  {
    name: "top",
    example: "wherry top pods --sort-by=memory",
    summary: "Show current or recent CPU and memory usage",
    load: () => import("../commands/nodes/top.ts"),
    subcommands: [
      {
        name: "node",
        aliases: ["nodes", "no"],
        summary: "Show the CPU and memory usage of nodes",
        completes: "nodes",
        load: () => import("../commands/nodes/top_node.ts"),
      },
      {
        name: "pod",
        aliases: ["pods", "po"],
        summary: "Show the CPU and memory usage of pods",
        completes: "pods",
        load: () => import("../commands/nodes/top_pod.ts"),
      },
    ],
  },
  {
    name: "build",
    summary: "Build an image from a Dockerfile in the cluster",
    load: () => import("../commands/images/build.ts"),
  },
  {
    name: "push",
    summary: "Copy an image to the nodes without a registry",
    load: () => import("../commands/images/push.ts"),
  },
  {
    name: "images",
    example: "wherry images list",
    summary: "List, import and prune the images on the nodes",
    subcommands: [
      {
        name: "list",
        aliases: ["ls"],
        summary: "List images with their size and what uses them",
        load: () => import("../commands/images/list.ts"),
      },
      {
        name: "import",
        summary: "Import images from an archive to the nodes",
        load: () => import("../commands/images/import.ts"),
      },
      { name: "prune", summary: "Remove unused images", load: () => import("../commands/images/prune.ts") },
      {
        name: "endpoint",
        summary: "Print the Docker endpoint of the node on this host",
        load: () => import("../commands/images/endpoint.ts"),
      },
    ],
  },
  {
    name: "cordon",
    summary: "Mark nodes as unschedulable",
    completes: "nodes",
    load: () => import("../commands/nodes/cordon.ts"),
  },
  {
    name: "uncordon",
    summary: "Mark nodes as schedulable",
    completes: "nodes",
    load: () => import("../commands/nodes/uncordon.ts"),
  },
  {
    name: "drain",
    summary: "Cordon nodes and evict their pods",
    completes: "nodes",
    load: () => import("../commands/nodes/drain.ts"),
  },
  {
    name: "taint",
    summary: "Add or remove taints on nodes",
    completes: "objects",
    load: () => import("../commands/nodes/taint.ts"),
  },
];
