import type { CommandEntry } from "../command_entry.ts";

export const adminCommands: readonly CommandEntry[] = [
  {
    name: "status",
    summary: "Show the health of an app, or of everything",
    completesApps: "services",
    load: () => import("../commands/admin/status.ts"),
  },
  {
    name: "doctor",
    summary: "Check the cluster and this host for problems, and suggest fixes",
    load: () => import("../commands/admin/doctor.ts"),
  },
  {
    name: "kubeconfig",
    summary: "Print the kubeconfig of the node on this host",
    load: () => import("../commands/admin/kubeconfig.ts"),
  },
  {
    name: "setup",
    summary: "Install Wherry on a host over SSH, or add the host to the cluster",
    load: () => import("../commands/cluster/setup.ts"),
  },
  {
    name: "connect",
    summary: "Log this computer in as the owner, over SSH",
    load: () => import("../commands/cluster/connect.ts"),
  },
  {
    name: "token",
    example: "wherry token create --role agent --ttl 1h",
    summary: "Manage join tokens for new nodes",
    subcommands: [
      {
        name: "create",
        summary: "Create and print a join token",
        load: () => import("../commands/admin/token_create.ts"),
      },
      {
        name: "list",
        aliases: ["ls"],
        summary: "List the join tokens",
        load: () => import("../commands/admin/token_list.ts"),
      },
      {
        name: "revoke",
        aliases: ["delete"],
        summary: "Revoke a join token",
        load: () => import("../commands/admin/token_revoke.ts"),
      },
    ],
  },
  {
    name: "member",
    example: "wherry member list",
    summary: "List or remove the servers, witnesses and agents of the cluster",
    subcommands: [
      {
        name: "list",
        aliases: ["ls"],
        summary: "List the members and how many failures are tolerated",
        load: () => import("../commands/admin/member_list.ts"),
      },
      {
        name: "remove",
        aliases: ["rm"],
        summary: "Remove a member permanently",
        load: () => import("../commands/admin/member_remove.ts"),
      },
    ],
  },
  {
    name: "encryption",
    example: "wherry encryption rotate",
    summary: "Manage the key for encryption at rest",
    subcommands: [
      {
        name: "rotate",
        summary: "Rotate the encryption key on all servers",
        load: () => import("../commands/admin/encryption_rotate.ts"),
      },
    ],
  },
  {
    name: "backup",
    example: "wherry backup now --to /mnt/backups",
    summary: "Create, schedule and verify encrypted backups",
    subcommands: [
      { name: "now", summary: "Create a backup now", load: () => import("../commands/backup/now.ts") },
      {
        name: "schedule",
        summary: "Set or show the backup schedule",
        load: () => import("../commands/backup/schedule.ts"),
      },
      {
        name: "adopt",
        summary: "Take over the backups of the original cluster, or of an earlier schedule",
        load: () => import("../commands/backup/adopt.ts"),
      },
      {
        name: "end-quarantine",
        summary: "Let a restored copy or practice cluster use outside services",
        load: () => import("../commands/backup/end_quarantine.ts"),
      },
      {
        name: "list",
        aliases: ["ls"],
        summary: "List backups",
        load: () => import("../commands/backup/list.ts"),
      },
      {
        name: "drill",
        summary: "Prove that apps start from their newest backup",
        load: () => import("../commands/backup/drill.ts"),
      },
      {
        name: "verify",
        summary: "Verify a backup and summarise its contents",
        load: () => import("../commands/backup/verify.ts"),
      },
      {
        name: "free",
        summary: "Drop the log of continuous backups from a full destination",
        load: () => import("../commands/backup/free.ts"),
      },
    ],
  },
  {
    name: "alerts",
    example: "wherry alerts set --ntfy https://ntfy.sh/TOPIC",
    summary: "Set up and test alerts",
    subcommands: [
      {
        name: "set",
        summary: "Set up alerts and the heartbeat, and send a test message",
        load: () => import("../commands/admin/set_alerts.ts"),
      },
      {
        name: "test",
        summary: "Send a test alert to every receiver",
        load: () => import("../commands/admin/test_alerts.ts"),
      },
    ],
  },
  {
    name: "restore",
    summary: "Restore an app, a volume or the cluster from a backup",
    load: () => import("../commands/backup/restore.ts"),
  },
  {
    name: "upgrade",
    summary: "Upgrade every node, or roll back",
    load: () => import("../commands/admin/upgrade.ts"),
  },
  {
    name: "version",
    summary: "Print the client and server versions",
    load: () => import("../commands/cluster/version.ts"),
  },
  {
    name: "licenses",
    summary: "Print the licences of the bundled software",
    load: () => import("../commands/admin/licenses.ts"),
  },
  {
    name: "completion",
    summary: "Print a shell completion script",
    load: () => import("../commands/cluster/completion.ts"),
  },
  {
    name: "uninstall",
    summary: "Remove the node and Wherry from this host",
    load: () => import("../commands/admin/uninstall.ts"),
  },
];
