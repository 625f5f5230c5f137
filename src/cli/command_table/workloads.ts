import type { CommandEntry } from "../command_entry.ts";

export const workloadsCommands: readonly CommandEntry[] = [
  {
    name: "run",
    summary: "Run a command in a new container of an app, or run an image",
    completesApps: "services",
    load: () => import("../commands/workloads/run.ts"),
  },
  {
    name: "expose",
    summary: "Expose a workload with a Service or an Ingress",
    completes: "objects",
    load: () => import("../commands/workloads/expose.ts"),
  },
  {
    name: "scale",
    summary: "Set the number of replicas",
    completes: "objects",
    load: () => import("../commands/workloads/scale.ts"),
  },
  {
    name: "autoscale",
    summary: "Scale a workload automatically with its load",
    completes: "objects",
    load: () => import("../commands/workloads/autoscale.ts"),
  },
  {
    name: "set",
    example: "wherry set image deployment/web nginx=nginx:1.27",
    summary: "Update images, environment and other settings",
    subcommands: [
      {
        name: "image",
        summary: "Update container images",
        completes: "objects",
        load: () => import("../commands/set/image.ts"),
      },
      {
        name: "env",
        summary: "Update environment variables",
        completes: "objects",
        load: () => import("../commands/set/env.ts"),
      },
      {
        name: "resources",
        summary: "Update resource requests and limits",
        completes: "objects",
        load: () => import("../commands/set/resources.ts"),
      },
      {
        name: "serviceaccount",
        aliases: ["sa"],
        summary: "Update the ServiceAccount of a workload",
        completes: "objects",
        load: () => import("../commands/set/serviceaccount.ts"),
      },
      {
        name: "subject",
        summary: "Add users, groups or ServiceAccounts to a binding",
        completes: "objects",
        load: () => import("../commands/set/subject.ts"),
      },
      {
        name: "apps-domain",
        summary: "Set the domain under which --host auto names apps",
        load: () => import("../commands/set/apps_domain.ts"),
      },
      {
        name: "dns-zone",
        summary: "Get a zone's certificates through its DNS provider",
        load: () => import("../commands/set/dns_zone.ts"),
      },
    ],
  },
  {
    name: "rollout",
    example: "wherry rollout status deployment/web",
    summary: "Watch, undo, pause or restart a rollout",
    subcommands: [
      {
        name: "status",
        summary: "Wait for a rollout to finish",
        completes: "objects",
        load: () => import("../commands/rollout/status.ts"),
      },
      {
        name: "history",
        summary: "List revisions",
        completes: "objects",
        load: () => import("../commands/rollout/history.ts"),
      },
      {
        name: "undo",
        summary: "Roll back to an earlier revision",
        completes: "objects",
        load: () => import("../commands/rollout/undo.ts"),
      },
      {
        name: "pause",
        summary: "Pause a rollout",
        completes: "objects",
        load: () => import("../commands/rollout/pause.ts"),
      },
      {
        name: "resume",
        summary: "Resume a paused rollout",
        completes: "objects",
        load: () => import("../commands/rollout/resume.ts"),
      },
      {
        name: "restart",
        summary: "Replace every pod of a workload",
        completes: "objects",
        load: () => import("../commands/rollout/restart.ts"),
      },
    ],
  },
];
