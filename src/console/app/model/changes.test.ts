import { expect, test } from "bun:test";
import type { Event } from "../../../kinds/core/event_versions.ts";
import type { Observed } from "../../../kinds/kind.ts";
import { appChanges } from "./changes.ts";

const atMinute = (minute: number) => `2026-05-05T10:0${minute}:00Z`;
const managedField = (manager: string, minute: number, field: string) => ({
  manager,
  time: atMinute(minute),
  fieldsV1: { "f:spec": { [`f:${field}`]: {} } },
});
const object = (kind: string, ...managedFields: ReturnType<typeof managedField>[]) => ({
  kind,
  metadata: { name: "web", creationTimestamp: atMinute(0), managedFields },
});
const changeEvent = (kind: string, minute: number, message: string) =>
  ({
    metadata: {},
    involvedObject: { kind, name: "web" },
    reason: "Changed",
    message,
    lastTimestamp: atMinute(minute),
  }) as Observed<Event>;

test("workload changes and console changes are attributed to a user", () => {
  const changes = appChanges(
    object("Deployment", managedField("kubectl-create", 0, "selector"), managedField("kubectl-set", 3, "template")),
    [
      changeEvent("Deployment", 3, "Ada L changed containers[web].image, replicas"),
      changeEvent("CronJob", 4, "x changed y"),
    ],
    [object("Service", managedField("bob (console)", 2, "ports"), managedField("kubectl-edit", 1, "type"))],
  );
  expect(
    changes.map(({ object, author, isUserKnown, fields }) => [object, author, isUserKnown, fields.join()]),
  ).toEqual([
    ["Deployment web", "Ada L", true, "containers[web].image,replicas"],
    ["Service web", "bob", true, "ports"],
    ["Service web", "command line", false, "type"],
    ["Deployment web", "command line", false, ""],
  ]);
});
