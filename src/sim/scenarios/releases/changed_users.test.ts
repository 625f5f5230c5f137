/** Tests what a deploy says if a service with a volume starts to run as another user. */
import { expect } from "bun:test";
import { composeFile, projectDir, scenario, service } from "../shop.test_support.ts";

scenario("a deploy names the owner of a volume's files once, if the service's user changes", async (shop, cluster) => {
  const deployAs = async (user: string) => {
    const services = composeFile(service("db", { user, volumes: ["data:/data"] }), service("web", { user }));
    await cluster.writeProjectFiles(projectDir, { "compose.yaml": `${services["compose.yaml"]}\nvolumes: {data: {}}` });
    return (await shop.mustRun("deploy")).match(/\w+ now runs as .*/g) ?? [];
  };
  expect(await deployAs("0:0")).toEqual([]);
  expect(await deployAs("1000:1000")).toEqual([
    expect.stringMatching(/^db now runs as user 1000 instead of root, .* chown db -R 1000:1000 \/data$/),
  ]);
  expect(await deployAs("1000:33")).toEqual([]);
  expect(await deployAs("0:0")).toEqual([]);
});
