import type { CommandEntry } from "./command_entry.ts";
import { createCommand } from "./create_command.ts";

export const objectsCommands: readonly CommandEntry[] = [
  {
    name: "get",
    group: "objects",
    summary: "List or show objects",
    takes: "objects",
    load: () => import("../commands/get.ts"),
  },
  {
    name: "describe",
    group: "objects",
    summary: "Show the details and events of objects",
    takes: "objects",
    load: () => import("../commands/describe.ts"),
  },
  {
    name: "why",
    group: "objects",
    summary: "Explain why an application, pod or node is failing",
    takes: "objects",
    load: () => import("../commands/why.ts"),
  },
  createCommand,
  {
    name: "apply",
    group: "objects",
    summary: "Create or update objects from manifests or Compose files",
    load: () => import("../commands/apply.ts"),
  },
  {
    name: "diff",
    group: "objects",
    summary: "Show what apply would change",
    load: () => import("../commands/diff.ts"),
  },
  {
    name: "replace",
    group: "objects",
    summary: "Replace objects with those in files",
    load: () => import("../commands/replace.ts"),
  },
  {
    name: "delete",
    group: "objects",
    summary: "Delete objects",
    takes: "objects",
    load: () => import("../commands/delete.ts"),
  },
  {
    name: "edit",
    group: "objects",
    summary: "Edit objects in a text editor",
    takes: "objects",
    load: () => import("../commands/edit.ts"),
  },
  {
    name: "patch",
    group: "objects",
    summary: "Update fields of objects",
    takes: "objects",
    load: () => import("../commands/patch.ts"),
  },
  {
    name: "label",
    group: "objects",
    summary: "Add, change or remove labels",
    takes: "objects",
    load: () => import("../commands/label.ts"),
  },
  {
    name: "annotate",
    group: "objects",
    summary: "Add, change or remove annotations",
    takes: "objects",
    load: () => import("../commands/annotate.ts"),
  },
  {
    name: "wait",
    group: "objects",
    summary: "Wait for a condition, or for creation or deletion",
    takes: "objects",
    load: () => import("../commands/wait.ts"),
  },
  {
    name: "explain",
    group: "objects",
    summary: "Show the documentation of a resource's fields",
    takes: "types",
    load: () => import("../commands/explain.ts"),
  },
  { name: "events", group: "objects", summary: "List recent events", load: () => import("../commands/events.ts") },
  {
    name: "auth",
    example: "wherry auth can-i delete pods --as=joe",
    group: "objects",
    summary: "Show the current user and check RBAC permissions",
    subcommands: [
      { name: "can-i", summary: "Check whether an action is allowed", load: () => import("../commands/auth_can_i.ts") },
      {
        name: "whoami",
        summary: "Show the user that you are authenticated as",
        load: () => import("../commands/auth_whoami.ts"),
      },
      {
        name: "reconcile",
        summary: "Reconcile RBAC roles and bindings with files",
        load: () => import("../commands/auth_reconcile.ts"),
      },
    ],
  },
];
