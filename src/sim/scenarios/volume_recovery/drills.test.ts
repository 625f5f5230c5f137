/** Tests restore drills: the command, the schedule, and where their results are shown. */
import { expect } from "bun:test";
import type { SimCluster } from "../../workloads/deploys/sim_cluster.ts";
import { composeFile, scenario, service } from "../shop.test_support.ts";

const onNode = { host: "node", project: "shop" } as const;
const rowsPath = "/srv/db/rows";
const database = (fields: object) => service("db", { volumes: ["/srv/db:/data"], ...fields });

/** Deploys a database with a bind mount, and waits for the schedule's first backup. */
async function setUp(cluster: SimCluster, fields: object = {}, ...firstFlags: string[]) {
  const run = async (line: string, code: number, ...more: string[]) => {
    const result = await cluster.wherry(onNode, [...line.split(" "), ...more], 1_200_000);
    expect(result.code, `${line}: ${result.stdout}${result.stderr}`).toBe(code);
    return result.stdout + result.stderr;
  };
  const backUp = async (...flags: string[]) => {
    await run("backup schedule @yearly --to /mnt/backups", 0, ...flags);
    await cluster.sleep(40_000);
  };
  await cluster.node.files.writeFile(rowsPath, Buffer.from("orders"), 0o644);
  await cluster.writeProjectFiles(onNode, composeFile(database(fields)));
  await run("compose up -d", 0);
  await cluster.sleep(5000);
  await backUp(...firstFlags);
  const expectNoFork = async () => expect(await run("get namespaces,pv -o name", 0)).not.toMatch(/drill|fork/);
  return { run, backUp, expectNoFork };
}

scenario("a drill passes on a good backup, and fails on a damaged one and on an empty volume", async (_, cluster) => {
  const { run, backUp, expectNoFork } = await setUp(cluster, {
    labels: { "wherry.io/drill-command": '["sim", "exit", "0"]' },
  });
  const metrics = () => run("get --raw /metrics", 0);
  expect(await run("backup drill blog", 1)).toContain("blog");
  expect(await run("backup drill shop", 0)).toMatch(/^shop: passed in \w+, from wherry-/m);
  await expectNoFork();
  expect(await run("backup list", 0)).toMatch(/^shop +\w+ ago +\w+ +passed$/m);
  expect(await run("status", 0)).toMatch(/Drills: +shop: last restored \w+ ago$/m);
  expect(await metrics()).toMatch(/drill_last_success_timestamp_seconds\{namespace="shop",app="shop"\} [1-9]/);

  cluster.node.restic.isDamaged = true;
  expect(await run("backup drill", 1)).toMatch(/^shop: FAILED: .*is damaged/m);
  cluster.node.restic.isDamaged = false;
  expect(await run("status", 1)).toMatch(/last restored \w+ ago \(last drill: FAILED\)\nProblem: +the restore drill/);
  expect(await metrics()).toContain('drill_last_attempt_failed{namespace="shop",app="shop"} 1');

  cluster.node.files.files.delete(rowsPath);
  await backUp();
  expect(await run("backup drill shop", 1)).toContain(
    "/srv/db of shop came back empty, but had data in an earlier backup",
  );
  await expectNoFork();
});

scenario("a drill runs the app's check in the fork, and needs the app to start", async (_, cluster) => {
  const { run, backUp } = await setUp(cluster, { labels: { "wherry.io/drill-command": '["check"]' } });
  const checkedIn: string[] = [];
  cluster.node.docker.programs.set("check", ({ pod }) => {
    checkedIn.push(pod.namespace);
    return ["sim", "print", "no-orders", "exit", "7"];
  });
  const output = await run("backup drill shop", 1);
  for (const text of ["no-orders", "the check command of db failed with exit code 7"]) expect(output).toContain(text);
  expect(checkedIn).toEqual([expect.stringMatching(/^drill-/)]);

  await cluster.writeProjectFiles(onNode, composeFile(database({ command: "sim print corrupt sleep 5000 exit 1" })));
  await run("compose up -d", 0);
  await backUp();
  expect(await run("backup drill shop --timeout 20s", 1)).toMatch(/FAILED: db does not start[\s\S]*db \| corrupt/);
  expect(await run("get --raw /metrics", 0)).toContain('drill_last_attempt_failed{namespace="shop",app="shop"} 1');

  const labels = { "wherry.io/drill-command": '["check"]' };
  const caller = service("caller", {
    labels,
    volumes: ["/run/docker.sock:/run/docker.sock"],
    command: "sim sleep 5000 exit 1",
  });
  await cluster.writeProjectFiles(onNode, composeFile(caller, database({ labels })));
  await run("compose up -d", 0);
  await backUp();
  expect(await run("backup drill shop --timeout 20s", 1)).toContain("FAILED: the check command of db failed");
});

