/** Applies, calls, changes and deletes five Compose projects (test/fixtures/compose) on real Docker. */
import { afterAll, beforeAll, expect, setDefaultTimeout, test } from "bun:test";
import { cp } from "node:fs/promises";
import { join } from "node:path";
import { capture } from "./support/command.ts";
import { loadDatabaseImages } from "./support/database_images.ts";
import { DockerInNamespace } from "./support/docker_in_namespace.ts";
import { UserShell } from "./support/user_shell.ts";

setDefaultTimeout(900_000);

const applying = {
  site: "wherry apply -n site -f compose.yaml",
  shop: "wherry apply -n shop -f compose.yaml",
  proxy: "wherry apply -n proxy -f compose.yaml",
  layers: "wherry apply -n layers -f compose.yaml -f compose.prod.yaml",
  built: "wherry apply -n built -f compose.yaml --build",
} as const;
type Project = keyof typeof applying;
const projects = Object.keys(applying) as Project[];

let machine: DockerInNamespace;
let operator: UserShell;
const inProject = (project: Project) => ({ cwd: join(machine.directory, "projects", project) });
const page = (port: number, path = "") => `curl -fsS --max-time 5 http://192.0.2.10:${port}/${path}`;
const changesIn = (out: string) => out.split("\n").filter((line) => / (created|configured)$/.test(line));
const podsOf = (words: string) => operator.run(`wherry get pods ${words} -o name`);

beforeAll(async () => {
  if ((await capture("docker", ["image", "inspect", "postgres:test"])).code !== 0) await loadDatabaseImages();
  machine = await DockerInNamespace.create("wherry-compose");
  await machine.startDocker();
  for (const image of ["nginx:1.27", "busybox:1.36", "postgres:test"]) await machine.importImage(image);
  operator = await UserShell.at(machine);
  await operator.startNode();
  await cp(join(import.meta.dirname, "..", "fixtures", "compose"), join(machine.directory, "projects"), {
    recursive: true,
  });
  for (const project of projects) await operator.run(`wherry create namespace ${project}`);
}, 900_000);

afterAll(() => machine?.destroy(), 400_000);

test("five projects are applied, and what has no meaning is named", async () => {
  const results = await Promise.all(projects.map((project) => operator.try(applying[project], inProject(project))));
  for (const result of results) expect(result).toMatchObject({ code: 0 });
  expect(results[1]?.stdout).toMatch(/db created\njob.batch\/migrate created\ndeployment.apps\/web created\n$/);
  expect(results[2]?.stderr).toContain("note: services.my_api.deploy.update_config.parallelism is not supported");
});

test("a site has the folder and the file of this machine", async () => {
  await operator.until(page(8081), "Ahoy from a folder");
  expect(await operator.run(page(8081, "edition"))).toBe("first");
});

test("a shop finds its database prepared, with the password of its secret", async () => {
  await operator.until(page(8082, "cgi-bin/goods"), /^oar\n$/);
});

test("a proxy reaches both replicas, by the service's name and by its alias", async () => {
  await operator.run("wherry rollout status deployment/my-api -n proxy");
  for (const way of ["name", "alias"])
    await operator.until(`for n in $(seq 20); do ${page(8083, `${way}/`)}; done | sort -u`, /^(my-api-\S+\n){2}$/);
});

test("files are laid over each other, variables come as they were written, and a profile is there when it is asked for", async () => {
  const variables = (await operator.until(page(8084), "STAGE=")).split("\n");
  for (const one of ["STAGE=production", "PROJECT=layers", "GREETING=good morning", "PASSWORD=pa$$word$1"])
    expect(variables).toContain(one);
  expect(variables.filter((one) => one.startsWith("APP_"))).toEqual([]);
  expect(await podsOf("-n layers")).not.toContain("tools");
  const out = await operator.run(`${applying.layers} --profile tools`, inProject("layers"));
  expect(changesIn(out).join()).toMatch(/^([\w.]+\/tools(-published|-networks)? created,?){4}$/);
  await operator.until(page(8085), "HOSTNAME=tools-");
});

test("applied again nothing changes, and no pod is made anew", async () => {
  await operator.until(page(8086), "built with one");
  const before = await podsOf("-A");
  for (const project of projects)
    expect(changesIn(await operator.run(applying[project], inProject(project)))).toEqual([]);
  expect(await podsOf("-A")).toBe(before);
});

