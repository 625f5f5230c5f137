import { expect, test } from "bun:test";
import { parse } from "yaml";
import { type Responder, wherry } from "../../cluster.test_support.ts";
import { fakeApiServer } from "../../compose/fake_api_server.test_support.ts";

const composeText = `
name: shop
services:
  web: {image: "shop:1", restart: always, depends_on: {db: {condition: service_healthy}}, logging: {driver: syslog}}
  db: {image: "db:1", restart: always, volumes: ["data:/data"]}
volumes: {data: }
`;
const files = { "/home/me/compose.yaml": composeText };
const label = { "compose.wherry.io/project": "shop" };

test("apply -f compose.yaml --dry-run=client prints the objects without a cluster", async () => {
  const argv = ["apply", "-f", "compose.yaml", "--dry-run=client", "-o", "yaml"];
  const { code, out, err } = await wherry(argv, { files, environment: {} });
  expect(code).toBe(0);
  const { items } = parse(out) as { items: { kind: string; metadata: { name: string } }[] };
  expect(items.map(({ kind, metadata }) => `${kind}/${metadata.name}`)).toEqual([
    "PersistentVolumeClaim/data",
    "NetworkPolicy/db-networks",
    "Service/db",
    "NetworkPolicy/web-networks",
    "Service/web",
    "Deployment/db",
    "Deployment/web",
  ]);
  expect(err).toStartWith(
    "note: services.web.logging is not supported and is ignored: the server stores container logs; read them with wherry logs\n",
  );
});

test("apply creates dependencies first, and is idempotent", async () => {
  const { respond } = fakeApiServer();
  const first = await wherry(["apply", "-f", "compose.yaml"], { files, respond });
  expect(first.code).toBe(0);
  expect(first.out.split("\n").slice(-3, -1)).toEqual(["deployment.apps/db created", "deployment.apps/web created"]);
  const again = await wherry(["apply", "-f", "compose.yaml"], { files, respond });
  expect(again.out.split("\n").filter((line) => line !== "" && !line.endsWith(" unchanged"))).toEqual([]);
});

test("apply times out if a service's dependency does not become healthy", async () => {
  const { respond } = fakeApiServer({}, { availableReplicas: 0, observedGeneration: 1, succeeded: 1 });
  const { code, out, err } = await wherry(["apply", "-f", "compose.yaml"], { files, respond });
  expect(code).toBe(1);
  expect(err).toMatch(/web was not applied because db .*wherry why shop\/db -n default/);
  expect(out).not.toContain("deployment.apps/web");
});

test("apply does not take over objects of another project, or objects created manually", async () => {
  const path = "/apis/apps/v1/namespaces/default/deployments/db";
  for (const [labels, expectedMessage] of [
    [{ "compose.wherry.io/project": "blog" }, "the project blog"],
    [{}, "add: --allow owner:"],
  ] as const) {
    const { respond } = fakeApiServer({ [path]: { metadata: { name: "db", labels } } });
    const { code, err, requests } = await wherry(["apply", "-f", "compose.yaml"], { files, respond });
    expect([code, err]).toEqual([2, expect.stringContaining(expectedMessage)]);
    expect(requests.filter(({ method, path }) => method !== "GET" && !/dryRun|accessreviews/.test(path))).toEqual([]);
  }
});

test("delete removes orphaned objects, and removes volumes only after confirmation", async () => {
  const old = { metadata: { name: "old", labels: label } };
  const { respond, stored } = fakeApiServer({ "/apis/apps/v1/namespaces/default/deployments/old": old });
  const applyResult = await wherry(["apply", "-f", "compose.yaml"], { files, respond });
  expect(applyResult.err).toContain("wherry delete deployment.apps/old -n default");
  const deleteResult = await wherry(["delete", "-f", "compose.yaml"], { files, respond });
  expect([deleteResult.code, deleteResult.err]).toEqual([
    0,
    "volumes were not deleted: data (use --volumes to delete them)\n",
  ]);
  expect([...stored.keys()].filter((key) => !key.includes("/configmaps/wherry-"))).toEqual([
    "/api/v1/namespaces/default/persistentvolumeclaims/data",
    "/api/v1/namespaces/default/secrets/wherry-project.shop.release-1",
  ]);
  const optionsWithConfirmation = { files, respond, terminal: true, input: "yes\n" };
  expect((await wherry(["delete", "-f", "compose.yaml", "--no-wait"], optionsWithConfirmation)).out).toContain(
    "Also delete the volumes and all their data (data)?",
  );
  expect(stored.size).toBe(0);
});