scenario("a small read-only mount comes from the backup, and a large one is named as missing", async (_, cluster) => {
  const { files, diskStats } = cluster.node;
  const keyPath = "/srv/conf/key";
  const key = async () => Buffer.from((await files.readFile(keyPath, 9)) ?? []).toString();
  await files.writeFile(keyPath, Buffer.from("old"), 0o644);
  const { run, backUp } = await setUp(cluster, { volumes: ["/srv/db:/data", "/srv/conf:/conf:ro"] });
  await files.writeFile(keyPath, Buffer.from("new"), 0o644);
  await run("restore /mnt/backups -n shop --in-place", 0);
  expect(await key()).toBe("new");
  await files.removeTree("/srv/conf");
  expect(await run("backup drill shop", 0)).toContain("Restored bind mount /srv/conf");
  await run("restore /mnt/backups -n shop", 0);
  expect(await key()).toBe("old");

  diskStats.usedBytesByPath.set("/srv/conf", 2 ** 30);
  await backUp();
  const missing = "the backup lacks the read-only mount /srv/conf, because it is read-only, and larger than 10 MiB";
  expect(await run("backup drill shop", 3)).toContain(`shop: not proven: ${missing}`);
  expect(await run("status", 0)).toContain(missing);
  expect(JSON.parse(await run("status -o json", 0)).drills).toMatchObject([{ result: "not-proven" }]);
  await files.removeTree("/srv/conf");
  expect(await run("restore /mnt/backups -n shop", 0)).toContain("NO DATA for bind mount /srv/conf");
});

scenario("a drill names an image that the owner has left out", async (_, cluster) => {
  const image = "registry.example.com/db:1";
  cluster.node.docker.addRegistryImage(image);
  const { run } = await setUp(cluster, { image }, "--no-public-images");
  expect(await run("backup drill shop", 3)).toMatch(/not proven: the backup lacks the image .*--no-public-images/);
});

scenario(
  "a drill proves another app's path and an image named by digest, but not a moved tag (slow)",
  async (_, cluster) => {
    const { run, backUp } = await setUp(cluster);
    const { docker } = cluster.node;
    const tag = "local:1";
    const digest = `registry.example.com/db@sha256:${"7".repeat(64)}`;
    docker.addImage(tag);
    docker.addRegistryImage("registry.example.com/db:1");
    const blog = { host: "node", project: "blog" } as const;
    const services = service("web", { volumes: ["/srv/db:/shared:ro", "/srv/blog:/data"] });
    await cluster.writeProjectFiles(blog, { "compose.yaml": JSON.stringify({ name: "blog", services }) });
    await cluster.wherry(blog, ["compose", "up", "-d"], 120_000);
    const containers = [tag, digest].map((image, at) => ({ name: `c${at}`, image }));
    const annotations = { "wherry.io/backup-dump-command": '["sim", "print", "rows", "exit", "0"]' };
    const labels = { app: "plain" };
    const spec = {
      selector: { matchLabels: labels },
      template: { metadata: { labels, annotations }, spec: { containers } },
    };
    const plain = { apiVersion: "apps/v1", kind: "Deployment", metadata: { name: "plain" }, spec };
    await run("create namespace plain", 0);
    await cluster.post("/apis/apps/v1/namespaces/plain/deployments", plain);
    await cluster.sleep(15_000);
    await backUp();
    expect(await run("backup drill blog", 0)).toContain("Restored bind mount /srv/db");
    docker.moveTag(tag);
    expect(await run("backup drill plain", 3)).toContain(`not proven: ${tag} is now another image`);
    await run("delete namespace plain", 0);
    await cluster.sleep(90_000);
    expect(docker.removeImage(docker.image(digest)?.id ?? "")).toBe(true);
    docker.pull = () => expect.unreachable("the registry is gone");
    await run("restore /mnt/backups -n plain", 0);
    await run("rollout status deployment/plain -n plain --timeout 60s", 0);
  },
);