test("what changed changes, and nothing else: a file, a variable, an image that is built", async () => {
  const others = () => podsOf("-A -l 'app.kubernetes.io/name in (db,migrate,front,my-api,tools)'");
  const before = await others();
  const site = await operator.run(`sed -i s/first/second/ nginx.conf; ${applying.site}`, inProject("site"));
  expect(changesIn(site)).toEqual(["deployment.apps/web configured"]);
  const layers = await operator.run(`GREETING=night ${applying.layers} --profile tools`, inProject("layers"));
  expect(changesIn(layers)).toEqual([
    expect.stringMatching(/^secret\/app-env-\w+ created$/),
    "deployment.apps/app configured",
  ]);
  await operator.run(`WORD=two ${applying.built}`, inProject("built"));
  await operator.until(page(8081, "edition"), "second");
  await operator.until(page(8084), "GREETING=night");
  await operator.until(page(8086), "built with two");
  expect(await others()).toBe(before);
});

test("a migration that fails leaves the shop as it was, and is told at once", async () => {
  const { code, stdout, stderr } = await operator.try(`MIGRATION=nonsense ${applying.shop}`, inProject("shop"));
  expect([code, stderr]).toEqual([
    1,
    expect.stringContaining("migrate failed. For details, run: wherry why migrate -n shop"),
  ]);
  expect(stdout).not.toContain("deployment.apps/web");
  expect(await operator.run("wherry why migrate -n shop || true")).toContain('syntax error at or near "nonsense"');
  await operator.run(`MIGRATION="insert into goods values ('sail')" ${applying.shop}`, inProject("shop"));
  expect(await operator.run(page(8082, "cgi-bin/goods"))).toBe("oar\nsail\n");
});

const left = (project: Project) =>
  `wherry get deploy,jobs,pods,svc,cm,secrets,pvc -n ${project} -o name | grep -v kube-root-ca || true`;

test("delete asks about volumes: after a no the data are there again, after a yes they are gone", async () => {
  const deleting = "wherry delete -n shop -f compose.yaml";
  const { stdout } = await operator.runOnTerminal(deleting, "no\n", inProject("shop"));
  expect(stdout).toContain("Also delete the volumes and all their data (data)? (yes/no)");
  // The project's ConfigMap remains, because it records which project owns the claim.
  await operator.until(left("shop"), /^configmap\/wherry-project\.shop\npersistentvolumeclaim\/data\n$/);
  await operator.run(applying.shop, inProject("shop"));
  await operator.until(page(8082, "cgi-bin/goods"), "oar\nsail\n");
  expect(await operator.runOnTerminal(deleting, "yes\n", inProject("shop"))).toMatchObject({ code: 0 });
  await operator.until(left("shop"), /^$/);
  await operator.until("ls data/storage", /^$/);
});

test("data under an image's VOLUME starts with the image's files, survives a change, and is deleted on request", async () => {
  const cwd = join(machine.directory, "projects", "stateful");
  const applyStep = (step: number) => `STEP=${step} wherry apply -f compose.yaml`;
  await operator.run(`docker build --quiet --tag stateful:1 . && ${applyStep(1)}`, { cwd });
  await operator.until("wherry logs deployment/data", /^image 1\n$/);
  expect(await operator.try(applyStep(2), { cwd })).toMatchObject({
    code: 0,
    stderr: expect.not.stringContaining("no longer"),
  });
  await operator.until("wherry logs deployment/data", /^image 1 2\n$/);
  await operator.run("wherry delete -f compose.yaml --volumes", { cwd });
  await operator.until("docker volume ls --quiet --filter name=stateful", /^$/);
});

test("delete removes all that a project made, of every profile, and nothing else", async () => {
  await operator.run("wherry create configmap by-hand -n site");
  for (const project of projects) await operator.run(`wherry delete -n ${project} -f compose.yaml`, inProject(project));
  for (const project of projects)
    await operator.until(left(project), project === "site" ? /^configmap\/by-hand\n$/ : /^$/);
  await operator.until("docker ps --quiet", /^$/);
  expect(await operator.run("cat html/index.html", inProject("site"))).toBe("Ahoy from a folder\n");
});

test("uninstall leaves no container, link, rule or file of the node; what was in volumes stays", async () => {
  await operator.run(`${applying.shop}; wherry rollout status deployment/web -n shop`, inProject("shop"));
  await machine.stopNode("SIGTERM");
  expect((await operator.runOnTerminal("wherry uninstall --data-dir data", "no\n")).stdout).toContain(
    "Nothing was removed",
  );
  await operator.until(page(8082, "cgi-bin/goods"), "oar");
  await operator.run("wherry uninstall --data-dir data --yes");
  expect(await operator.run("docker ps --all --quiet")).toBe("");
  expect(await operator.run("ip link; ip route show table all; nft list ruleset; iptables -S")).not.toMatch(
    /wherry|whr|10\.4[23]\./,
  );
  expect(await operator.run("ls data; cat data/storage/*/pg/PG_VERSION")).toMatch(/^storage\n\d+\n$/);
});
