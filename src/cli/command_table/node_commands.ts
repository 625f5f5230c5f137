import type { CommandEntry } from "./command_entry.ts";

export const nodeCommands: readonly CommandEntry[] = [
  {
    name: "status",
    group: "node",
    summary: "is the node well, and what runs on it",
    load: () => import("../commands/status.ts"),
  },
  {
    name: "doctor",
    group: "node",
    summary: "what endangers cluster and machine, and what mends it",
    load: () => import("../commands/doctor.ts"),
  },
  {
    name: "kubeconfig",
    group: "node",
    summary: "print the kubeconfig of the node on this machine",
    load: () => import("../commands/kubeconfig.ts"),
  },
  {
    name: "connect",
    group: "node",
    summary: "bring a server's kubeconfig to this machine by SSH",
    load: () => import("../commands/connect.ts"),
  },
  {
    name: "token",
    example: "wherry token create --ttl 1h",
    group: "node",
    summary: "tokens by which servers join the cluster",
    subcommands: [
      { name: "create", summary: "make and print a token", load: () => import("../commands/token_create.ts") },
    ],
  },
  {
    name: "member",
    example: "wherry member list",
    group: "node",
    summary: "the servers of the cluster",
    subcommands: [
      {
        name: "list",
        aliases: ["ls"],
        summary: "who they are, and how many may be lost",
        load: () => import("../commands/member_list.ts"),
      },
      {
        name: "remove",
        aliases: ["rm"],
        summary: "remove one for good",
        load: () => import("../commands/member_remove.ts"),
      },
    ],
  },
  {
    name: "encryption",
    example: "wherry encryption rotate",
    group: "node",
    summary: "the key of what is encrypted in the store",
    subcommands: [
      { name: "rotate", summary: "replace it on all servers", load: () => import("../commands/encryption_rotate.ts") },
    ],
  },
  {
    name: "backup",
    example: "wherry backup now --to /mnt/backups",
    group: "node",
    summary: "the whole cluster in one sealed file",
    subcommands: [
      { name: "now", summary: "make one", load: () => import("../commands/backup_now.ts") },
      {
        name: "schedule",
        summary: "let the cluster make them, and see whether it does",
        load: () => import("../commands/backup_schedule.ts"),
      },
      {
        name: "adopt",
        summary: "let the schedule prune backups that it did not write",
        load: () => import("../commands/backup_adopt.ts"),
      },
      {
        name: "list",
        aliases: ["ls"],
        summary: "which there are",
        load: () => import("../commands/backup_list.ts"),
      },
      {
        name: "verify",
        summary: "check one, and see what is in it",
        load: () => import("../commands/backup_verify.ts"),
      },
    ],
  },
  {
    name: "alerts",
    example: "wherry alerts test",
    group: "node",
    summary: "messages when something is wrong",
    subcommands: [
      { name: "test", summary: "send a trial one to everybody", load: () => import("../commands/alerts_test.ts") },
    ],
  },
  {
    name: "restore",
    group: "node",
    summary: "bring a cluster back from a backup",
    load: () => import("../commands/restore.ts"),
  },
  {
    name: "version",
    group: "node",
    summary: "versions of this executable and of the server",
    load: () => import("../commands/version.ts"),
  },
  {
    name: "licenses",
    group: "node",
    summary: "licences of all that is in this executable",
    load: () => import("../commands/licenses.ts"),
  },
  {
    name: "completion",
    group: "node",
    summary: "a script by which a shell completes what is typed",
    load: () => import("../commands/completion.ts"),
  },
  {
    name: "uninstall",
    group: "node",
    summary: "remove the node from this machine, and the program",
    load: () => import("../commands/uninstall.ts"),
  },
];
