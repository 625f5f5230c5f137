/** Tests the findings that the server computes for the console's overview. */
import { expect } from "bun:test";
import { overviewFindingsPath } from "../../../wherry_api/cluster/overview.ts";
import { Job } from "../access/people.test_support.ts";
import { composeFile, projectDir, scenario, service } from "../shop.test_support.ts";

scenario(
  "the overview gets a rolled-back release as `status` does, but a colleague does not",
  async (shop, cluster) => {
    await shop.deploy(composeFile(service("web")));
    await cluster.sleep(60_000);
    await cluster.writeProjectFiles(projectDir, composeFile(service("web", { command: "sim exit 1" })));
    await shop.run("deploy --name shop");
    const { releases } = JSON.parse(await shop.mustRun(`get --raw ${overviewFindingsPath}`));
    expect(releases).toMatchObject([{ id: "ReleaseRolledBack", about: "shop/shop" }]);
    expect((await shop.run("status -o json")).stdout).toContain(JSON.stringify(releases[0].finding));
    const colleague = await Job.invite(shop, "ada --app shop --role view");
    expect((await colleague.send({ method: "GET", path: overviewFindingsPath })).status).toBe(403);
  },
);
