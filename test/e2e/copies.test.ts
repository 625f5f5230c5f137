/** Takes one small app through a fork, a restore, a drill, a rehearsal and an update, with Docker and restic. */
import { afterAll, beforeAll, expect, setDefaultTimeout, test } from "bun:test";
import { mkdir, writeFile } from "node:fs/promises";
import { join } from "node:path";
import { ArchiveRegistry } from "./support/archive_registry.ts";
import { eventually } from "./support/command.ts";
import { DockerInNamespace } from "./support/docker_in_namespace.ts";
import { executable } from "./support/node_under_test.ts";

setDefaultTimeout(300_000);

let host: DockerInNamespace;
let registry: ArchiveRegistry;

const passphrase = "a passphrase made for the test";

async function wherry(line: string, expectedCode = 0): Promise<string> {
  const env = { WHERRY_BACKUP_PASSPHRASE: passphrase };
  const options = { cwd: host.directory, env, timeoutMs: 280_000 };
  const args = line.split(" ").map((word) => word.replaceAll("_", " "));
  const { code, stdout, stderr } = await host.client(executable, args, options);
  expect(code, `${line}: ${stdout}${stderr}`).toBe(expectedCode);
  return stdout + stderr;
}

const rowsIn = (namespace: string) => wherry(`exec -n ${namespace} deploy/web -- cat /data/rows`);

beforeAll(async () => {
  host = await DockerInNamespace.create(`copies-${process.pid}`);
  registry = new ArchiveRegistry(host.name);
  await host.startDocker();
  await host.importImage("busybox:1.36");
  const docker = ["docker", "-H", `unix://${host.socket}`];
  const versions = ["first", "broken", "patched"];
  await host.inside(...docker, "create", "--name", "base", "busybox:1.36", "true");
  for (const one of versions) await host.inside(...docker, "commit", "-c", `ENV VERSION=${one}`, "base", `shop:${one}`);
  const images = versions.map((one) => `shop:${one}`);
  await registry.start(join(host.directory, "registry"), [...docker, "save", ...images]);
  await host.inside(...docker, "rmi", ...images);
  await registry.moveTag("shop:1", "shop:first");
  await host.startNode();

  const common = { image: "127.0.0.1:5000/shop:1", volumes: ["data:/data"], stop_signal: "SIGKILL" };
  const migration =
    "grep -qs $$VERSION /data/rows || echo $$VERSION >>/data/rows; xargs </data/rows; [ $$VERSION != broken ]";
  const depends_on = { migrate: { condition: "service_completed_successfully" } };
  const services = {
    migrate: { ...common, command: ["sh", "-c", migration] },
    web: { ...common, depends_on, restart: "always", expose: [8080], command: "httpd -f -p 8080 -h /data" },
  };
  for (const name of ["shop", "backups"]) await mkdir(join(host.directory, name));
  await writeFile(join(host.directory, "shop/compose.yaml"), JSON.stringify({ services, volumes: { data: {} } }));
  await wherry("deploy shop --host shop.home.arpa --tls internal --probe /rows");
  await wherry(`backup schedule @yearly --volumes --to ${join(host.directory, "backups")}`);
  await eventually("the first backup", async () => /^last: \d/m.test(await wherry("backup schedule")), 120_000);
});

afterAll(async () => {
  registry?.stop();
  await host?.destroy();
});

test("a fork has the data, and its writes stay in it", async () => {
  await wherry("fork shop copy");
  expect(await rowsIn("copy")).toBe("first\n");
  await wherry("exec -n copy deploy/web -- rm /data/rows");
  expect(await rowsIn("shop")).toBe("first\n");
  await wherry("fork delete copy");
});

test("a new server that has only the backup serves the site with its data", async () => {
  const fresh = await DockerInNamespace.create(`fresh-${process.pid}`);
  try {
    await fresh.startDocker();
    const program = ["env", `WHERRY_BACKUP_PASSPHRASE=${passphrase}`, executable];
    await fresh.startNode({ program, flags: ["--restore", join(host.directory, "backups")], timeoutMs: 120_000 });
    const curl = ["-sk", "-m", "5", "--noproxy", "*", "--resolve", "shop.home.arpa:443:192.0.2.10"];
    const readRows = async () => (await fresh.client("curl", [...curl, "https://shop.home.arpa/rows"])).stdout;
    await eventually("the site on the new server", async () => (await readRows()) === "first\n", 120_000);
  } finally {
    await fresh.destroy();
  }
});

test("a drill passes, while a rehearsal keeps a broken image from production", async () => {
  await registry.moveTag("shop:1", "shop:broken");
  const [drill, rehearsal] = await Promise.all([
    wherry("backup drill shop"),
    wherry("deploy --name shop --pull --rehearse", 1),
  ]);
  expect(drill).toContain("passed");
  expect(rehearsal).toMatch(/rehearsal of shop has failed[\s\S]*first broken/);
  expect(await rowsIn("shop")).toBe("first\n");
});

test("an automatic update deploys the next image, and leaves no copy (slow)", async () => {
  await registry.moveTag("shop:1", "shop:patched");
  await wherry("deploy --name shop --auto-update @every_5s");
  const isUpdated = async () => {
    await Bun.sleep(2000);
    return (await wherry("exec -n shop deploy/web -- env")).includes("VERSION=patched");
  };
  await eventually("the update", isUpdated, 280_000);
  expect(await rowsIn("shop")).toBe("first\npatched\n");
  expect(await wherry("get namespaces -l wherry.io/fork-of -o name")).not.toContain("namespace/");
});
