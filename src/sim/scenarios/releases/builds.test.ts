import { expect } from "bun:test";
import { backupDirectory } from "../../devices/host_disk.ts";
import { composeFile, projectDir, type Shop, scenario, service } from "../shop.test_support.ts";

async function build(shop: Shop, step: string, page = "one") {
  const Dockerfile = `FROM scratch\n${step}\nCOPY page /\nENV PROJECT=shop SERVICE=web LEVEL=built`;
  await shop.cluster.writeProjectFiles(projectDir, { Dockerfile, page });
  return shop.run("build .");
}

scenario("a built image is named after its content, and pods can run the image", async (shop) => {
  const { stdout: name, stderr } = await build(shop, "RUN echo compiled");
  expect(stderr).toContain("#2 compiled");
  expect((await build(shop, "RUN echo compiled")).stdout).toBe(name);
  expect((await build(shop, "RUN echo compiled", "two")).stdout).not.toBe(name);
  await shop.mustRun(`create deployment web --image ${name.trim()}`);
  await shop.cluster.sleep(60_000);
  expect(await shop.levelEnvByService()).toEqual({ web: "built" });
});

scenario("a build that fails, or whose client is killed, leaves no builder and no image", async (shop, cluster) => {
  for (const [step, message] of [
    ["RUN exit 3", "Dockerfile line 2: process"],
    ["RUM", "unknown instruction: RUM"],
    ["FROM missing:1", "cannot get the base image"],
    ["RUN allocate", "ran out of memory"],
    ["RUN crash", "daemon has exited"],
    ["RUN hang", "RUN hang"],
  ] as const) {
    const { code, stderr } = await build(shop, step);
    expect(stderr).toContain(message);
    expect(code).not.toBe(0);
    await cluster.sleep(20_000);
    expect(cluster.node.builder.hasBuilder, step).toBe(false);
  }
  expect(cluster.node.docker.images()).toEqual([]);
});

scenario("a restore brings back the built images of earlier releases", async (shop, cluster) => {
  const { docker, backups } = cluster.node;
  const images: string[] = [];
  for (const page of ["one", "two"]) {
    images.push((await build(shop, "", page)).stdout.trim());
    await shop.deploy(composeFile(service("web", { image: images.at(-1) })));
  }
  await shop.mustRun(`backup now --to ${backupDirectory} --volumes`);
  await shop.mustRun("delete namespace shop");
  await cluster.sleep(5000);
  expect(images.map((image) => docker.removeImage(image))).toEqual([true, true]);
  const archive = (await backups.disk.list(backupDirectory)).find((name) => /\.tar\b/.test(name));
  await shop.mustRun(`restore ${backupDirectory}/${archive} -n shop`);
  await shop.mustRun("create rolebinding edit -n shop --clusterrole edit --user editor");
  await shop.mustRun("rollback shop --as editor");
  expect((await cluster.containers("shop")).map(({ image }) => image)).toEqual(images.slice(0, 1));
});

scenario("images deployed from Git are not garbage-collected, even after many newer builds", async (shop, cluster) => {
  const dockerfile = (level: number) => `FROM scratch\nENV PROJECT=shop SERVICE=web LEVEL=${level}\nEXPOSE 80`;
  const added = await shop.mustRun(`source add ${await cluster.push("shop", { Dockerfile: dockerfile(1) })}`);
  expect(added.match(/has no domain/g)).toHaveLength(1);
  await cluster.push("shop", { Dockerfile: dockerfile(2) });
  await shop.mustRun("source sync shop");
  for (let level = 3; level <= 10; level++) {
    await cluster.writeProjectFiles(projectDir, { Dockerfile: dockerfile(level) });
    await shop.mustRun("build . --name shop-web -n shop");
  }
  await cluster.sleep(60_000);
  // The two deployed images are kept, plus the six newest builds.
  expect(cluster.node.docker.images()).toHaveLength(2 + 6);
  await cluster.push("shop", { Dockerfile: dockerfile(1) });
  await shop.mustRun("source sync shop");
  await cluster.sleep(60_000);
  expect([await shop.levelEnvByService(), cluster.node.builder.builds.length]).toEqual([{ web: "1" }, 10]);
});
