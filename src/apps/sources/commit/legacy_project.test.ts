import { expect, test } from "bun:test";
import { Cluster, service } from "../../check/cluster.test_support.ts";
import { projectSwitchHazards } from "./commit_check.ts";
import { replacedLegacyProject } from "./legacy_project.ts";

test.each([
  ["my-shop", "my_shop", []],
  ["my-shop", "store", ["data:deployment:store"]],
  [undefined, "store", []],
])(
  "renaming a project from an older Wherry version is a hazard only if its normalized name changes (from %s to %s: %j)",
  async (deployedProject, name, expectedHazardIds) => {
    const bundle = await new Cluster().bundle({ name, services: service("db") });
    expect(projectSwitchHazards(replacedLegacyProject(deployedProject, bundle), bundle).map(({ id }) => id)).toEqual([
      ...expectedHazardIds,
    ]);
  },
);
