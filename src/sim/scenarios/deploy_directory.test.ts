// biome-ignore-all lint/suspicious/noTemplateCurlyInString: they are Compose variables
/** Tests `wherry deploy`, and the builds of `wherry compose`, from a laptop without Docker. */
import { expect } from "bun:test";
import { checkout, composeFile, configMap, type Shop, scenario, service } from "./shop.test_support.ts";

const dockerfile = (...lines: string[]) => ({
  Dockerfile: ["FROM base", "ENV PROJECT=shop SERVICE=web", "EXPOSE 80", ...lines].join("\n"),
});
/**
 * Returns a project whose web image sets the environment variable LEVEL. Tests read LEVEL to see which version is
 * running.
 */
const project = (level: number, web: object = {}) => ({
  ...composeFile({ web: { build: ".", restart: "always", ...web } }, service("db")),
  ...dockerfile(`ARG LEVEL=${level}`, "ENV LEVEL=$LEVEL"),
});
const domain = "--host shop.example.com";

async function failure(shop: Shop, line: string): Promise<string> {
  const { code, stderr } = await shop.run(line);
  expect(code, stderr).not.toBe(0);
  return stderr;
}

scenario("deploy keeps the domain and the variables, and a rollback restores them", async (shop, cluster) => {
  await cluster.checkOut(checkout, dockerfile());
  await shop.must(`deploy ${domain} --dry-run`);
  expect(cluster.node.builder.builds).toEqual([]);
  await shop.must(`deploy ${domain} -e LEVEL=one`);
  const containers = await shop.containerIds();
  expect(await shop.run("deploy")).toMatchObject({ code: 0, stdout: "https://shop.example.com\n" });
  expect(await shop.containerIds()).toEqual(containers);
  expect(await shop.outcomes()).toEqual(["1 deployed"]);
  await shop.must("deploy -e LEVEL=two");
  expect(await shop.levels()).toEqual({ web: "two" });
  await shop.must("rollback shop");
  await shop.must("deploy");
  expect(await shop.levels()).toEqual({ web: "one" });
  await shop.must("deploy --no-host -e LEVEL-");
  expect(await shop.levels()).toEqual({});
  expect(await shop.must("get ingress -n shop -o name")).not.toContain("web");
});

scenario("deploy leaves the old version running after a failed build or a crash", async (shop, cluster) => {
  await cluster.checkOut(checkout, project(1));
  await shop.must(`deploy ${domain}`);
  await cluster.checkOut(checkout, { ...project(2), ...dockerfile("RUN exit 1") });
  expect(await failure(shop, "deploy")).toContain("cannot build web");
  await cluster.checkOut(checkout, { ...project(3), ...dockerfile("CMD sim print oops exit 1") });
  expect(await failure(shop, "deploy")).toMatch(/Last log lines:\n.*oops\nRolled back .* release 1/);
  expect(await shop.outcomes()).toEqual(["4 deployed", "3 failed", "2 failed", "1 deployed"]);
  const containers = await shop.containerIds();
  await shop.must("compose up -d");
  expect(await shop.levels()).toEqual({ web: "1" });
  expect(await shop.containerIds()).toEqual(containers);
  await cluster.checkOut(checkout, dockerfile());
  expect(await failure(shop, "deploy")).toContain("no Compose file");
});

scenario("the Compose commands use the saved settings, also after down", async (shop, cluster) => {
  const files = project(0, { environment: { LEVEL: "${LEVEL:?}" }, volumes: ["/data"] });
  await cluster.checkOut(checkout, { ...files, "production.env": "\ufeffLEVEL=saved\r\n", ".env": "LEVEL=laptop" });
  await shop.must(`deploy ${domain} --env-file production.env`);
  await cluster.checkOut(checkout, files);
  for (const line of ["deploy", "compose ps", "apply -f compose.yaml", "compose down", "compose up -d"])
    await shop.must(line);
  expect(await shop.levels()).toEqual({ web: "saved" });
  expect(await shop.must("get ingress -n shop")).toContain("shop.example.com");
});

