/** Tests deploys that conflict with existing workloads over data, objects, hostnames or ports. */
import { expect } from "bun:test";
import { deployPath } from "../../apps/deploy/protocol/protocol.ts";
import { composeFile, configMap, image, projectDir, scenario, service } from "./shop.test_support.ts";

scenario(
  "compose up does not start a service while a `compose run` container uses its volume",
  async (shop, cluster) => {
    const writeComposeFile = (command: string, restart: string) => {
      const file = composeFile(service("db", { volumes: ["data:/data"], command, restart }))["compose.yaml"];
      return cluster.writeProjectFiles(projectDir, { "compose.yaml": `${file}\nvolumes: {data: {}}` });
    };
    const expectRejected = async (line: string) =>
      expect((await shop.run(line)).stderr).toContain("--allow writer:db:run");
    await writeComposeFile("sim sleep 9999000", "always");
    for (const command of ["up -d", "stop", "run -d db"]) await shop.mustRun(`compose ${command}`);
    await writeComposeFile("sim sleep 8888000", "always");
    await expectRejected("compose up -d");
    await shop.mustRun("delete pods --all -n shop");
    await writeComposeFile("sim sleep 20000 exit 0", "no");
    await shop.mustRun("compose up -d");
    await shop.mustRun("wait --for=condition=Complete job/db -n shop --timeout=100s");
    await shop.mustRun("compose run -d db");
    // `up` would run the finished service again.
    await expectRejected("compose up -d");
    await expectRejected("compose up -d --force-recreate");
    await writeComposeFile("sim sleep 30000 exit 0", "no");
    await expectRejected("compose up -d");
  },
);

scenario("a Git source restores its applied-by annotation after the annotation is removed", async (shop, cluster) => {
  await shop.mustRun("create namespace shop");
  await shop.mustRun(`source add ${await cluster.push("app", { "a.yaml": configMap("a") })} -n shop --interval 5s`);
  await shop.mustRun("annotate configmap a -n shop wherry.io/applied-by-");
  await shop.mustRun(
    "wait configmap/a -n shop --for=jsonpath={.metadata.annotations.wherry\\.io/applied-by}=app --timeout=60s",
  );
});

scenario(
  "every deploy method fails if another namespace already uses the hostname or the port",
  async (shop, cluster) => {
    const ownershipError = 'belongs to namespace "bank"';
    for (const name of ["bank", "blog", "git"]) {
      await shop.mustRun(`create namespace ${name}`);
      await shop.mustRun(`create service clusterip web --tcp 80 -n ${name}`);
    }
    await shop.mustRun(`create deployment web --image ${image} -n bank`);
    await shop.mustRun("expose web --host a.example.com -n bank");
    expect(await shop.run("expose web --host a.example.com -n blog")).toMatchObject({
      code: 1,
      stderr: expect.stringContaining(ownershipError),
    });

    const labels = { "traefik.http.routers.web.rule": "Host(`a.example.com`)" };
    await cluster.writeProjectFiles(projectDir, composeFile(service("web", { expose: ["80"], labels })));
    for (const _ of ["changed", "unchanged"])
      expect(await shop.run("compose up -d")).toMatchObject({
        code: 1,
        stderr: expect.stringContaining(ownershipError),
      });

    const spec = { rules: [{ host: "a.example.com" }] };
    const ingressManifest = JSON.stringify({
      apiVersion: "networking.k8s.io/v1",
      kind: "Ingress",
      metadata: { name: "a" },
      spec,
    });
    const deploy = (text: string, namespace: string) =>
      cluster.post(`${deployPath}/apply`, { name: "a", namespace, files: [{ path: "a.yaml", text }] });
    expect(await deploy(ingressManifest, "blog")).toMatch(/belongs to namespace.*"isOk":false/s);
    await shop.run(`source add ${await cluster.push("app", { "a.yaml": ingressManifest })} -n git --interval 24h`);
    expect((await shop.gitSource("app")).status.error?.message).toContain(ownershipError);

    const backend = { service: { name: "web", port: { number: 80 } } };
    const rules = [{ http: { paths: [{ path: "/app", pathType: "Prefix", backend }] } }];
    const hostlessIngress = JSON.stringify({ ...JSON.parse(ingressManifest), spec: { rules } });
    expect(await deploy(hostlessIngress, "bank")).toContain('"isOk":true');
    expect(await deploy(hostlessIngress, "blog")).toMatch(/the path \/app .*belongs to namespace.*"isOk":false/s);

    const loadBalancerService = JSON.stringify({
      apiVersion: "v1",
      kind: "Service",
      metadata: { name: "db" },
      spec: { type: "LoadBalancer", ports: [{ port: 5432 }] },
    });
    expect(await deploy(loadBalancerService, "bank")).toContain('"isOk":true');
    expect(await deploy(loadBalancerService, "blog")).toMatch(/cannot publish 5432.*"isOk":false/s);
  },
);

scenario("a malformed or unsupported middleware changes nothing", async (shop, cluster) => {
  const up = async (middleware: Record<string, string>) => {
    const entries = Object.entries(middleware).flatMap(([key, value]) => [
      ["traefik.http.routers.web.middlewares", "m"],
      [`traefik.http.middlewares.m.${key}`, value],
    ]);
    const labels = { "traefik.http.routers.web.rule": "Host(`a.test`)", ...Object.fromEntries(entries) };
    await cluster.writeProjectFiles(projectDir, composeFile(service("web", { expose: ["80"], labels })));
    return shop.run("compose up -d --wait");
  };
  const isServed = () => cluster.backendsOf({ host: "a.test" }).length > 0;
  const malformed = { "ipallowlist.sourcerange": "10.9.0.0/33" };
  await up({});
  expect(await up(malformed)).toMatchObject({ code: 1, stderr: expect.stringContaining("10.9.0.0/33") });
  expect(isServed()).toBe(true);

  expect(await up({ "digestauth.users": "a:b:c" })).toMatchObject({ code: 1 });
  expect(isServed()).toBe(true);

  // An earlier release created no Ingress for refused labels, and advised this command.
  await shop.mustRun("delete ingress web-routes -n shop");
  await shop.mustRun("expose deployment web --name web-http --port 80 --host a.test -n shop");
  expect(await up(malformed)).toMatchObject({ code: 0 });
  expect(isServed()).toBe(true);
});
