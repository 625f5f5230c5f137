// biome-ignore-all lint/suspicious/noTemplateCurlyInString: they are Compose variables
/** Tests `wherry deploy`, and the builds of `wherry compose`, from a laptop without Docker. */
import { expect } from "bun:test";
import { composeFile, configMap, projectDir, type Shop, scenario, service } from "./shop.test_support.ts";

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
const hostFlag = "--host shop.example.com";

async function runExpectingFailure(shop: Shop, line: string): Promise<string> {
  const { code, stderr } = await shop.run(line);
  expect(code, stderr).not.toBe(0);
  return stderr;
}

scenario(
  "a repeated deploy keeps the earlier domain and variables, and a rollback restores the variables",
  async (shop, cluster) => {
    await cluster.writeProjectFiles(projectDir, dockerfile());
    await shop.mustRun(`deploy ${hostFlag} --dry-run`);
    expect(cluster.node.builder.builds).toEqual([]);
    await shop.mustRun(`deploy ${hostFlag} -e LEVEL=one`);
    const containers = await shop.containerIds();
    expect(await shop.run("deploy")).toMatchObject({ code: 0, stdout: "https://shop.example.com\n" });
    expect(await shop.containerIds()).toEqual(containers);
    expect(await shop.releaseOutcomes()).toEqual(["1 deployed"]);
    await shop.mustRun("deploy -e LEVEL=two");
    expect(await shop.levelEnvByService()).toEqual({ web: "two" });
    await shop.mustRun("rollback shop");
    await shop.mustRun("deploy");
    expect(await shop.levelEnvByService()).toEqual({ web: "one" });
    await shop.mustRun("deploy --no-host -e LEVEL-");
    expect(await shop.levelEnvByService()).toEqual({});
    expect(await shop.mustRun("get ingress -n shop -o name")).not.toContain("web");
  },
);

scenario("deploy leaves the old version running after a failed build or a crash", async (shop, cluster) => {
  await cluster.writeProjectFiles(projectDir, project(1));
  await shop.mustRun(`deploy ${hostFlag}`);
  await cluster.writeProjectFiles(projectDir, { ...project(2), ...dockerfile("RUN exit 1") });
  expect(await runExpectingFailure(shop, "deploy")).toContain("cannot build web");
  await cluster.writeProjectFiles(projectDir, { ...project(3), ...dockerfile("CMD sim print oops exit 1") });
  expect(await runExpectingFailure(shop, "deploy")).toMatch(
    /Last log lines:\n +oops\n.*are above.\nRolled back .* release 1/s,
  );
  expect(await shop.releaseOutcomes()).toEqual(["4 deployed", "3 failed", "2 failed", "1 deployed"]);
  const containers = await shop.containerIds();
  await shop.mustRun("compose up -d");
  expect(await shop.levelEnvByService()).toEqual({ web: "1" });
  expect(await shop.containerIds()).toEqual(containers);
  await cluster.writeProjectFiles(projectDir, dockerfile());
  expect(await runExpectingFailure(shop, "deploy")).toContain("no Compose file");
});

scenario("the Compose commands use the saved settings, even after `compose down`", async (shop, cluster) => {
  const files = project(0, { environment: { LEVEL: "${LEVEL:?}" }, volumes: ["/data"] });
  await cluster.writeProjectFiles(projectDir, {
    ...files,
    "production.env": "\ufeffLEVEL=saved\r\n",
    ".env": "LEVEL=laptop",
  });
  await shop.mustRun(`deploy ${hostFlag} --env-file production.env`);
  await cluster.writeProjectFiles(projectDir, files);
  for (const line of ["deploy", "compose ps", "apply -f compose.yaml", "compose down", "compose up -d"])
    await shop.mustRun(line);
  expect(await shop.levelEnvByService()).toEqual({ web: "saved" });
  expect(await shop.mustRun("get ingress -n shop")).toContain("shop.example.com");
});

scenario("deploy always requires --name for a second directory with the same base name", async (shop, cluster) => {
  const { Dockerfile } = dockerfile();
  await cluster.writeProjectFiles(projectDir, { "a/app/Dockerfile": Dockerfile, "b/app/Dockerfile": Dockerfile });
  await shop.mustRun("deploy a/app");
  expect(await runExpectingFailure(shop, "deploy b/app")).toMatch(/an app named app was deployed from \S+a\/app/);
  await shop.mustRun("deploy b/app --name blog");
  expect(await runExpectingFailure(shop, "deploy b/app")).toContain("add --name blog");
  expect(cluster.node.builder.builds).toHaveLength(2);
});