scenario("deploy does not confuse directories of the same name, or forget --name", async (shop, cluster) => {
  const { Dockerfile } = dockerfile();
  await cluster.checkOut(checkout, { "a/app/Dockerfile": Dockerfile, "b/app/Dockerfile": Dockerfile });
  await shop.must("deploy a/app");
  expect(await failure(shop, "deploy b/app")).toMatch(/an app named app was deployed from \S+a\/app/);
  await shop.must("deploy b/app --name blog");
  expect(await failure(shop, "deploy b/app")).toContain("add --name blog");
  expect(cluster.node.builder.builds).toHaveLength(2);
});

scenario("deploy does not take a Git source's app, or drop its domain and variables", async (shop, cluster) => {
  await cluster.checkOut(checkout, dockerfile());
  await shop.must(`source add ${await cluster.push("shop", dockerfile())} ${domain} -e LEVEL=git`);
  expect(await failure(shop, "deploy")).toContain("the source shop deploys");
  await shop.must("source remove shop");
  expect(await failure(shop, "deploy --name shop")).toContain("LEVEL");
  await shop.must("deploy --name shop -e LEVEL=cli");
  expect(await shop.must("get ingress -n shop")).toContain("shop.example.com");
  expect(await shop.levels()).toEqual({ web: "cli" });
});

scenario("a Git source continues an app that deploy has created", async (shop, cluster) => {
  await cluster.checkOut(checkout, dockerfile("ENV LEVEL=1"));
  await shop.must(`deploy ${domain}`);
  const url = await cluster.push("shop", dockerfile("ENV LEVEL=1"));
  await shop.must(`source add ${url} ${domain} --allow owner:project:shop`);
  await cluster.push("shop", dockerfile("ENV LEVEL=2"));
  await shop.must("source sync shop");
  expect(await shop.levels()).toEqual({ web: "2" });
  await shop.must("rollback shop");
  expect(await shop.levels()).toEqual({ web: "1" });
});

scenario("deploy records and prunes named manifests", async (shop, cluster) => {
  await cluster.checkOut(checkout, { "a.json": configMap("first"), "more/b.yaml": configMap("second") });
  expect(await failure(shop, "deploy")).toContain("add --name");
  expect(await failure(shop, `deploy --name shop ${domain}`)).toContain("is a manifest");
  await shop.must("deploy --name shop -n shop");
  await cluster.checkOut(checkout, { "a.json": configMap("first") });
  expect(await shop.must("deploy --name shop -n shop --remove-orphans")).toContain("configmap/second deleted");
  expect(await shop.outcomes()).toEqual(["2 deployed", "1 deployed"]);
});

scenario("compose up builds only on request or if the image is missing", async (shop, cluster) => {
  const levelAfter = async (...lines: string[]) => {
    for (const line of lines) await shop.must(line);
    await cluster.sleep(10_000);
    return (await shop.levels()).web;
  };
  await cluster.checkOut(checkout, project(1));
  expect(await levelAfter("compose up -d")).toBe("1");
  const containers = await shop.containerIds();
  await shop.must("compose up -d --build");
  await cluster.checkOut(checkout, project(2));
  expect(await levelAfter("compose up -d", "compose build", "compose up -d db")).toBe("1");
  expect(await shop.containerIds()).toEqual(containers);
  expect(await levelAfter("compose up -d")).toBe("2");
  expect(await levelAfter("rollback shop", "compose up -d")).toBe("1");
  expect(await levelAfter("compose build --no-cache --build-arg LEVEL=3 web", "compose up -d")).toBe("3");
  expect(await levelAfter("compose down", "compose up -d")).toBe("3");
  expect(cluster.node.builder.builds.map(({ spec }) => spec.noCache === true)).toEqual([false, false, false, true]);
});
