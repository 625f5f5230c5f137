/** Tests Compose behaviour that compose_differential.test.ts does not cover: failures, routes and upgrades. */
import { afterAll, beforeAll, expect, setDefaultTimeout, test } from "bun:test";
import { writeFile } from "node:fs/promises";
import { join } from "node:path";
import { DockerInNamespace } from "./support/docker_in_namespace.ts";
import { UserShell } from "./support/user_shell.ts";

setDefaultTimeout(600_000);

let testHost: DockerInNamespace;
let shell: UserShell;

/** Applies a project in its own namespace. */
async function apply(name: string, text: string) {
  await writeFile(join(testHost.directory, `${name}.yaml`), `name: ${name}\n${text}`);
  await shell.try(`wherry create namespace ${name}`);
  return shell.try(`wherry apply -n ${name} -f ${name}.yaml`);
}

beforeAll(async () => {
  testHost = await DockerInNamespace.create("wherry-semantic");
  await testHost.startDocker();
  await testHost.importImage("busybox:1.36");
  shell = await UserShell.at(testHost);
  await shell.startNode();
}, 600_000);

afterAll(() => testHost?.destroy(), 400_000);

test("routes and expose use the image's port, and projects on a shared network find each other", async () => {
  await shell.run("printf 'FROM busybox:1.36\\nEXPOSE 53/udp 9000 3000\\n' | docker build --quiet --tag page:1 -");
  const page = `
services:
  page:
    image: page:1
    init: true
    command: sh -c 'mkdir /w; echo ok > /w/index.html; httpd -p 9000 -h /w; exec httpd -f -p 3000 -h /w'
    labels: {traefik.http.routers.page.rule: "Host(\`page.example.com\`)"}
    networks: [front]
networks: {front: {name: front}}`;
  expect(await apply("page", page)).toMatchObject({ code: 0 });
  const get = (host: string) => `curl -fsS --max-time 3 -H 'Host: ${host}' http://192.0.2.10/`;
  await shell.until(get("page.example.com"), "ok");
  expect((await shell.try("wherry expose page -n page --host a.example.com")).stderr).toContain("(3000, 9000)");
  await shell.run("wherry expose page -n page --host a.example.com --port 9000");
  await shell.until(get("a.example.com"), "ok");
  const visitor = `
services:
  visitor: {image: "busybox:1.36", restart: on-failure, command: "nc -w 9 page 3000 -e echo GET /", networks: [front]}
networks: {front: {external: true}}`;
  expect(await apply("visitor", visitor)).toMatchObject({ code: 0 });
  await shell.until("wherry get pods -n visitor", "Completed");
  const listPods = () => shell.run("wherry get pods -n visitor -o name");
  const firstPod = await listPods();
  expect((await apply("visitor", visitor)).stdout).toContain("deployment.apps/visitor configured");
  await shell.until("wherry get pods -n visitor", "Completed");
  expect(await listPods()).not.toEqual(firstPod);
});

test("apply fails for a port that is taken and for a pod that the node rejects, which is retried slowly", async () => {
  const service = "image: busybox:1.36, init: true, command: sleep 3600";
  expect(await apply("first", `services: {edge: {${service}, ports: ["8092:80"]}}`)).toMatchObject({ code: 0 });
  const [taken, rejected] = await Promise.all([
    apply("taken", `services: {edge: {${service}, ports: ["8092:80"]}}`),
    apply("rejected", `services: {search: {${service}, sysctls: {vm.max_map_count: 262144}}}`),
  ]);
  expect([taken.code, taken.stderr]).toEqual([1, expect.stringContaining("port 8092/TCP of the nodes is taken by")]);
  expect([rejected.code, rejected.stderr]).toEqual([
    1,
    expect.stringContaining('forbidden sysctl: "vm.max_map_count"'),
  ]);
  expect(Number(await shell.run("wherry get pods -n rejected -o name | wc -l"))).toBeLessThan(9);
});

test("a project of an earlier release keeps its data, and an image's volume comes back from the trash", async () => {
  await shell.run("printf 'FROM busybox:1.36\\nVOLUME /state\\n' | docker build --quiet --tag state:1 -");
  const command = "echo $STEP >> /state/log; echo $STEP >> /data/log; echo $(cat /state/log /data/log); sleep 3600";
  const project = { "compose.wherry.io/project": "old" };
  const labels = { ...project, "app.kubernetes.io/name": "db" };
  const container = { name: "db", image: "state:1", args: ["sh", "-c", command], env: [{ name: "STEP", value: "1" }] };
  const pod = {
    terminationGracePeriodSeconds: 1,
    containers: [{ ...container, volumeMounts: [{ name: "v0", mountPath: "/data" }] }],
    volumes: [{ name: "v0", persistentVolumeClaim: { claimName: "data" } }],
  };
  const claim = { accessModes: ["ReadWriteOnce"], resources: { requests: { storage: "10Gi" } } };
  const items = [
    { apiVersion: "v1", kind: "PersistentVolumeClaim", metadata: { name: "data", labels: project }, spec: claim },
    {
      apiVersion: "v1",
      kind: "Service",
      metadata: { name: "db", labels: project },
      spec: { clusterIP: "None", selector: labels },
    },
    {
      apiVersion: "apps/v1",
      kind: "Deployment",
      metadata: { name: "db", labels },
      spec: { selector: { matchLabels: labels }, template: { metadata: { labels }, spec: pod } },
    },
  ];
  const input = JSON.stringify({ apiVersion: "v1", kind: "List", items });
  await shell.run("wherry create namespace old; wherry apply -n old -f -", { input });
  const logs = "wherry logs -n old deployment/db";
  await shell.until(logs, /^1 1\n$/);
  const db = {
    image: "state:1",
    init: true,
    command: ["sh", "-c", command.replaceAll("$", "$$$$")],
    volumes: ["data:/data"],
  };
  const file = `services: {db: ${JSON.stringify({ ...db, environment: { STEP: "2" } })}}\nvolumes: {data: {}}`;
  expect(await apply("old", file)).toMatchObject({ code: 0 });
  await shell.until(logs, /^1 2 1 2\n$/);
  await shell.run("wherry delete namespace old");
  await shell.until("docker volume ls --quiet --filter name=wherry_old", /^$/);
  await shell.run("wherry undelete namespace old");
  await shell.until(logs, /^1 2 2 1 2 2\n$/);
});
