import { expect, test } from "bun:test";
import { Cluster, service } from "../deploy/plan/cluster.test_support.ts";
import { switchHazards } from "./commit_check.ts";
import { earlierDeployment } from "./earlier_release.ts";

test.each([
  ["my-shop", "my_shop", []],
  ["my-shop", "store", ["data:deployment:store"]],
  [undefined, "store", []],
])(
  "if an older Wherry release deployed the project %s, deploying it as %s needs the confirmations %j",
  async (deployedProject, name, ids) => {
    const bundle = await new Cluster().bundle({ name, services: service("db") });
    expect(switchHazards(earlierDeployment(deployedProject, bundle), bundle).map(({ id }) => id)).toEqual([...ids]);
  },
);
