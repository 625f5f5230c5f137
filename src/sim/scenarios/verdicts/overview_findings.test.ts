/** Tests the findings that the server computes for the console's overview and for an app's page. */
import { expect } from "bun:test";
import { appFindingsPath, overviewFindingsPath } from "../../../wherry_api/cluster/overview.ts";
import { Job } from "../access/people.test_support.ts";
import { composeFile, projectDir, scenario, service } from "../shop.test_support.ts";

scenario(
  "the overview gets a rolled-back release as `status` does, and a viewer gets it only for their own app",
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

    const pathOf = (namespace: string) => `${appFindingsPath}?type=compose&name=shop&namespace=${namespace}`;
    const { problems } = JSON.parse((await colleague.run("status shop -o json")).stdout);
    expect(problems).toEqual(releases);
    expect(JSON.parse((await colleague.run(`get --raw ${pathOf("shop")}`)).stdout)).toEqual(problems);
    expect((await colleague.send({ method: "GET", path: pathOf("default") })).status).toBe(403);
    expect((await colleague.send({ method: "GET", path: pathOf("") })).status).toBe(400);
  },
);
