import { expect, test } from "bun:test";
import { changedPartsOf, summarizeChanges, withSubjectsFirst } from "./change_summary.ts";

const ofContainer = (path: string) => `spec.template.spec.containers[web].${path}`;
const change = (object: string, ...fields: string[]) => ({ object, action: "change", fields });
const web = (...paths: string[]) => change("Deployment/web", ...paths.map(ofContainer));

test.each([
  [web("image", "env[A]", "env[SAME].valueFrom.secretKeyRef.name"), "A, the image of web", "web: image, variables"],
  [web("env[SAME].valueFrom.secretKeyRef.name"), "the variables of web", "web: variables"],
  [web("resources.limits.memory", "resources.requests.memory"), "the memory limit of web", "web: memory limit"],
  [web("resources.limits.cpu"), "the CPU limit of web", "web: CPU limit"],
  [web("volumeMounts[data].mountPath"), "the volumes of web", "web: volumes"],
  [web("workingDir"), "the settings of web", "web: settings"],
  [change("Deployment/web", "spec.replicas"), "the scale of web", "web: replicas"],
  [change("CronJob/web-tidy", "spec.schedule"), "the schedule web-tidy", "schedule web-tidy: schedule"],
  [{ ...change("PersistentVolumeClaim/data"), action: "create" }, "the volume data (added)", "volume data: added"],
  [change("Ingress/web", "spec.rules[0].host"), "domains", "domains"],
  [change("Secret/other", "data.a"), "settings", "settings"],
])("the change %j has a description", (one, parts, summary) => {
  expect(changedPartsOf([one]).join(", ")).toBe(parts);
  expect(summarizeChanges([one])).toEqual([summary]);
});

test("many variables do not push another subject out of a shortened list of fields", () => {
  const { fields } = web("env[A]", "env[B]", "env[C]", "resources.limits.cpu");
  expect(withSubjectsFirst(fields).slice(0, 2)).toEqual(web("env[A]", "resources.limits.cpu").fields);
});
