import { expect, test } from "bun:test";
import type { Event } from "../../../../kinds/core/event_versions.ts";
import type { Observed } from "../../../../kinds/kind.ts";
import { appChanges } from "./changes.ts";

const at = (minute: number) => `2026-05-05T10:0${minute}:00Z`;
const written = (manager: string, minute: number, field: string) => ({
  manager,
  time: at(minute),
  fieldsV1: { "f:spec": { [`f:${field}`]: {} } },
});
const object = (kind: string, ...managedFields: ReturnType<typeof written>[]) => ({
  kind,
  metadata: { name: "web", creationTimestamp: at(0), managedFields },
});
const changed = (kind: string, minute: number, message: string) =>
  ({
    metadata: {},
    involvedObject: { kind, name: "web" },
    reason: "Changed",
    message,
    lastTimestamp: at(minute),
  }) as Observed<Event>;

test("a workload's changes name the user, and those of other objects name the user if the console made them", () => {
  const changes = appChanges(
    object("Deployment", written("kubectl-create", 0, "selector"), written("kubectl-set", 3, "template")),
    [changed("Deployment", 3, "Ada L changed containers[web].image, replicas"), changed("CronJob", 4, "x changed y")],
    [object("Service", written("bob (console)", 2, "ports"), written("kubectl-edit", 1, "type"))],
  );
  expect(changes.map(({ object, by, isUser, fields }) => [object, by, isUser, fields.join()])).toEqual([
    ["Deployment web", "Ada L", true, "containers[web].image,replicas"],
    ["Service web", "bob", true, "ports"],
    ["Service web", "command line", false, "type"],
    ["Deployment web", "command line", false, ""],
  ]);
});