scenario(
  "deploy rejects an app that a Git source manages; once the source is removed, deploy keeps the domain but the user must set the variables again",
  async (shop, cluster) => {
    await cluster.writeProjectFiles(projectDir, dockerfile());
    await shop.mustRun(`source add ${await cluster.push("shop", dockerfile())} ${hostFlag} -e LEVEL=git`);
    expect(await runExpectingFailure(shop, "deploy")).toContain("the source shop deploys");
    await shop.mustRun("source remove shop");
    expect(await runExpectingFailure(shop, "deploy --name shop")).toContain("LEVEL");
    await shop.mustRun("deploy --name shop -e LEVEL=cli");
    expect(await shop.mustRun("get ingress -n shop")).toContain("shop.example.com");
    expect(await shop.levelEnvByService()).toEqual({ web: "cli" });
  },
);

scenario("a Git source can take over an app created by `wherry deploy`", async (shop, cluster) => {
  await cluster.writeProjectFiles(projectDir, dockerfile("ENV LEVEL=1"));
  await shop.mustRun(`deploy ${hostFlag}`);
  const url = await cluster.push("shop", dockerfile("ENV LEVEL=1"));
  await shop.mustRun(`source add ${url} ${hostFlag} --allow owner:project:shop`);
  await cluster.push("shop", dockerfile("ENV LEVEL=2"));
  await shop.mustRun("source sync shop");
  expect(await shop.levelEnvByService()).toEqual({ web: "2" });
  await shop.mustRun("rollback shop");
  expect(await shop.levelEnvByService()).toEqual({ web: "1" });
});

scenario("deploying plain manifests requires --name, records releases and can prune objects", async (shop, cluster) => {
  await cluster.writeProjectFiles(projectDir, { "a.json": configMap("first"), "more/b.yaml": configMap("second") });
  expect(await runExpectingFailure(shop, "deploy")).toContain("add --name");
  expect(await runExpectingFailure(shop, `deploy --name shop ${hostFlag}`)).toContain("is a manifest");
  await shop.mustRun("deploy --name shop -n shop");
  await cluster.writeProjectFiles(projectDir, { "a.json": configMap("first") });
  expect(await shop.mustRun("deploy --name shop -n shop --remove-orphans")).toContain("configmap/second deleted");
  expect(await shop.releaseOutcomes()).toEqual(["2 deployed", "1 deployed"]);
});

scenario("compose up builds only on request or if the image is missing", async (shop, cluster) => {
  const levelAfter = async (...lines: string[]) => {
    for (const line of lines) await shop.mustRun(line);
    await cluster.sleep(10_000);
    return (await shop.levelEnvByService()).web;
  };
  await cluster.writeProjectFiles(projectDir, project(1));
  expect(await levelAfter("compose up -d")).toBe("1");
  const containers = await shop.containerIds();
  await shop.mustRun("compose up -d --build");
  await cluster.writeProjectFiles(projectDir, project(2));
  expect(await levelAfter("compose up -d", "compose build", "compose up -d db")).toBe("1");
  expect(await shop.containerIds()).toEqual(containers);
  expect(await levelAfter("compose up -d")).toBe("2");
  expect(await levelAfter("rollback shop", "compose up -d")).toBe("1");
  expect(await levelAfter("compose build --no-cache --build-arg LEVEL=3 web", "compose up -d")).toBe("3");
  expect(await levelAfter("compose down", "compose up -d")).toBe("3");
  expect(cluster.node.builder.builds.map(({ spec }) => spec.noCache === true)).toEqual([false, false, false, true]);
});

scenario(
  "a Dockerfile app keeps its port while it exposes it, and names a volume over its code",
  async (shop, cluster) => {
    const deploy = async (ports: string, flags = "") => {
      const Dockerfile = `FROM base\nENV PROJECT=shop SERVICE=web\nCOPY page /www/\nVOLUME /www\nEXPOSE ${ports}`;
      await cluster.writeProjectFiles(projectDir, { Dockerfile, page: ports });
      const { code, stderr } = await shop.run(`deploy${flags}`);
      const routedPorts = new Set(cluster.backendsOf({ host: "shop.example.com" }).map(({ port }) => port));
      return [code, ...routedPorts, stderr.includes("/www is a volume")];
    };
    expect(await deploy("22 9000", ` ${hostFlag}`)).toEqual([0, 9000, false]);
    expect(await deploy("80 9000")).toEqual([0, 9000, true]);
    expect(await deploy("80 9000")).toEqual([0, 9000, false]);
    expect(await deploy("4000")).toEqual([0, 4000, true]);
  },
);

scenario(
  "a first deploy asks about a development file, and keeps its flags if a port is missing",
  async (shop, cluster) => {
    const files = { Dockerfile: "FROM base", ...composeFile(service("db", { ports: ["5432:5432"] })) };
    await cluster.writeProjectFiles(projectDir, files);
    for (const line of ["deploy --host a.test", `source add ${await cluster.push("shop", files)}`])
      expect(await shop.run(line)).toMatchObject({ code: 1, stderr: expect.stringContaining("only for development") });
    expect((await shop.run("deploy -f Dockerfile --host a.test --tls internal")).stderr).toContain("needs a port");
    expect(await shop.mustRun("deploy --port 80")).toContain("https://a.test");
  },
);