test("delete rejects -l with a Compose file, and deletes nothing", async () => {
  const { respond, stored } = fakeApiServer();
  await wherry(["apply", "-f", "compose.yaml"], { files, respond });
  const keys = [...stored.keys()];
  const { code, err } = await wherry(["delete", "-f", "compose.yaml", "-l", "app=web"], { files, respond });
  expect([code, err]).toEqual([2, expect.stringContaining("cannot be used with a Compose file")]);
  expect([...stored.keys()]).toEqual(keys);
});

test("apply prints several objects in one list, as kubectl does", async () => {
  const manifest = (name: string) => `apiVersion: v1\nkind: ConfigMap\nmetadata: {name: ${name}}\n`;
  const multiObjectFiles = { "/home/me/a.yaml": `${manifest("a")}---\n${manifest("b")}` };
  const { out } = await wherry(["apply", "-f", "a.yaml", "-o", "json"], {
    files: multiObjectFiles,
    respond: fakeApiServer().respond,
  });
  expect(JSON.parse(out)).toMatchObject({ kind: "List", metadata: {}, items: [{ kind: "ConfigMap" }, {}] });
  const singleManifest = { "/home/me/a.yaml": manifest("a") };
  const singleResult = await wherry(["apply", "-f", "a.yaml", "-o", "json"], {
    files: singleManifest,
    respond: fakeApiServer().respond,
  });
  expect(JSON.parse(singleResult.out).kind).toBe("ConfigMap");
});

test("a client dry run of ordinary manifests still requires a kubeconfig", async () => {
  const manifestFiles = { "/home/me/a.yaml": "apiVersion: v1\nkind: ConfigMap\nmetadata: {name: a}\n" };
  const { code, err } = await wherry(["apply", "-f", "a.yaml", "--dry-run=client"], {
    files: manifestFiles,
    environment: {},
  });
  expect([code, err]).toEqual([2, expect.stringContaining("error: no kubeconfig at ")]);
});

test("a Compose file in a directory of manifests is not deployed as a Compose project", async () => {
  const directoryFiles = {
    "/home/me/k8s/a.yaml": "apiVersion: v1\nkind: ConfigMap\nmetadata: {name: a}\n",
    "/home/me/k8s/docker-compose.yml": composeText,
  };
  const { code, out, err } = await wherry(["apply", "-f", "k8s"], {
    files: directoryFiles,
    respond: fakeApiServer().respond,
  });
  expect([code, out]).toEqual([1, "configmap/a created\n"]);
  expect(err).toContain('error validating "k8s/docker-compose.yml": apiVersion not set');
});

test("a bind mount pins the service to the local node", async () => {
  const node = (name: string, bootID: string) => ({ metadata: { name }, status: { nodeInfo: { bootID } } });
  const respond: Responder = ({ path }) =>
    path.startsWith("/api/v1/nodes") ? { items: [node("a", "1-1"), node("b", "2-2")] } : undefined;
  const dryRunWithVolume = async (volume: string) => {
    const service = `services: {web: {image: a, volumes: ["${volume}"]}}\nvolumes: {data: }`;
    const argv = ["apply", "-f", "compose.yaml", "--dry-run=client", "-o", "yaml"];
    return wherry(argv, {
      files: { "/home/me/compose.yaml": service, "/proc/sys/kernel/random/boot_id": "2-2\n" },
      respond,
      runningNodeDataDir: "/var/lib/wherry",
    });
  };
  expect((await dryRunWithVolume("./state:/state")).out).toContain("kubernetes.io/hostname: b\n");
  expect((await dryRunWithVolume("data:/state")).requests).toEqual([]);
});

