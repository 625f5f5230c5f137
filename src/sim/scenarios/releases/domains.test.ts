/** Tests an app's domains and their settings across deploys, rollbacks and entry points. */
import { expect } from "bun:test";
import { plainHttpFindings } from "../../../health/diagnosis/findings/plain_http_findings.ts";
import { composeFile, projectDir, savedRequest, scenario, service } from "../shop.test_support.ts";

const files = composeFile(service("web", { expose: [80] }), service("api", { expose: [80] }));
// A hash, because bcryptjs reads the real clock, which the simulator forbids.
const login = `ann:$2b$10$${"a".repeat(53)}`;
const flags = `--host web=a.test --host api=b.test --redirect www.test=a.test --password b.test=${login}`;

scenario(
  "domains and their passwords outlive later deploys, and are removed only on request",
  async (shop, cluster) => {
    const ingresses = () => shop.mustRun("get ingress -n shop -o yaml");
    await cluster.writeProjectFiles(projectDir, files);
    expect(await shop.mustRun(`deploy ${flags}`)).toContain("the certificate of b.test is pending");
    expect(await cluster.respondingService({ host: "a.test" })).toBe("shop/web");
    const hosts = cluster.node.proxy.state?.http?.listeners.flatMap((listener) => listener.hosts) ?? [];
    expect(JSON.stringify(hosts.find(({ name }) => name === "www.test"))).toMatch(/no-store.*nginxRedirect/);
    const containers = await shop.containerIds();
    const before = await ingresses();
    expect(await shop.mustRun("deploy")).toContain("is up to date");
    await shop.mustRun("compose up -d");
    expect(await ingresses()).toBe(before);
    const saved = await savedRequest(cluster);
    expect(saved).toMatchObject({
      domains: { "b.test": "api" },
      passwords: { "b.test": login },
    });

    const readable = "get configmap,ingress,deployment,service,event -n shop -o yaml";
    expect(await shop.mustRun(readable)).not.toContain(login.slice(-53));

    expect(await shop.mustRun("deploy --no-password --redirect www.test-")).toContain(
      "b.test will be reachable without the password",
    );
    expect(await cluster.respondingService({ host: "b.test" })).toBe("shop/api");
    expect(await shop.mustRun("get ingress,secret -n shop")).not.toMatch(/www.test|-users/);
    await shop.mustRun("rollback shop");
    await shop.mustRun("deploy --host +c.test");
    expect(await ingresses()).toMatch(/auth-secret/);
    expect(await cluster.respondingService({ host: "c.test" })).toBe("shop/web");
    expect(await shop.containerIds()).toEqual(containers);
    await shop.mustRun("deploy --host a.test-");
    expect(await ingresses()).not.toMatch(/host: (a|www).test/);
    expect(await cluster.respondingService({ host: "c.test" })).toBe("shop/web");
  },
);

scenario(
  "one confirmation names every lost protection, unless a flag has asked for the loss",
  async (shop, cluster) => {
    await cluster.writeProjectFiles(projectDir, files);
    await shop.mustRun("deploy --host web=a.test --host web=c.test --host api=b.test --redirect www.test=a.test");
    await shop.mustRun(`deploy --password ${login} --allow-from c.test=203.0.113.0/24`);
    // With other domains, the rollback cannot keep the protections.
    await shop.mustRun("deploy --host +web=d.test");
    const { stderr } = await shop.run("rollback shop 1");
    expect(stderr).toMatch(/[ab].test, [ab].test would be reachable without the password/);
    expect(stderr).toContain("c.test would be reachable without the password and allow-list");
    expect(stderr).not.toContain("www.test");
    expect(stderr.match(/--allow \S+/g)).toEqual(["--allow restriction:ingress:api-routes+web-routes"]);
    await shop.mustRun("rollback shop 1 --allow restriction:ingress:api-routes+web-routes");
    await shop.mustRun("rollback shop 2");
    await shop.mustRun("rollback shop 1 --allow restriction:ingress:api-routes --allow restriction:ingress:web-routes");
    expect(await shop.mustRun("get ingress -n shop -o yaml")).not.toMatch(/auth-secret|allowlist/);
    await shop.mustRun("rollback shop 2");
    expect(await shop.mustRun("deploy --name shop --saved-files --no-password")).toContain("without the password");
    expect(await shop.mustRun("get ingress -n shop -o yaml")).toContain("203.0.113.0/24");
  },
);

