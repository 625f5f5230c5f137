import { expect, test } from "bun:test";
import { parse } from "yaml";
import { type Answer, wherry } from "../../cluster.test_support.ts";
import { storedObjects as cluster } from "../../compose/stored_objects.test_support.ts";

const text = `
name: shop
services:
  web: {image: "shop:1", restart: always, depends_on: {db: {condition: service_healthy}}, logging: {driver: syslog}}
  db: {image: "db:1", restart: always, volumes: ["data:/data"]}
volumes: {data: }
`;
const files = { "/home/me/compose.yaml": text };
const label = { "compose.wherry.io/project": "shop" };

test("apply -f compose.yaml shows ordinary objects without a cluster, and says what has no meaning", async () => {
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
    "note: services.web.logging is not supported and is ignored: the node stores container logs; read them with wherry logs\n",
  );
});

test("apply makes what others need first, and changes nothing the next time", async () => {
  const { answer } = cluster();
  const first = await wherry(["apply", "-f", "compose.yaml"], { files, answer });
  expect(first.code).toBe(0);
  expect(first.out.split("\n").slice(-3, -1)).toEqual(["deployment.apps/db created", "deployment.apps/web created"]);
  const again = await wherry(["apply", "-f", "compose.yaml"], { files, answer });
  expect(again.out.split("\n").filter((line) => line !== "" && !line.endsWith(" unchanged"))).toEqual([]);
});

test("apply waits for what a service depends on, but not for ever", async () => {
  const { answer } = cluster({}, { availableReplicas: 0, observedGeneration: 1, succeeded: 1 });
  const { code, out, err } = await wherry(["apply", "-f", "compose.yaml"], { files, answer });
  expect(code).toBe(1);
  expect(err).toMatch(/web was not applied because db .*wherry why db -n default/);
  expect(out).not.toContain("deployment.apps/web");
});

test("apply takes nothing from another project, nor from what was made by hand", async () => {
  const path = "/apis/apps/v1/namespaces/default/deployments/db";
  for (const [labels, owner] of [
    [{ "compose.wherry.io/project": "blog" }, "the project blog"],
    [{}, "add: --allow owner:"],
  ] as const) {
    const { answer } = cluster({ [path]: { metadata: { name: "db", labels } } });
    const { code, err, requests } = await wherry(["apply", "-f", "compose.yaml"], { files, answer });
    expect([code, err]).toEqual([2, expect.stringContaining(owner)]);
    expect(requests.filter(({ method, path }) => method !== "GET" && !/dryRun|accessreviews/.test(path))).toEqual([]);
  }
});

test("apply tells what is no longer in the file; delete removes it too, and volumes only after a yes", async () => {
  const old = { metadata: { name: "old", labels: label } };
  const { answer, stored } = cluster({ "/apis/apps/v1/namespaces/default/deployments/old": old });
  const applied = await wherry(["apply", "-f", "compose.yaml"], { files, answer });
  expect(applied.err).toContain("wherry delete deployment.apps/old -n default");
  const kept = await wherry(["delete", "-f", "compose.yaml"], { files, answer });
  expect([kept.code, kept.err]).toEqual([0, "volumes were not deleted: data (use --volumes to delete them)\n"]);
  expect([...stored.keys()].filter((key) => !key.includes("/configmaps/wherry-"))).toEqual([
    "/api/v1/namespaces/default/persistentvolumeclaims/data",
  ]);
  const asked = { files, answer, terminal: true, input: "yes\n" };
  expect((await wherry(["delete", "-f", "compose.yaml", "--no-wait"], asked)).out).toContain(
    "Also delete the volumes and all their data (data)?",
  );
  expect(stored.size).toBe(0);
});

test("apply prints several objects in one list, as kubectl does", async () => {
  const manifest = (name: string) => `apiVersion: v1\nkind: ConfigMap\nmetadata: {name: ${name}}\n`;
  const several = { "/home/me/a.yaml": `${manifest("a")}---\n${manifest("b")}` };
  const { out } = await wherry(["apply", "-f", "a.yaml", "-o", "json"], { files: several, answer: cluster().answer });
  expect(JSON.parse(out)).toMatchObject({ kind: "List", metadata: {}, items: [{ kind: "ConfigMap" }, {}] });
  const one = { "/home/me/a.yaml": manifest("a") };
  const alone = await wherry(["apply", "-f", "a.yaml", "-o", "json"], { files: one, answer: cluster().answer });
  expect(JSON.parse(alone.out).kind).toBe("ConfigMap");
});

