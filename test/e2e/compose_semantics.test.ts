/** What the containers of a Compose project observe on real Docker (test/fixtures/compose/semantics). */
import { afterAll, beforeAll, expect, setDefaultTimeout, test } from "bun:test";
import { cp, writeFile } from "node:fs/promises";
import { join } from "node:path";
import { DockerInNamespace } from "./support/docker_in_namespace.ts";
import { UserShell } from "./support/user_shell.ts";

setDefaultTimeout(600_000);

/** The output of observe.sh under Docker Compose. */
const observed = `my_store:9000 1
shop_store:9000 1
warehouse:9000 1
one.shop:9000 1
sick:80 ok
hidden:80 
tunnel:80 ok
uid=1234(app) gid=1235(app) groups=1235(app),1236(extra)
/seed 1234:1235 750
/seed/file 1234:1235 644
/key 1234:0 600
/run 0:0 755
Seccomp:\t2
written
apart
3
1
swordfish swordfish
done
`;

let machine: DockerInNamespace;
let shell: UserShell;
const inProject = () => ({ cwd: join(machine.directory, "semantics") });
const page = (address: string) => `curl -fsS --max-time 3 http://${address}/`;
const fromPod = (from: string, host: string, port: number) =>
  `wherry exec deployment/${from} -- sh -c 'printf "GET / HTTP/1.0\\n\\n" | nc -w 2 ${host} ${port} | tail -1'`;

/** Applies a project in its own namespace. */
async function apply(name: string, text: string) {
  await writeFile(join(machine.directory, `${name}.yaml`), `name: ${name}\n${text}`);
  await shell.try(`wherry create namespace ${name}`);
  return shell.try(`wherry apply -n ${name} -f ${name}.yaml`);
}

beforeAll(async () => {
  machine = await DockerInNamespace.create("wherry-semantic");
  await machine.startEngine();
  await machine.importImage("busybox:1.36");
  shell = await UserShell.at(machine);
  await cp(join(import.meta.dirname, "..", "fixtures", "compose", "semantics"), inProject().cwd, { recursive: true });
  const prepare = "chown 1234:0 key state.json; chmod 600 key; docker build --quiet --tag semantics:1 .";
  await Promise.all([shell.startNode(), shell.run(prepare, inProject())]);
}, 600_000);

afterAll(() => machine?.destroy(), 400_000);

test("a container observes what it does under Docker Compose", async () => {
  expect(await shell.try("wherry apply -f compose.yaml", inProject())).toMatchObject({ code: 0 });
  expect(await shell.until("wherry logs job/observer", "done")).toBe(observed);
  expect(await shell.run("cat state.json", inProject())).toBe("{}\nmore\n");
  expect(await shell.run("wherry get deployments,jobs -o json | grep -c 'value.*swordfish' || true")).toBe("0\n");
});

test("an unhealthy service gets traffic, and a port on 127.0.0.1 is reachable only there", async () => {
  await shell.until(page("192.0.2.10:8092"), "ok");
  await shell.until(page("127.0.0.1:8091"), "1");
  expect((await shell.try(page("192.0.2.10:8091"))).code).not.toBe(0);
});

test("a service with its own DNS server still finds the others, at addresses that outlive their pods", async () => {
  expect(await shell.run("wherry exec deployment/own-dns -- cat /etc/resolv.conf")).toBe("nameserver 127.0.0.1\n");
  const { code, stderr } = await shell.try("STEP=2 wherry apply -f compose.yaml", inProject());
  expect([code, stderr]).toEqual([0, expect.stringContaining("seed has completed and is not run again")]);
  await shell.until(fromPod("own-dns", "shop_store", 9000), /^2\n$/);
  expect(await shell.run("cat runs/log", inProject())).toBe("seed\n");
});

test("apply fails for a port that is taken and for a pod that the node rejects, which is retried slowly", async () => {
  const service = "image: busybox:1.36, init: true, command: sleep 3600";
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