scenario("a protected service gets no open domain unnoticed", async (shop, cluster) => {
  await cluster.writeProjectFiles(projectDir, files);
  await shop.mustRun(`deploy --host web=a.test --tls internal --password a.test=${login}`);
  for (const hosts of ["web=b.test", "+b.test", "a.test- --host web=b.test"])
    expect(await shop.run(`deploy --host ${hosts}`)).toMatchObject({
      code: 1,
      stderr: expect.stringContaining("--password b.test=USER:PASSWORD"),
    });
  expect(await shop.mustRun("deploy --host web=b.test --password a.test-")).toContain(
    "b.test will be reachable without the password",
  );
  await shop.mustRun("deploy --allow-from b.test=203.0.113.0/24");
  await shop.mustRun("deploy --host +api=api.test --redirect www.test=b.test");
  expect((await shop.run("deploy --host +c.test")).stderr).toContain("--allow-from c.test=ADDRESS");
  await shop.mustRun("deploy --host +c.test --allow restriction:ingress:web-routes");
  await shop.mustRun("deploy --host +d.test");
});

for (const protections of [`--password ${login}`, `--password c.test=${login} --allow-from 0.0.0.0/1,192.0.0.0/2`])
  scenario(`rollbacks keep ${protections.replace(login, "LOGIN")} without a question`, async (shop, cluster) => {
    const web = service("web", { expose: [80], command: "sim $BAD $CODE" });
    const ingresses = () => shop.mustRun("get ingress -n shop -o jsonpath={.items[*].metadata.annotations}");
    await cluster.writeProjectFiles(projectDir, composeFile(web));
    await shop.mustRun("deploy --host a.test --host c.test --tls internal");
    const failed = await shop.run(`deploy -e BAD=exit -e CODE=1 ${protections}`);
    expect(failed.stderr).toContain("Rolled back to the images and settings of release 1");
    const kept = await ingresses();
    expect(kept).toContain("auth-secret");
    expect(await shop.mustRun("deploy --drop-failed-flags")).toContain("is up to date");
    expect(await shop.mustRun("rollback shop 1")).toContain("keep their present passwords");
    expect(await ingresses()).toBe(kept);
  });

scenario("a failed release with a new domain keeps its password, and a command repairs it", async (shop, cluster) => {
  await cluster.writeProjectFiles(projectDir, composeFile(service("web", { expose: [80], command: "sim $BAD $CODE" })));
  await shop.mustRun("deploy --host a.test --tls internal");
  const { stderr } = await shop.run(`deploy -e BAD=exit -e CODE=1 --password ${login} --redirect www.test=a.test`);
  expect(stderr).toContain("a.test would be reachable without the password");
  expect((await shop.run("rollback shop")).stderr).not.toContain("Set BAD again");
  await shop.mustRun(/run "wherry (env .*)"/.exec(stderr)?.[1] ?? "");
  expect(await shop.mustRun("get ingress -n shop -o yaml")).toMatch(/auth-secret/);
});

scenario("a source has the same settings, and does not show a hash", async (shop, cluster) => {
  await shop.mustRun(`source add ${await cluster.push("app", files)} ${flags}`);
  expect(await shop.mustRun("source set app --host web=c.test --redirect www.test=c.test")).toContain(
    "replaces the domain a.test",
  );
  expect((await shop.gitSource("app")).spec).toMatchObject({ host: "web=c.test", passwords: { "b.test": "ann:" } });
  expect(await shop.mustRun("get ingress -n shop -o yaml")).toMatch(/auth-secret/);
  expect((await shop.run("source set app --redirect c.test=www.test")).stderr).toContain("could loop");
});

scenario(
  "a domain of an earlier release serves HTTP until the fix that doctor shows is applied",
  async (shop, cluster) => {
    const redirect = async () =>
      /^ +wherry.io\/https-redirect: "?([^"\n]*)/m.exec(await shop.mustRun("get ingress -n shop -o yaml"))?.[1];
    await cluster.writeProjectFiles(projectDir, files);
    await shop.mustRun("deploy --host web=a.test --tls internal");
    expect(await redirect()).toBe("true");
    await shop.mustRun("annotate ingress web-routes -n shop wherry.io/https-redirect-");
    await shop.mustRun("deploy --host +b.test");
    expect(await redirect()).toBe("b.test=true");
    const fixes = async () =>
      plainHttpFindings(JSON.parse((await shop.run("get ingress -n shop -o json")).stdout).items);
    const [{ command = "" } = {}] = await fixes();
    await shop.mustRun(command.replace(/^wherry /, ""));
    await shop.mustRun("deploy");
    expect(await redirect()).toBe("true");
    expect(await fixes()).toEqual([]);
  },
);