scenario("a drill reads back dumps, and checks an archive without its key", async (_, cluster) => {
  const labels = { "wherry.io/backup-dump-command": '["sim", "print", "rows", "exit", "0"]' };
  const { run, backUp } = await setUp(cluster, { labels, volumes: [] });
  await backUp("--recipient", "age1g0yku2dkmfttkpazf2ygq7pu9dmsjar64gm3secctfdkth380sfq74u8v0");
  await run("backup drill shop --allow-egress a:b:c", 2);
  await run("backup schedule --allow-egress 192.0.2.7:443", 0);
  const drilling = run("backup drill shop", 0);
  await cluster.sleep(20_000);
  expect(await run("get namespaces -o json", 0)).toContain("192.0.2.7:443");
  const archive = /from (wherry-\S+)/.exec(await drilling)?.[1];
  cluster.node.restic.isDamaged = true;
  expect(await run("backup drill shop", 1)).toMatch(/FAILED: the dump of .* cannot be read back/);
  cluster.node.restic.isDamaged = false;
  await cluster.node.hostDisk.writeFileAtomic(`/mnt/backups/${archive}`, new Uint8Array());
  expect(await run("backup drill shop", 1)).toContain("does not match its checksum");
});

scenario("a change of only the drills keeps the last backup, and starts none", async (_, cluster) => {
  const { run } = await setUp(cluster);
  const state = async () => JSON.parse(await run("status -o json", 0)).backups;
  const before = await state();
  expect(before.last).toBeString();
  for (const flags of [
    "--drill @weekly",
    "--drill @weekly",
    "@yearly --drill @daily",
    "--allow-egress s3.example.com",
    "--no-drill",
  ]) {
    expect(await run(`backup schedule ${flags}`, 0)).not.toContain("backup starts");
    await cluster.sleep(20_000);
    expect(await state()).toEqual(before);
  }
  expect(await run("backup schedule --drill @weekly --keep 3", 0)).toContain("backup starts");
});

scenario("a drill checks the app's domains, also right after a change of the schedule", async (_, cluster) => {
  const { run, backUp } = await setUp(cluster, { ports: ["8080:80"] });
  await run("deploy --host shop.example.com --tls internal", 0);
  await backUp();
  await run("backup schedule --keep 3", 0);
  const drilling = cluster.wherry(onNode, ["backup", "drill", "shop"], 1_200_000);
  await cluster.sleep(40_000);
  expect(await run("get ingress -A", 0)).toMatch(/drill-shop-\w+\.invalid/);
  await drilling;
});

scenario("a scheduled drill survives a restart, and an interrupted one leaves nothing", async (_, cluster) => {
  const { run, backUp, expectNoFork } = await setUp(cluster);
  await cluster.wherry(onNode, ["backup", "drill"], 20_000);
  await cluster.sleep(20_000);
  await expectNoFork();
  expect(await run("backup schedule --drill often", 2)).toContain('invalid --drill "often"');
  await backUp("--drill", "@every 2m");
  expect(await run("status", 0)).toContain('none yet, scheduled for "@every 2m"');
  await cluster.sleep(110_000);
  expect(await run("get namespaces -o name", 0)).toContain("drill-shop");
  await cluster.restartServer();
  for (let tries = 0; tries < 30 && !(await run("backup list", 0)).includes("passed"); tries++)
    await cluster.sleep(10_000);
  expect(await run("status", 0)).toContain("shop: last restored");
  await cluster.sleep(15_000);
  await expectNoFork();
  expect(await run("backup schedule --keep 3", 0)).toContain("restore drills");
  expect(await run("backup schedule --no-drill", 0)).not.toContain("restore drills");
});

scenario("a drill is skipped if no node has room for a second copy", async (_, cluster) => {
  const { stdout: cpus } = await cluster.wherry(onNode, ["get", "nodes", "-o", "jsonpath={..capacity.cpu}"], 10_000);
  const { run } = await setUp(cluster, { deploy: { resources: { reservations: { cpus: `${Number(cpus) * 0.6}` } } } });
  expect(await run("backup drill shop --timeout 20s", 3)).toContain("there is no room for db");
});