test("accepts hundreds of YAML aliases, and an override file without services", async () => {
  const services = Array.from({ length: 150 }, (_, index) => `  s${index}: *all`).join("\n");
  const aliasFiles = {
    "/home/me/a.yaml": `x-env: &env {A: b}\nx-all: &all {image: a, restart: always, read_only: true, environment: *env, volumes: ["data:/data"]}\nservices:\n${services}\n`,
    "/home/me/b.yaml": "volumes:\n  data:\n",
  };
  const argv = ["apply", "-f", "a.yaml", "-f", "b.yaml", "--dry-run=client", "-o", "yaml"];
  const { out, err } = await wherry(argv, { files: aliasFiles, environment: {} });
  expect([err, out.match(/kind: Deployment/g)?.length]).toEqual(["", 150]);
});

test("commands fail if COMPOSE_PROJECT_NAME differs from the name under which the project was deployed", async () => {
  const filesWithEnv = { ...files, "/home/me/.env": "COMPOSE_PROJECT_NAME=fromenv" };
  const projectOf = ({ stored }: ReturnType<typeof fakeApiServer>) =>
    JSON.stringify(stored.get("/apis/apps/v1/namespaces/default/deployments/db")).match(/project":"(\w+)"/)?.[1];
  const emptyCluster = fakeApiServer();
  const clusterWithProject = fakeApiServer();
  await wherry(["apply", "-f", "compose.yaml"], { files: filesWithEnv, respond: emptyCluster.respond });
  expect(projectOf(emptyCluster)).toBe("fromenv");
  await wherry(["apply", "-f", "compose.yaml"], { files, respond: clusterWithProject.respond });
  const before = JSON.stringify([...clusterWithProject.stored]);
  for (const line of [
    "apply -f compose.yaml",
    "delete -f compose.yaml --volumes",
    "compose up -d",
    "compose down -v",
  ]) {
    const { code, err } = await wherry(line.split(" "), { files: filesWithEnv, respond: clusterWithProject.respond });
    expect([code, err]).toEqual([2, expect.stringContaining(".env names the project fromenv")]);
  }
  expect(JSON.stringify([...clusterWithProject.stored])).toBe(before);
});

test("a service keeps the Recreate strategy as long as a PVC exists for a VOLUME path of its image", async () => {
  const record = { namespace: "default", project: "shop", service: "db", slot: "s", path: "/var/lib/db", node: "n1" };
  const annotations = { "compose.wherry.io/image-volume": JSON.stringify({ ...record, dockerVolume: "v" }) };
  const { respond } = fakeApiServer({
    "/api/v1/namespaces/default/persistentvolumeclaims/db.x": {
      metadata: { name: "db.x", labels: label, annotations },
    },
  });
  await wherry(["apply", "-f", "compose.yaml"], { files, respond });
  const filesWithoutVolume = { "/home/me/compose.yaml": composeText.replace(', volumes: ["data:/data"]', "") };
  const { requests, err } = await wherry(["apply", "-f", "compose.yaml", "--allow", "data:db:/data"], {
    files: filesWithoutVolume,
    respond,
  });
  const patch = requests.find(({ method, path }) => method === "PATCH" && path.includes("deployments/db"));
  expect(patch?.body).toHaveProperty("spec.template");
  expect(patch?.body).not.toHaveProperty("spec.strategy");
  expect(err).toContain("still exist. To delete them, run: wherry delete persistentvolumeclaim/data -n default");
});

test("apply reports a missing namespace once, and changes nothing", async () => {
  const { respond, stored } = fakeApiServer();
  const { code, err } = await wherry(["apply", "-n", "new", "-f", "compose.yaml"], { files, respond });
  expect([code, err.match(/does not exist/g)?.length, stored.size]).toEqual([1, 1, 0]);
});

test("a project deployed with `compose up` can be updated and removed with `apply` and `delete`, and vice versa", async () => {
  const commands = ["compose up -d", "apply -f compose.yaml"];
  for (const [first = "", second = ""] of [commands, commands.toReversed()])
    for (const removal of ["compose down -v", "delete -f compose.yaml --volumes"]) {
      const { respond, stored } = fakeApiServer();
      const projectFiles = { "/home/me/compose.yaml": composeText.replace("name: shop", "name: My.Shop") };
      const run = async (line: string) => (await wherry(line.split(" "), { files: projectFiles, respond })).code;
      const databaseObjectPaths = () => [...stored.keys()].filter((key) => /(deployments\/db|claims\/data)$/.test(key));
      expect([await run(first), await run(second), databaseObjectPaths().length]).toEqual([0, 0, 2]);
      expect([await run(removal), databaseObjectPaths()]).toEqual([0, []]);
    }
});

test("a project with bind-mounted data is redeployed to the same namespace after `compose down`", async () => {
  const projectFiles = {
    "/home/me/compose.yaml": 'name: shop\nservices: {db: {image: db, volumes: ["./data:/data"]}}',
  };
  for (const [first, second, namespace] of [
    ["compose up -d", "apply -f compose.yaml", "shop"],
    ["apply -f compose.yaml", "compose up -d", "default"],
  ] as const) {
    const { respond, stored } = fakeApiServer({ "/api/v1/nodes/n1": { metadata: { name: "n1" } } });
    for (const line of [first, "compose down", second])
      await wherry(line.split(" "), { files: projectFiles, respond, runningNodeDataDir: "/var/lib/wherry" });
    expect([...stored.keys()]).toContain(`/apis/apps/v1/namespaces/${namespace}/deployments/db`);
  }
});

test("`compose up` and `apply` reject a risky change until the suggested --allow flag is given", async () => {
  const filesWithOtherVolume = { "/home/me/compose.yaml": composeText.replaceAll("data:", "other:") };
  for (const [line, exitCode] of [
    ["compose up -d", 1],
    ["apply -f compose.yaml", 2],
  ] as const) {
    const { respond } = fakeApiServer();
    await wherry(line.split(" "), { files, respond });
    const { code, err } = await wherry(line.split(" "), { files: filesWithOtherVolume, respond });
    expect([code, err]).toEqual([exitCode, expect.stringMatching(/add: --allow data:db:\/data\n$/)]);
    expect(
      (await wherry([...line.split(" "), "--allow", "data:db:/data"], { files: filesWithOtherVolume, respond })).code,
    ).toBe(0);
  }
});

test("`compose start` and `compose restart` fail if another service now uses the stopped service's volume", async () => {
  const filesWithService = (name: string) => ({
    "/home/me/compose.yaml": `{name: shop, services: {${name}: {image: db, volumes: ["data:/data"]}}, volumes: {data: }}`,
  });
  const { respond, stored } = fakeApiServer();
  await wherry(["compose", "up", "-d"], { files: filesWithService("db"), respond });
  Object.assign(stored.get("/apis/apps/v1/namespaces/shop/deployments/db")?.spec ?? {}, { replicas: 0 });
  await wherry(["compose", "up", "-d"], { files: filesWithService("pg"), respond });
  for (const command of ["start", "restart"]) {
    const { code, err } = await wherry(["compose", "-p", "shop", command], { respond });
    expect([code, err]).toEqual([1, expect.stringContaining("--allow writer:db:pg")]);
  }
});

test("delete without -n reports the namespace in which the project runs", async () => {
  const { respond } = fakeApiServer({
    "/apis/apps/v1/namespaces/other/deployments/db": { metadata: { name: "db", labels: label } },
  });
  const { code, err } = await wherry(["delete", "-f", "compose.yaml"], { files, respond });
  expect([code, err]).toEqual([2, expect.stringContaining("-n other")]);
});
