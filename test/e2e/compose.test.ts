/** Applies, calls, changes and deletes five Compose projects (test/fixtures/compose) on real Docker. */
import { afterAll, beforeAll, expect, setDefaultTimeout, test } from "bun:test";
import { cp } from "node:fs/promises";
import { join } from "node:path";
import { capture } from "./support/command.ts";
import { loadDatabaseImages } from "./support/database_images.ts";
import { DockerInNamespace } from "./support/docker_in_namespace.ts";
import { UserShell } from "./support/user_shell.ts";

setDefaultTimeout(900_000);

const applyCommands = {
  site: "wherry apply -n site -f compose.yaml",
  shop: "wherry apply -n shop -f compose.yaml",
  proxy: "wherry apply -n proxy -f compose.yaml",
  layers: "wherry apply -n layers -f compose.yaml -f compose.prod.yaml",
  built: "wherry apply -n built -f compose.yaml --build",
} as const;
type Project = keyof typeof applyCommands;
const projects = Object.keys(applyCommands) as Project[];

let host: DockerInNamespace;
let operator: UserShell;
const inProject = (project: Project) => ({ cwd: join(host.directory, "projects", project) });
const page = (port: number, path = "") => `curl -fsS --max-time 5 http://192.0.2.10:${port}/${path}`;
const changesIn = (out: string) => out.split("\n").filter((line) => / (created|configured)$/.test(line));
const podsOf = (flags: string) => operator.run(`wherry get pods ${flags} -o name`);

beforeAll(async () => {
  if ((await capture("docker", ["image", "inspect", "postgres:test"])).code !== 0) await loadDatabaseImages();
  host = await DockerInNamespace.create("wherry-compose");
  await host.startDocker();
  for (const image of ["nginx:1.27", "busybox:1.36", "postgres:test"]) await host.importImage(image);
  operator = await UserShell.at(host);
  await operator.startNode();
  await cp(join(import.meta.dirname, "..", "fixtures", "compose"), join(host.directory, "projects"), {
    recursive: true,
  });
  for (const project of projects) await operator.run(`wherry create namespace ${project}`);
}, 900_000);

afterAll(() => host?.destroy(), 400_000);

test("five projects are applied, and unsupported settings are reported", async () => {
  const results = await Promise.all(
    projects.map((project) => operator.try(applyCommands[project], inProject(project))),
  );
  for (const result of results) expect(result).toMatchObject({ code: 0 });
  expect(results[1]?.stdout).toMatch(/db created\njob.batch\/migrate created\ndeployment.apps\/web created\n$/);
  expect(results[2]?.stderr).toContain("note: services.my_api.deploy.update_config.parallelism is not supported");
});

test("a site serves a bind-mounted directory and file from the host", async () => {
  await operator.until(page(8081), "Ahoy from a folder");
  expect(await operator.run(page(8081, "edition"))).toBe("first");
});

test("a shop reads its migrated database, using the password from its secret", async () => {
  await operator.until(page(8082, "cgi-bin/goods"), /^oar\n$/);
});

test("a proxy reaches both replicas, by the service's name and by its alias", async () => {
  await operator.run("wherry rollout status deployment/my-api -n proxy");
  for (const route of ["name", "alias"])
    await operator.until(`for n in $(seq 20); do ${page(8083, `${route}/`)}; done | sort -u`, /^(my-api-\S+\n){2}$/);
});

test("files are merged, variables keep their literal values, and a profile runs only if it is selected", async () => {
  const variables = (await operator.until(page(8084), "STAGE=")).split("\n");
  for (const variable of ["STAGE=production", "PROJECT=layers", "GREETING=good morning", "PASSWORD=pa$$word$1"])
    expect(variables).toContain(variable);
  expect(variables.filter((variable) => variable.startsWith("APP_"))).toEqual([]);
  expect(await podsOf("-n layers")).not.toContain("tools");
  const out = await operator.run(`${applyCommands.layers} --profile tools`, inProject("layers"));
  expect(changesIn(out).join()).toMatch(/^([\w.]+\/tools(-published|-networks)? created,?){4}$/);
  await operator.until(page(8085), "HOSTNAME=tools-");
});

test("a second apply only runs the migration again, and re-creates no other pod", async () => {
  await operator.until(page(8086), "built with one");
  const otherPods = () => podsOf("-A -l app.kubernetes.io/name!=migrate");
  const before = await otherPods();
  for (const project of projects)
    expect(changesIn(await operator.run(applyCommands[project], inProject(project)))).toEqual(
      project === "shop" ? ["job.batch/migrate configured"] : [],
    );
  expect(await otherPods()).toBe(before);
});

test("a changed file, variable or built image updates only the affected services", async () => {
  const others = () => podsOf("-A -l 'app.kubernetes.io/name in (db,migrate,front,my-api,tools)'");
  const before = await others();
  const site = await operator.run(`sed -i s/first/second/ nginx.conf; ${applyCommands.site}`, inProject("site"));
  expect(changesIn(site)).toEqual(["deployment.apps/web configured"]);
  const layers = await operator.run(`GREETING=night ${applyCommands.layers} --profile tools`, inProject("layers"));
  expect(changesIn(layers)).toEqual([
    expect.stringMatching(/^secret\/app-env-\w+ created$/),
    "deployment.apps/app configured",
  ]);
  await operator.run(`WORD=two ${applyCommands.built}`, inProject("built"));
  await operator.until(page(8081, "edition"), "second");
  await operator.until(page(8084), "GREETING=night");
  await operator.until(page(8086), "built with two");
  expect(await others()).toBe(before);
});

