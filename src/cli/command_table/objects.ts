import type { CommandEntry } from "../command_entry.ts";
import { createCommand } from "./create.ts";

export const objectsCommands: readonly CommandEntry[] = [
  {
    name: "get",
    summary: "List or show objects",
    completes: "objects",
    load: () => import("../commands/objects/get.ts"),
  },
  {
    name: "describe",
    summary: "Show the details and events of objects",
    completes: "objects",
    load: () => import("../commands/objects/describe.ts"),
  },
  {
    name: "why",
    summary: "Explain why an app, pod or node is failing",
    completesApps: "services",
    completes: "objects",
    load: () => import("../commands/workloads/why.ts"),
  },
  createCommand,
  {
    name: "apply",
    summary: "Create or update objects from manifests or Compose files",
    load: () => import("../commands/objects/apply.ts"),
  },
  {
    name: "diff",
    summary: "Show what apply would change",
    load: () => import("../commands/objects/diff.ts"),
  },
  {
    name: "replace",
    summary: "Replace objects with those in files",
    load: () => import("../commands/objects/replace.ts"),
  },
  {
    name: "delete",
    summary: "Delete objects",
    completes: "objects",
    load: () => import("../commands/objects/delete.ts"),
  },
  {
    name: "edit",
    summary: "Edit objects in a text editor",
    completes: "objects",
    load: () => import("../commands/objects/edit.ts"),
  },
  {
    name: "patch",
    summary: "Update fields of objects",
    completes: "objects",
    load: () => import("../commands/objects/patch.ts"),
  },
  {
    name: "label",
    summary: "Add, change or remove labels",
    completes: "objects",
    load: () => import("../commands/objects/label.ts"),
  },
  {
    name: "annotate",
    summary: "Add, change or remove annotations",
    completes: "objects",
    load: () => import("../commands/objects/annotate.ts"),
  },
  {
    name: "wait",
    summary: "Wait for a condition, or for creation or deletion",
    completes: "objects",
    load: () => import("../commands/objects/wait.ts"),
  },
  {
    name: "explain",
    summary: "Show the documentation of a resource's fields",
    completes: "types",
    load: () => import("../commands/objects/explain.ts"),
  },
  {
    name: "events",
    summary: "List recent events",
    load: () => import("../commands/objects/events.ts"),
  },
  {
    name: "auth",
    example: "wherry auth can-i delete pods --as=joe",
    summary: "Show the current user and check RBAC permissions",
    subcommands: [
      { name: "can-i", summary: "Check whether an action is allowed", load: () => import("../commands/auth/can_i.ts") },
      {
        name: "whoami",
        summary: "Show the user that you are authenticated as",
        load: () => import("../commands/auth/whoami.ts"),
      },
      {
        name: "reconcile",
        summary: "Reconcile RBAC roles and bindings with files",
        load: () => import("../commands/auth/reconcile.ts"),
      },
    ],
  },
];