test("other files want a cluster, whatever is done with them", async () => {
  const other = { "/home/me/a.yaml": "apiVersion: v1\nkind: ConfigMap\nmetadata: {name: a}\n" };
  const { code, err } = await wherry(["apply", "-f", "a.yaml", "--dry-run=client"], { files: other, environment: {} });
  expect([code, err]).toEqual([2, expect.stringContaining("error: no kubeconfig at ")]);
});

test("a compose file that merely lies in a folder is not applied with the manifests there", async () => {
  const folder = {
    "/home/me/k8s/a.yaml": "apiVersion: v1\nkind: ConfigMap\nmetadata: {name: a}\n",
    "/home/me/k8s/docker-compose.yml": text,
  };
  const { code, out, err } = await wherry(["apply", "-f", "k8s"], { files: folder, answer: cluster().answer });
  expect([code, out]).toEqual([1, "configmap/a created\n"]);
  expect(err).toContain('error validating "k8s/docker-compose.yml": apiVersion not set');
});

test("folders of a server stay on it: it is known by what its start is called, and only asked for where there are folders", async () => {
  const node = (name: string, bootID: string) => ({ metadata: { name }, status: { nodeInfo: { bootID } } });
  const answer: Answer = ({ path }) =>
    path.startsWith("/api/v1/nodes") ? { items: [node("a", "1-1"), node("b", "2-2")] } : undefined;
  const shown = async (volume: string) => {
    const service = `services: {web: {image: a, volumes: ["${volume}"]}}\nvolumes: {data: }`;
    const argv = ["apply", "-f", "compose.yaml", "--dry-run=client", "-o", "yaml"];
    return wherry(argv, {
      files: { "/home/me/compose.yaml": service, "/proc/sys/kernel/random/boot_id": "2-2\n" },
      answer,
      runningNode: "/var/lib/wherry",
    });
  };
  expect((await shown("./state:/state")).out).toContain("kubernetes.io/hostname: b\n");
  expect((await shown("data:/state")).requests).toEqual([]);
});

test("a compose file may have hundreds of aliases, and one that is laid over it no services", async () => {
  const services = Array.from({ length: 150 }, (_, at) => `  s${at}: *all`).join("\n");
  const many = {
    "/home/me/a.yaml": `x-env: &env {A: b}\nx-all: &all {image: a, restart: always, read_only: true, environment: *env, volumes: ["data:/data"]}\nservices:\n${services}\n`,
    "/home/me/b.yaml": "volumes:\n  data:\n",
  };
  const argv = ["apply", "-f", "a.yaml", "-f", "b.yaml", "--dry-run=client", "-o", "yaml"];
  const { out, err } = await wherry(argv, { files: many, environment: {} });
  expect([err, out.match(/kind: Deployment/g)?.length]).toEqual(["", 150]);
});

