import { expect, test } from "bun:test";
import { parse } from "yaml";
import { type Answer, wherry } from "../../cluster.test_support.ts";

const text = `
name: shop
services:
  web: {image: "shop:1", restart: always, depends_on: {db: {condition: service_healthy}}, logging: {driver: syslog}}
  db: {image: "db:1", restart: always, volumes: ["data:/data"]}
volumes: {data: }
`;
const files = { "/home/me/compose.yaml": text };
const label = { "compose.wherry.io/project": "shop" };

/** A cluster that keeps what it is given; `status` is that of each object in it. */
function cluster(
  present: Readonly<Record<string, object>> = {},
  status: object = { availableReplicas: 1, updatedReplicas: 1 },
) {
  const stored = new Map(Object.entries(present));
  const answer: Answer = ({ method, path, body }) => {
    const [resource = "", search = ""] = path.split("?");
    if (method === "POST") {
      const object = body as { readonly metadata: { readonly name: string } };
      stored.set(`${resource}/${object.metadata.name}`, object);
      return object;
    }
    if (method === "DELETE") return stored.delete(resource) ? { metadata: {} } : undefined;
    if (search.includes("watch")) return new Response("");
    if (search.includes("labelSelector"))
      return { items: [...stored].flatMap(([key, object]) => (key.startsWith(`${resource}/`) ? [object] : [])) };
    const object = stored.get(resource);
    return object && { ...object, status };
  };
  return { answer, stored };
}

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
  const { answer } = cluster({}, { availableReplicas: 0 });
  const { code, out, err } = await wherry(["apply", "-f", "compose.yaml"], { files, answer });
  expect(code).toBe(1);
  expect(err).toContain(
    "waiting for db, which web depends on\nerror: db is still not healthy. For details, run: wherry why db -n default\n",
  );
  expect(out).toContain("deployment.apps/web created\n");
});

test("apply takes nothing from another project, nor from what was made by hand", async () => {
  const path = "/apis/apps/v1/namespaces/default/deployments/db";
  for (const [labels, owner] of [
    [{ "compose.wherry.io/project": "blog" }, "belongs to the project blog"],
    [{}, "was not created from a Compose file"],
  ] as const) {
    const { answer } = cluster({ [path]: { metadata: { name: "db", labels } } });
    const { code, err, requests } = await wherry(["apply", "-f", "compose.yaml"], { files, answer });
    expect([code, err]).toEqual([2, expect.stringContaining(owner)]);
    expect(requests.every(({ method }) => method === "GET")).toBe(true);
  }
});

test("apply tells what is no longer in the file; delete removes it too, and volumes only after a yes", async () => {
  const old = { metadata: { name: "old", labels: label } };
  const { answer, stored } = cluster({ "/apis/apps/v1/namespaces/default/deployments/old": old });
  const applied = await wherry(["apply", "-f", "compose.yaml"], { files, answer });
  expect(applied.err).toContain("wherry delete deployment.apps/old -n default");
  const kept = await wherry(["delete", "-f", "compose.yaml", "--no-wait"], { files, answer });
  expect([kept.code, kept.err]).toEqual([0, "volumes were not deleted: data (use --volumes to delete them)\n"]);
  expect([...stored.keys()]).toEqual(["/api/v1/namespaces/default/persistentvolumeclaims/data"]);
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

test("COMPOSE_PROJECT_NAME names a new project, but one that was applied under the file's name keeps it", async () => {
  const both = { ...files, "/home/me/.env": "COMPOSE_PROJECT_NAME=fromenv" };
  const projectOf = ({ stored }: ReturnType<typeof cluster>) =>
    JSON.stringify(stored.get("/apis/apps/v1/namespaces/default/deployments/db")).match(/project":"(\w+)"/)?.[1];
  const [fresh, old] = [cluster(), cluster()];
  await wherry(["apply", "-f", "compose.yaml"], { files: both, answer: fresh.answer });
  expect(projectOf(fresh)).toBe("fromenv");
  await wherry(["apply", "-f", "compose.yaml"], { files, answer: old.answer });
  const answer: Answer = (request) => (request.path.includes("=fromenv") ? { items: [] } : old.answer(request));
  const { code, out, err } = await wherry(["apply", "-f", "compose.yaml"], { files: both, answer });
  expect([code, projectOf(old)]).toEqual([0, "shop"]);
  expect(out).toContain("deployment.apps/db unchanged");
  expect(err).toContain("the project was applied as shop and keeps that name");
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
  const { requests, err } = await wherry(["apply", "-f", "compose.yaml"], { files: changed, answer: stored });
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

test("delete without -n names the namespace in which the project runs", async () => {
  const answer: Answer = ({ path }) => ({
    items: path.startsWith("/api/v1/pods") ? [{ metadata: { name: "db-1", namespace: "shop" } }] : [],
  });
  const { code, err } = await wherry(["delete", "-f", "compose.yaml"], { files, answer });
  expect([code, err]).toEqual([1, expect.stringContaining("To delete it, add -n shop")]);
});
