import { expect } from "bun:test";
import { checkout, type Shop, scenario } from "./shop.test_support.ts";

async function build(shop: Shop, step: string, page = "one") {
  const Dockerfile = `FROM scratch\n${step}\nCOPY page /\nENV PROJECT=shop SERVICE=web LEVEL=built`;
  await shop.cluster.checkOut(checkout, { Dockerfile, page });
  return shop.run("build .");
}

scenario("an image's name follows its content, and pods run it", async (shop) => {
  const { stdout: name, stderr } = await build(shop, "RUN echo compiled");
  expect(stderr).toContain("#2 compiled");
  expect((await build(shop, "RUN echo compiled")).stdout).toBe(name);
  expect((await build(shop, "RUN echo compiled", "two")).stdout).not.toBe(name);
  await shop.must(`create deployment web --image ${name.trim()}`);
  await shop.cluster.sleep(60_000);
  expect(await shop.levels()).toEqual({ web: "built" });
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
  expect(cluster.node.engine.images()).toEqual([]);
});