scenario("a taken domain changes nothing, and no domain gets past a password unnoticed", async (shop, cluster) => {
  const expectRefusal = async (command: string, message: string) => {
    const before = await shop.mustRun("get ingress -n shop -o jsonpath={..spec}");
    expect(await shop.run(command)).toMatchObject({ code: 1, stderr: expect.stringContaining(message) });
    expect(await shop.mustRun("get ingress -n shop -o jsonpath={..spec}")).toBe(before);
  };
  await cluster.writeProjectFiles(projectDir, files);
  await shop.mustRun("create ingress bank -n default --rule=bank.test/*=bank:80");
  await shop.mustRun("create ingress wild -n default --rule=*.wild.test/*=bank:80");
  await cluster.sleep(5000);
  await expectRefusal("deploy --host web=bank.test", 'bank.test belongs to namespace "default"');
  await expectRefusal("deploy --host web=a.wild.test", "which has *.wild.test");
  expect(await shop.mustRun("get namespaces -o name")).not.toContain("shop");
  await shop.mustRun("annotate ingress wild -n default wherry.io/share-hosts-with=shop --overwrite");
  await shop.mustRun("deploy --host web=a.wild.test --tls internal");
  await shop.mustRun("deploy --host web=a.test --tls internal");
  await expectRefusal("deploy --host web=bank.test", 'bank.test belongs to namespace "default"');
  await expectRefusal("deploy --redirect bank.test=a.test", 'bank.test belongs to namespace "default"');

  for (const host of ["b.test", "c.test"]) await shop.mustRun(`expose api -n shop --host ${host}`);
  for (const host of ["b.test", "c.test"]) expect(await cluster.respondingService({ host })).toBe("shop/api");
  await expectRefusal(`deploy --password ${login}`, "c.test was added outside the app's settings");
  await shop.mustRun("delete ingress api-c.test -n shop");
  await shop.mustRun(`deploy --password ${login} --allow restriction:bypass:api`);
  await shop.mustRun("deploy");
  await expectRefusal("expose api -n shop --host d.test", "would not get the password");

  await shop.mustRun("delete ingress api -n shop");
  await shop.mustRun("compose down");
  expect(await shop.mustRun("get ingress -n shop -o name")).not.toContain("web-routes");
  await shop.mustRun("compose up -d");
  expect(await shop.mustRun("get ingress -n shop -o yaml")).toMatch(/auth-secret/);
});

scenario("a restore in place brings back neither a removed domain nor a renamed service", async (shop, cluster) => {
  const deploy = async (writer: string, flags: string) => {
    const services = { ...service("web", { expose: [80] }), ...service(writer, { volumes: ["data:/data"] }) };
    const project = { "compose.yaml": JSON.stringify({ services, volumes: { data: {} } }) };
    await cluster.writeProjectFiles(projectDir, project);
    await shop.mustRun(`deploy ${flags}`);
  };
  await deploy("db", "--host web=a.test --tls internal");
  await shop.mustRun("expose web -n shop --host b.test");
  await shop.mustRun("backup now --to /mnt/backups --volumes");
  await shop.mustRun("delete ingress web -n shop");
  await deploy("store", "--no-host --remove-orphans");
  await shop.mustRun("delete deployment web -n shop");
  expect(await shop.mustRun("restore /mnt/backups -n shop --in-place")).toMatch(/stay removed.*a\.test/);
  expect(await shop.mustRun("get deployment,ingress -n shop -o jsonpath={.items[*].metadata.name}")).toBe("store web");
});

scenario("a first deploy says how to get the internal CA, and nothing about its trial", async (shop, cluster) => {
  await cluster.writeProjectFiles(
    projectDir,
    composeFile(service("web", { expose: [80], command: "sim print $LEVEL" })),
  );
  const { stdout, stderr } = await shop.run("deploy --host a.test --tls internal");
  expect(stdout).toBe("https://a.test\n");
  expect(stderr).toMatch(/Deployed release 1 of shop\n.*wherry certificate authority\n$/);
  expect(await shop.mustRun("deploy -e LEVEL=2")).not.toContain("certificate authority");
});
