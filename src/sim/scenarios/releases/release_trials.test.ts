/** Tests how `wherry deploy` waits for its release, and when it rolls the release back. */
import { expect } from "bun:test";
import { checkout, composeFile, type Shop, scenario, service } from "../shop.test_support.ts";

const crash = "CMD sim print password=correct-horse exit 1";

async function deploy(shop: Shop, level: string, instructions = "", otherServices: object = {}) {
  const web = service("web", { image: undefined, build: ".", ports: ["8080:80"], env_file: "web.env" });
  await shop.cluster.checkOut(checkout, {
    ...composeFile(web, otherServices),
    "web.env": "PASSWORD=correct-horse",
    Dockerfile: `FROM scratch\nENV LEVEL=${level}\n${instructions}`,
  });
  const { code, stdout, stderr } = await shop.run("deploy");
  return `${stdout}${stderr}exit code ${code}`;
}

scenario("a crash is rolled back past a failed build, and the old pod never stops", async (shop) => {
  expect(await deploy(shop, "1", "RUN echo compiled")).toEndWith("exit code 0");
  const ids = await shop.containerIds();
  await deploy(shop, "2", "RUN exit 1");
  const output = await deploy(shop, "3", crash, service("added"));
  for (const text of ["password=***\n", "Rolled back", "exit code 1"]) expect(output).toContain(text);
  expect(await shop.containerIds()).toEqual(ids);
  expect(await shop.outcomes()).toEqual(["4 deployed", "3 failed", "2 failed", "1 deployed"]);
  expect(await shop.must("releases shop 1")).toMatch(/Build log:.*#3 compiled/s);
  expect((await shop.run("rollback shop 2")).stderr).toContain("its build failed");
});

scenario("a server that exits with 0 has failed, and the old pod stays", async (shop, cluster) => {
  const web = service("web", { image: undefined, build: ".", restart: undefined, ports: ["8080:80"] });
  for (const [command, code] of [
    ["sim exit 0", 1],
    ["sim", 0],
    ["sim print again exit 0", 1],
  ] as const) {
    await cluster.checkOut(checkout, { ...composeFile(web), Dockerfile: `FROM scratch\nCMD ${command}` });
    expect((await shop.run("deploy --timeout 20s")).code).toBe(code);
  }
  expect(await shop.containerIds()).toHaveLength(1);
});

scenario("a new image on a volume is not rolled back, and a repeated deploy fails too", async (shop) => {
  await deploy(shop, "1", "VOLUME /data");
  expect(await deploy(shop, "2", `VOLUME /data\n${crash}`)).toContain("web has started with a new image on a volume");
  expect(await deploy(shop, "2", `VOLUME /data\n${crash}`)).toEndWith("exit code 1");
  expect(await shop.outcomes()).toEqual(["3 failed", "2 failed", "1 deployed"]);
});

scenario("a migration prevents the rollback, even if the client's clock is ahead", async (shop, cluster) => {
  cluster.clientClockOffsetMs = 3_600_000;
  const migration = (step: string) => service("migrate", { restart: "no", command: `sim print ${step} exit 0` });
  expect(await deploy(shop, "1", "", migration("one"))).toEndWith("exit code 0");
  expect(await deploy(shop, "2", crash, migration("two"))).toContain("the one-shot step migrate has run");
});

scenario("a waiting deploy does not undo a newer deploy or a stop", async (shop, cluster) => {
  await deploy(shop, "1");
  const replaced = deploy(shop, "2", crash);
  await cluster.sleep(15_000);
  expect(await deploy(shop, "3")).toEndWith("exit code 0");
  expect(await replaced).toContain("release 3 has replaced release 2");
  const stopped = deploy(shop, "4", crash);
  await cluster.sleep(15_000);
  await shop.must("compose stop");
  expect(await stopped).toContain("web was stopped");
  await cluster.sleep(70_000);
  expect(await shop.outcomes()).toEqual(["4 failed", "3 deployed", "2 failed", "1 deployed"]);
});
