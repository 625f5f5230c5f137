import type { CommandEntry } from "../command_entry.ts";

export const clusterCommands: readonly CommandEntry[] = [
  {
    name: "config",
    example: "wherry config set-context --current --namespace=harbour",
    summary: "View and edit the kubeconfig",
    subcommands: [
      {
        name: "view",
        summary: "Print the kubeconfig, with credentials redacted",
        load: () => import("../commands/config/view.ts"),
      },
      {
        name: "get-contexts",
        summary: "List contexts",
        completes: "contexts",
        load: () => import("../commands/config/get_contexts.ts"),
      },
      {
        name: "current-context",
        summary: "Print the current context",
        load: () => import("../commands/config/current_context.ts"),
      },
      {
        name: "use-context",
        aliases: ["use"],
        summary: "Switch to another context",
        completes: "contexts",
        load: () => import("../commands/config/use_context.ts"),
      },
      {
        name: "set-context",
        summary: "Create a context, or change its settings",
        completes: "contexts",
        load: () => import("../commands/config/set_context.ts"),
      },
      {
        name: "rename-context",
        summary: "Rename a context",
        completes: "contexts",
        load: () => import("../commands/config/rename_context.ts"),
      },
      {
        name: "delete-context",
        summary: "Delete a context",
        completes: "contexts",
        load: () => import("../commands/config/delete_context.ts"),
      },
    ],
  },
  {
    name: "certificate",
    example: "wherry certificate approve joe",
    summary: "Print the internal CA, or approve or deny certificate signing requests",
    subcommands: [
      {
        name: "authority",
        summary: "Print the CA of --tls internal",
        load: () => import("../commands/auth/certificate_authority.ts"),
      },
      {
        name: "approve",
        summary: "Approve certificate signing requests",
        load: () => import("../commands/auth/certificate_approve.ts"),
      },
      {
        name: "deny",
        summary: "Deny certificate signing requests",
        load: () => import("../commands/auth/certificate_deny.ts"),
      },
    ],
  },
  {
    name: "cluster-info",
    summary: "Print the address of the API server",
    load: () => import("../commands/cluster/cluster_info.ts"),
  },
  {
    name: "console",
    summary: "Open the web console",
    load: () => import("../commands/admin/console.ts"),
  },
  {
    name: "proxy",
    summary: "Serve the API on a local port, using your credentials for every request",
    load: () => import("../commands/cluster/proxy.ts"),
  },
  {
    name: "api-resources",
    summary: "List the resource types that the API serves",
    load: () => import("../commands/cluster/api_resources.ts"),
  },
  {
    name: "api-versions",
    summary: "List the API groups and versions",
    load: () => import("../commands/cluster/api_versions.ts"),
  },
];