test("COMPOSE_PROJECT_NAME names a new project, but never takes over one that was applied under the file's name", async () => {
  const both = { ...files, "/home/me/.env": "COMPOSE_PROJECT_NAME=fromenv" };
  const projectOf = ({ stored }: ReturnType<typeof cluster>) =>
    JSON.stringify(stored.get("/apis/apps/v1/namespaces/default/deployments/db")).match(/project":"(\w+)"/)?.[1];
  const [fresh, old] = [cluster(), cluster()];
  await wherry(["apply", "-f", "compose.yaml"], { files: both, answer: fresh.answer });
  expect(projectOf(fresh)).toBe("fromenv");
  await wherry(["apply", "-f", "compose.yaml"], { files, answer: old.answer });
  const before = JSON.stringify([...old.stored]);
  for (const line of [
    "apply -f compose.yaml",
    "delete -f compose.yaml --volumes",
    "compose up -d",
    "compose down -v",
  ]) {
    const { code, err } = await wherry(line.split(" "), { files: both, answer: old.answer });
    expect([code, err]).toEqual([2, expect.stringContaining(".env names the project fromenv")]);
  }
  expect(JSON.stringify([...old.stored])).toBe(before);
});

test("a service with image volumes keeps the strategy Recreate when its named volume is removed", async () => {
  const record = { namespace: "default", project: "shop", service: "db", slot: "s", path: "/var/lib/db", node: "n1" };
  const annotations = { "compose.wherry.io/image-volume": JSON.stringify({ ...record, dockerVolume: "v" }) };
  const { answer: stored } = cluster({
    "/api/v1/namespaces/default/persistentvolumeclaims/db.x": {
      metadata: { name: "db.x", labels: label, annotations },
    },
  });
  await wherry(["apply", "-f", "compose.yaml"], { files, answer: stored });
  const changed = { "/home/me/compose.yaml": text.replace(', volumes: ["data:/data"]', "") };
  const { requests, err } = await wherry(["apply", "-f", "compose.yaml", "--allow", "data:db:/data"], {
    files: changed,
    answer: stored,
  });
  const patch = requests.find(({ method, path }) => method === "PATCH" && path.includes("deployments/db"));
  expect(patch?.body).toHaveProperty("spec.template");
  expect(patch?.body).not.toHaveProperty("spec.strategy");
  expect(err).toContain("still exist. To delete them, run: wherry delete persistentvolumeclaim/data -n default");
});

test("apply reports a missing namespace once, and changes nothing", async () => {
  const { answer, stored } = cluster();
  const { code, err } = await wherry(["apply", "-n", "new", "-f", "compose.yaml"], { files, answer });
  expect([code, err.match(/does not exist/g)?.length, stored.size]).toEqual([1, 1, 0]);
});

test("every command finds the project that another one has deployed", async () => {
  const commands = ["compose up -d", "apply -f compose.yaml"];
  for (const [first = "", second = ""] of [commands, commands.toReversed()])
    for (const removal of ["compose down -v", "delete -f compose.yaml --volumes"]) {
      const { answer, stored } = cluster();
      const own = { "/home/me/compose.yaml": text.replace("name: shop", "name: My.Shop") };
      const run = async (line: string) => (await wherry(line.split(" "), { files: own, answer })).code;
      const databases = () => [...stored.keys()].filter((key) => /(deployments\/db|claims\/data)$/.test(key));
      expect([await run(first), await run(second), databases().length]).toEqual([0, 0, 2]);
      expect([await run(removal), databases()]).toEqual([0, []]);
    }
});

test("a project whose data is in a host's directory keeps its namespace after down", async () => {
  const own = { "/home/me/compose.yaml": 'name: shop\nservices: {db: {image: db, volumes: ["./data:/data"]}}' };
  for (const [first, second, namespace] of [
    ["compose up -d", "apply -f compose.yaml", "shop"],
    ["apply -f compose.yaml", "compose up -d", "default"],
  ] as const) {
    const { answer, stored } = cluster({ "/api/v1/nodes/n1": { metadata: { name: "n1" } } });
    for (const line of [first, "compose down", second])
      await wherry(line.split(" "), { files: own, answer, runningNode: "/var/lib/wherry" });
    expect([...stored.keys()]).toContain(`/apis/apps/v1/namespaces/${namespace}/deployments/db`);
  }
});

test("a hazard stops up and apply, and the flag that the error prints confirms it", async () => {
  const moved = { "/home/me/compose.yaml": text.replaceAll("data:", "other:") };
  for (const [line, failure] of [
    ["compose up -d", 1],
    ["apply -f compose.yaml", 2],
  ] as const) {
    const { answer } = cluster();
    await wherry(line.split(" "), { files, answer });
    const { code, err } = await wherry(line.split(" "), { files: moved, answer });
    expect([code, err]).toEqual([failure, expect.stringMatching(/add: --allow data:db:\/data\n$/)]);
    expect((await wherry([...line.split(" "), "--allow", "data:db:/data"], { files: moved, answer })).code).toBe(0);
  }
});

test("start and restart do not start a stopped service beside its renamed successor", async () => {
  const on = (name: string) => ({
    "/home/me/compose.yaml": `{name: shop, services: {${name}: {image: db, volumes: ["data:/data"]}}, volumes: {data: }}`,
  });
  const { answer, stored } = cluster();
  await wherry(["compose", "up", "-d"], { files: on("db"), answer });
  Object.assign(stored.get("/apis/apps/v1/namespaces/shop/deployments/db")?.spec ?? {}, { replicas: 0 });
  await wherry(["compose", "up", "-d"], { files: on("pg"), answer });
  for (const command of ["start", "restart"]) {
    const { code, err } = await wherry(["compose", "-p", "shop", command], { answer });
    expect([code, err]).toEqual([1, expect.stringContaining("--allow writer:db:pg")]);
  }
});

test("delete without -n names the namespace in which the project runs", async () => {
  const { answer } = cluster({
    "/apis/apps/v1/namespaces/other/deployments/db": { metadata: { name: "db", labels: label } },
  });
  const { code, err } = await wherry(["delete", "-f", "compose.yaml"], { files, answer });
  expect([code, err]).toEqual([2, expect.stringContaining("-n other")]);
});
