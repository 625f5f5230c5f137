import { expect, test } from "bun:test";
import {
  type Case,
  down,
  dropDeploymentRecords,
  type HistoryStep,
  hazardsAfter,
  restoreFromBackup,
  secret,
  service,
  serviceWithVolumes,
  workload,
} from "../cluster.test_support.ts";

const app = (image = "app:1") => ({ services: service("web", "", image) });
const db = (name: string) => ({ name, services: serviceWithVolumes("db", "data:/data") });
const keys = (name: string, value = name) => ({ name, manifests: [secret(`a: ${value}`)] });
const source = (name: string, value = name) => ({ ...keys(name, value), source: name });
const removeSource: HistoryStep = (cluster) => cluster.remove(/wherry-source-/);
const namespace = (name: string) => ({
  name,
  source: name,
  manifests: ["{apiVersion: v1, kind: Namespace, metadata: {name: shop}}", workload(name)],
});

/**
 * Each case has a title, a sequence of deploys, and the IDs of the hazards (risky changes) expected for the last
 * deploy. A "source" is a Git repository that Wherry
 * deploys from, and the "record" is the stored description of a deployment.
 */
const cases: Case[] = [
  [
    "a user over a source without a record",
    [{ ...app(), source: "git" }, dropDeploymentRecords, app()],
    ["owner:source:git"],
  ],
  ["a source over a source without a record", [source("a"), dropDeploymentRecords, source("b")], ["owner:source:a"]],
  ["a source over a restored source", [source("a"), restoreFromBackup, source("b")], ["owner:source:a"]],
  ["a similar name", [db("my_app"), db("my-app")], ["owner:project:my_app"]],
  ["a similar name, after down", [db("my_app"), down, db("my-app")], ["owner:project:my_app"]],
  ["a similar name, without a record", [db("my_app"), dropDeploymentRecords, db("my-app")], ["owner:project:my_app"]],
  ["the same name, without a record", [db("my_app"), dropDeploymentRecords, db("my_app")], []],
  ["a similar name, after everything is gone", [db("my_app"), down, (one) => one.remove(/claims/), db("my-app")], []],
  ["another project's service", [app(), { ...app(), name: "blog" }], ["owner:project:shop"]],
  [
    "a Deployment from manifests",
    [{ manifests: [workload("web")] }, dropDeploymentRecords, app()],
    ["owner:deployment:web"],
  ],
  ["a user over a source", [{ ...app(), source: "git" }, app()], ["owner:source:git"]],
  ["a user after the source is removed", [{ ...app(), source: "git" }, removeSource, app("app:2")], []],
  ["a source that is added again", [{ ...app(), source: "a" }, removeSource, { ...app("app:2"), source: "b" }], []],
  [
    "a source that is added again, without a record",
    [{ ...app(), source: "a" }, dropDeploymentRecords, { ...app("app:2"), source: "a" }],
    [],
  ],
  ["a source over a user's identical project", [app(), { ...app(), source: "git" }], []],
  ["a source over a user's other project", [app(), { ...app("app:2"), source: "git" }], ["owner:project:shop"]],
  ["two sources", [source("a"), source("b", "a")], ["owner:source:a"]],
  ["two sources with one Namespace", [namespace("a"), namespace("b")], []],
  ["a removed source's manifests", [source("a"), removeSource, source("b")], []],
  ["a user's manifests over a source's", [source("a"), keys("b")], ["owner:source:a"]],
  ["a confirmed takeover", [source("a"), keys("b"), keys("b", "c")], []],
  ["the former owner after a takeover", [source("a"), keys("b"), source("a")], ["owner:deployment:b"]],
];

test.each(cases)(
  "checks whether a deploy takes over another deployment's objects: %s",
  async (_, history, expected) => {
    expect(await hazardsAfter(history)).toEqual([...expected]);
  },
);