test("a failed migration is reported immediately, and leaves the shop unchanged", async () => {
  const { code, stdout, stderr } = await operator.try(`MIGRATION=nonsense ${applyCommands.shop}`, inProject("shop"));
  expect([code, stderr]).toEqual([
    1,
    expect.stringMatching(/migrate failed.*\. For details, run: wherry why shop\/migrate/),
  ]);
  expect(stdout).not.toContain("deployment.apps/web");
  expect(await operator.run("wherry why shop/migrate || true")).toContain('syntax error at or near "nonsense"');
  await operator.run(`MIGRATION="insert into goods values ('sail')" ${applyCommands.shop}`, inProject("shop"));
  expect(await operator.run(page(8082, "cgi-bin/goods"))).toBe("oar\nsail\n");
});

const listRemaining = (project: Project) =>
  `wherry get deploy,jobs,pods,svc,cm,secrets,pvc -n ${project} -o name | grep -v kube-root-ca || true`;

test('delete prompts about volumes, keeps the data after "no", and deletes it after "yes"', async () => {
  const deleteCommand = "wherry delete -n shop -f compose.yaml";
  const { stdout } = await operator.runOnTerminal(deleteCommand, "no\n", inProject("shop"));
  expect(stdout).toContain("Also delete the volumes and all their data (data)? (yes/no)");
  // The project's ConfigMap remains, because it records which project owns the claim. Its releases remain with it.
  await operator.until(
    listRemaining("shop"),
    /^configmap\/wherry-project\.shop\n(secret\/wherry-project\.shop\.release-\d+\n)+persistentvolumeclaim\/data\n$/,
  );
  await operator.run(applyCommands.shop, inProject("shop"));
  await operator.until(page(8082, "cgi-bin/goods"), "oar\nsail\n");
  expect(await operator.runOnTerminal(deleteCommand, "yes\n", inProject("shop"))).toMatchObject({ code: 0 });
  await operator.until(listRemaining("shop"), /^$/);
  await operator.until("ls data/storage", /^$/);
});

test("data under an image's VOLUME starts with the image's files, survives a change, and is deleted on request", async () => {
  const cwd = join(host.directory, "projects", "stateful");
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

test("numbered lines come back once each across rotations, deploys and a kill, and a new app has none", async () => {
  const deploy = async (script: string) => {
    const command = ["sh", "-c", `${script}; sleep 3600`];
    const input = JSON.stringify({ services: { web: { image: "busybox:1.36", init: true, command } } });
    await operator.run("mkdir -p count; cd count; cat > compose.yaml; wherry compose up -d", { input });
  };
  // 10,000 such lines fill one of Docker's files.
  const print = (from: number, to: number) => `seq ${from} ${to} | sed 's/^/${"x".repeat(1000)} /'`;
  const untilLast = (line: string) => operator.until("wherry logs count/web --since 1h --tail 1", line);
  await deploy(print(1, 12_000));
  await untilLast(" 12000");
  await deploy(`until [ -e /go ]; do sleep 0.1; done; ${print(12_001, 24_000)}; touch /done`);
  await host.stopNode("SIGKILL");
  await operator.run(
    "docker exec $(docker ps -qlf name=k8s_web_.*_count_) sh -c 'touch /go; until [ -e /done ]; do sleep 0.1; done'",
  );
  await operator.startNode();
  await deploy(print(24_001, 24_001));
  await untilLast(" 24001");
  const all = await operator.try("wherry logs count/web --since 1h | sed 's/.* //' | cmp - <(seq 1 24001)");
  expect(all).toMatchObject({ code: 0, stderr: "" });
  const around = await operator.run("wherry logs count --regex ' 1234$' -C 1 -o json");
  expect(around.match(/(?<=x )\d+/g)).toEqual(["1233", "1234", "1235"]);
  await operator.run("wherry remove count/web --yes");
  await untilLast(" 24001");
  await operator.run("wherry remove count --volumes --yes");
  await deploy("echo new");
  await untilLast("new");
  expect((await operator.run("wherry logs count/web --since 1h")).trim()).toBe("new");
  await operator.run("wherry remove count --volumes --yes");
});

test("delete removes all of a project's objects, in every profile, and nothing else", async () => {
  await operator.run("wherry create configmap by-hand -n site");
  for (const project of projects) await operator.run(`wherry delete -n ${project} -f compose.yaml`, inProject(project));
  // Builds are remembered, with the owner's answers about their files.
  const kept: Partial<Record<Project, RegExp>> = {
    site: /^configmap\/by-hand\n$/,
    built: /^configmap\/wherry-builds\.built\n$/,
  };
  for (const project of projects) await operator.until(listRemaining(project), kept[project] ?? /^$/);
  await operator.until("docker ps --quiet", /^$/);
  expect(await operator.run("cat html/index.html", inProject("site"))).toBe("Ahoy from a folder\n");
});

test("uninstall removes the node's containers, links, rules and files, but keeps volume data", async () => {
  await operator.run(`${applyCommands.shop}; wherry rollout status deployment/web -n shop`, inProject("shop"));
  await host.stopNode("SIGTERM");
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
