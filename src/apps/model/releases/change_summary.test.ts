import { expect, test } from "bun:test";
import { changedPartsOf, changedSettingsOf, descriptionOf, withSubjectsFirst } from "./change_summary.ts";
import type { Release } from "./release.ts";

const releaseWith = (fields: Partial<Release>): Release => ({
  number: 1,
  at: "",
  user: "ada",
  via: "cli",
  outcome: "deployed",
  images: [],
  changes: [],
  ...fields,
});
const option = (name: string) => `metadata.annotations["nginx.ingress.kubernetes.io/${name}"]`;
const ofContainer = (path: string) => `spec.template.spec.containers[web].${path}`;
const change = (object: string, ...fields: string[]) => ({ object, action: "change", fields });
const web = (...paths: string[]) => change("Deployment/web", ...paths.map(ofContainer));

test.each([
  [web("image", "env[A]", "env[SAME].valueFrom.secretKeyRef.name"), "A, the image of web"],
  [web("env[SAME].valueFrom.secretKeyRef.name"), "the variables of web"],
  [web("resources.limits.memory", "resources.requests.memory"), "the memory limit of web"],
  [web("resources.limits.cpu"), "the CPU limit of web"],
  [web("volumeMounts[data].mountPath"), "the volumes of web"],
  [web("workingDir"), "the settings of web"],
  [change("Deployment/web", "spec.replicas"), "the scale of web"],
  [change("CronJob/web-tidy", "spec.schedule"), "the schedule web-tidy"],
  [{ ...change("PersistentVolumeClaim/data"), action: "create" }, "the volume data (added)"],
  [change("Ingress/web", "spec.rules[0].host"), "domains"],
  [change("Ingress/web", option("auth-type"), option("auth-secret")), "the password"],
  [change("Ingress/web", option("allowlist-source-range")), "the allow-list"],
  [change("Secret/web-users", "data.auth"), "the password"],
  [change("Secret/other", "data.a"), "settings"],
])("the change %j has a description", (one, parts) => {
  expect(changedPartsOf([one]).join(", ")).toBe(parts);
  expect(descriptionOf(releaseWith({ changes: [one] }), true)).toBe(`changed ${parts}`);
});

test("many variables do not push another subject out of a shortened list of fields", () => {
  const { fields } = web("env[A]", "env[B]", "env[C]", "resources.limits.cpu");
  expect(withSubjectsFirst(fields).slice(0, 2)).toEqual(web("env[A]", "resources.limits.cpu").fields);
});

test.each([
  ["a", ["LEVEL", "the image of web"], ["LEVEL"]],
  ["a", ["the image of web"], []],
  ["b", ["LEVEL"], []],
])("a failure of the commit %s with changes of %j is blamed on %j", (id, changedParts, expected) => {
  const commit = { id: "a", subject: "", author: "" };
  const failed = releaseWith({ commit: { ...commit, id }, changedParts });
  expect(changedSettingsOf(failed, releaseWith({ commit }))).toEqual(expected);
});
