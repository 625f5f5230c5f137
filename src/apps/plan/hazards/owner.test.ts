import { expect, test } from "bun:test";
import {
  composeDown,
  dropDeploymentRecords,
  type HazardTestCase,
  hazardsAfter,
  restoreFromBackup,
  type ScenarioStep,
  secret,
  service,
  serviceWithVolumes,
  workload,
} from "../../check/cluster.test_support.ts";

const app = (image = "app:1") => ({ services: service("web", "", image) });
const dbProject = (name: string) => ({ name, services: serviceWithVolumes("db", "data:/data") });
const secretFromUser = (name: string, value = name) => ({ name, manifests: [secret(`a: ${value}`)] });
const secretFromSource = (name: string, value = name) => ({ ...secretFromUser(name, value), source: name });
const removeSource: ScenarioStep = (cluster) => cluster.remove(/wherry-source-/);
const namespaceFromSource = (name: string) => ({
  name,
  source: name,
  manifests: ["{apiVersion: v1, kind: Namespace, metadata: {name: shop}}", workload(name)],
});

/**
 * Each case has a title, a sequence of deploys, and the IDs of the hazards (risky changes) expected for the last
 * deploy. In the titles, a "source" is a Git repository that Wherry deploys from. "Without a record" means that
 * Wherry's stored description of the earlier deployment has been deleted.
 */
const cases: HazardTestCase[] = [
  [
    "a user overwrites a source's project, without a record",
    [{ ...app(), source: "git" }, dropDeploymentRecords, app()],
    ["owner:source:git"],
  ],
  [
    "a source overwrites another source's Secret, without a record",
    [secretFromSource("a"), dropDeploymentRecords, secretFromSource("b")],
    ["owner:source:a"],
  ],
  [
    "a source overwrites another source's Secret, after a restore",
    [secretFromSource("a"), restoreFromBackup, secretFromSource("b")],
    ["owner:source:a"],
  ],
  ["a project name that differs only in _ and -", [dbProject("my_app"), dbProject("my-app")], ["owner:project:my_app"]],
  [
    "a similar project name, after compose down",
    [dbProject("my_app"), composeDown, dbProject("my-app")],
    ["owner:project:my_app"],
  ],
  [
    "a similar project name, without a record",
    [dbProject("my_app"), dropDeploymentRecords, dbProject("my-app")],
    ["owner:project:my_app"],
  ],
  ["the same project name, without a record", [dbProject("my_app"), dropDeploymentRecords, dbProject("my_app")], []],
  [
    "a similar project name, after the first project and its PVCs are deleted",
    [dbProject("my_app"), composeDown, (one) => one.remove(/claims/), dbProject("my-app")],
    [],
  ],
  ["a project overwrites another project's service", [app(), { ...app(), name: "blog" }], ["owner:project:shop"]],
  [
    "a Compose project overwrites a Deployment from plain manifests",
    [{ manifests: [workload("web")] }, dropDeploymentRecords, app()],
    ["owner:deployment:web"],
  ],
  ["a user overwrites a source's project", [{ ...app(), source: "git" }, app()], ["owner:source:git"]],
  ["a user deploys after the source is removed", [{ ...app(), source: "git" }, removeSource, app("app:2")], []],
  [
    "a removed source is added again under another name",
    [{ ...app(), source: "a" }, removeSource, { ...app("app:2"), source: "b" }],
    [],
  ],
  [
    "a source that is added again, without a record",
    [{ ...app(), source: "a" }, dropDeploymentRecords, { ...app("app:2"), source: "a" }],
    [],
  ],
  ["a source deploys a user's project unchanged", [app(), { ...app(), source: "git" }], []],
  [
    "a source deploys a different version of a user's project",
    [app(), { ...app("app:2"), source: "git" }],
    ["owner:project:shop"],
  ],
  ["two sources deploy the same Secret", [secretFromSource("a"), secretFromSource("b", "a")], ["owner:source:a"]],
  ["two sources deploy the same Namespace", [namespaceFromSource("a"), namespaceFromSource("b")], []],
  [
    "a source overwrites the Secret of a removed source",
    [secretFromSource("a"), removeSource, secretFromSource("b")],
    [],
  ],
  ["a user overwrites a source's Secret", [secretFromSource("a"), secretFromUser("b")], ["owner:source:a"]],
  [
    "the new owner redeploys after a takeover",
    [secretFromSource("a"), secretFromUser("b"), secretFromUser("b", "c")],
    [],
  ],
  [
    "the former owner redeploys after a takeover",
    [secretFromSource("a"), secretFromUser("b"), secretFromSource("a")],
    ["owner:deployment:b"],
  ],
];

test.each(cases)(
  "checks whether a deploy takes over another deployment's objects: %s",
  async (_, history, expected) => {
    expect(await hazardsAfter(history)).toEqual([...expected]);
  },
);
