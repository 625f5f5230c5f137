/**
 * Runs the commands of docs/guides/backup-and-restore.md and what-survives.md, and checks the data afterwards. The
 * first host is backed up, restored in parts and uninstalled. The second restores the cluster, and tests the trash.
 */
import { afterAll, beforeAll, expect, setDefaultTimeout } from "bun:test";
import { mkdtemp, readdir, rm, writeFile } from "node:fs/promises";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { installMissing } from "../../scripts/docker.ts";
import { eventually } from "./support/command.ts";
import { DocPage } from "./support/doc_page.ts";
import { DockerInNamespace } from "./support/docker_in_namespace.ts";
import { dependentSteps } from "./support/steps.ts";
import { UserShell } from "./support/user_shell.ts";

setDefaultTimeout(600_000);

const directory = await mkdtemp(join(tmpdir(), "wherry-guide-"));
const backups = join(directory, "backups");
const scheduled = join(directory, "scheduled");
const bindMount = join(directory, "blog/pgdata");
const passphrase = "correct horse battery staple";
const paths = { "/mnt/backups": backups, SOURCE: backups, "/root/passphrase": join(directory, "passphrase") };
const guide = new DocPage("guides/backup-and-restore", paths);
const survival = new DocPage("guides/what-survives", paths);

const hosts: DockerInNamespace[] = [];
let original: UserShell;
let replacement: UserShell;

const command = '[sh, -c, "trap exit TERM; sleep 9999 & wait"]';
const claimSpec = "accessModes: [ReadWriteOnce], resources: {requests: {storage: 64Mi}}";

/** The image has no PostgreSQL, so `pg_dumpall` is a script that prints the volume's file. */
const shop = `
apiVersion: v1
kind: ConfigMap
metadata: {name: tools}
data: {pg_dumpall: "#!/bin/sh\\necho dump of $(cat /data/file)"}
---
apiVersion: v1
kind: PersistentVolumeClaim
metadata: {name: data}
spec: {${claimSpec}}
---
apiVersion: apps/v1
kind: Deployment
metadata: {name: web}
spec:
  selector: {matchLabels: {app: web}}
  template:
    metadata: {labels: {app: web}}
    spec:
      containers: [{name: web, image: "shop:1", command: ${command}, volumeMounts: [{name: data, mountPath: /data}]}]
      volumes: [{name: data, persistentVolumeClaim: {claimName: data}}]
---
apiVersion: apps/v1
kind: StatefulSet
metadata: {name: db}
spec:
  selector: {matchLabels: {app: db}}
  volumeClaimTemplates: [{metadata: {name: data}, spec: {${claimSpec}}}]
  template:
    metadata:
      labels: {app: db}
      ${guide.yaml("backup-dump-command").replaceAll("\n", "\n      ")}
    spec:
      containers:
        - name: db
          image: shop:1
          command: ${command}
          volumeMounts: [{name: data, mountPath: /data}, {name: tools, mountPath: /usr/local/bin}]
      volumes: [{name: tools, configMap: {name: tools, defaultMode: 0755}}]`;

const blog = `services: {app: {image: "shop:1", command: ${command}, volumes: ["./pgdata:/data"]}}`;

const vault = `
apiVersion: v1
kind: PersistentVolumeClaim
metadata: {name: vault}
spec: {storageClassName: replicated, ${claimSpec}}
---
apiVersion: v1
kind: Pod
metadata: {name: vault}
spec:
  containers: [{name: vault, image: "shop:1", command: ${command}, volumeMounts: [{name: data, mountPath: /data}]}]
  volumes: [{name: data, persistentVolumeClaim: {claimName: vault}}]`;

/** A file in a container: the arguments of `wherry exec`, and its path. */
type PodFile = readonly [pod: string, path: string];
const files = {
  web: ["-n shop deploy/web", "/data/file"],
  db: ["-n shop db-0", "/data/file"],
  bindMount: ["-n blog deploy/app", "/data/file"],
  imageVolume: ["-n blog deploy/app", "/state/file"],
} as const satisfies Record<string, PodFile>;

/** Waits for the pod, which may be starting. */
const write = (shell: UserShell, [pod, path]: PodFile, text: string) =>
  shell.until(`wherry exec ${pod} -- sh -c 'echo ${text} >${path}; echo done'`, "done");
const untilFileHas = (shell: UserShell, [pod, path]: PodFile, text: string) =>
  shell.until(`wherry exec ${pod} -- cat ${path}`, new RegExp(`^${text}\n$`));

async function writeAll(shell: UserShell, version: string): Promise<void> {
  for (const [name, file] of Object.entries(files)) await write(shell, file, `${name} ${version}`);
}

async function untilAllHave(shell: UserShell, version: string): Promise<void> {
  for (const [name, file] of Object.entries(files)) await untilFileHas(shell, file, `${name} ${version}`);
}

const archivesIn = async (destination: string) => (await readdir(destination)).filter((name) => name.endsWith(".age"));

/** Runs a `wherry up` command in the background, with the test host's flags. */
async function restoreCluster(shell: UserShell, line: string): Promise<void> {
  expect(line).toStartWith("wherry up ");
  await shell.startNode(line.split(" ").slice(2));
  await eventually("the restore", () => shell.host.nodeLog().includes("the restore has finished"), 300_000);
}

async function createHost(name: string): Promise<UserShell> {
  const host = await DockerInNamespace.create(name);
  hosts.push(host);
  await host.startDocker();
  return UserShell.at(host, { WHERRY_BACKUP_PASSPHRASE: passphrase });
}

beforeAll(async () => {
  installMissing({ restic: "restic", age: "age", btrfs: "btrfs-progs" }, console.error);
  [original, replacement] = await Promise.all([createHost("wherry-guide1"), createHost("wherry-guide2")]);
  await original.host.importImage("busybox:1.36");
  await original.run(`
    mkdir -p ${backups} ${scheduled} ${bindMount}; echo ${passphrase} >${paths["/root/passphrase"]}
    docker commit --change 'VOLUME /state' $(docker create --name base busybox:1.36 sh) shop:1; docker rm base`);
  await original.startNode();
  await writeFile(join(directory, "blog/compose.yaml"), blog);
  await original.run("wherry create namespace shop; wherry apply -n shop -f -", { input: shop });
  await original.run("wherry compose up -d", { cwd: join(directory, "blog") });
  await writeAll(original, "saved");
}, 600_000);

afterAll(async () => {
  await Promise.all(hosts.map((host) => host.destroy()));
  await rm(directory, { recursive: true, force: true });
}, 400_000);

const step = dependentSteps(() => {
  for (const host of hosts) console.error(`--- ${host.name}\n${host.nodeLog().slice(-4000)}`);
});

step("a backup is created, listed and verified", async () => {
  await original.run(guide.command("backup now"));
  const [archive = "no archive"] = await archivesIn(backups);
  expect(await original.run(guide.command("backup list /"))).toContain(archive);
  expect(await original.run(guide.command("backup list --volumes"))).toMatch(/data-db-0 .* ago/);
  await original.run(guide.command("backup verify", { "wherry-20261123T120000Z.tar.gz.age": archive }));
});

step("age and restic read the backup without Wherry", async () => {
  const [archive = "no archive"] = await archivesIn(backups);
  const script = guide.script("RESTIC_PASSWORD", {
    "-i KEY ": "",
    "wherry-20261123T120000Z": archive.replace(".tar.gz.age", ""),
    "/srv/shop/pgdata": bindMount,
    "/tmp/": `${directory}/`,
  });
  // age reads a passphrase only from a terminal.
  const result = await original.runOnTerminal(`set -e; ${script}`, `${passphrase}\n`);
  expect(result).toMatchObject({ code: 0, stdout: expect.stringContaining("Loaded image: shop:1") });
  expect(await original.run("cat data/*/file pgdata/pgdata/file backups/db.sql", { cwd: directory })).toBe(
    "web saved\nbindMount saved\ndump of db saved\n",
  );
});

step("a restore brings back missing objects, and a volume as a new claim", async () => {
  await writeAll(original, "changed");
  await original.run("wherry delete -n shop deployment web");
  await original.run(guide.command("wherry restore"));
  await untilFileHas(original, files.web, "web changed");

  await original.run(guide.command("--new-name data-old", { "2d": "1s" }));
  expect(await original.run("cat data/storage/*_data-old/file")).toBe("web saved\n");
  await original.run("wherry delete -n shop pvc data-old");
  await original.until("grep -rh saved data/storage/.trash", "web saved");
});

step("an uninstall removes the objects and keys, and keeps and names all data", async () => {
  await original.run("wherry apply -f -", { input: vault });
  await writeAll(original, "newest");
  await write(original, ["vault", "/data/file"], "replicated");
  // This volume is anonymous, as are the image volumes of Compose services that an earlier release started.
  await write(original, ["vault", "/state/file"], "anonymous");
  const volume = await original.run("wherry get pvc vault -o 'jsonpath={.spec.volumeName}'");
  await original.host.stopNode("SIGTERM");
  const output = await original.run(`${survival.inline("wherry uninstall")} --yes --data-dir data`);

  expect(await original.run("ls -A data; docker ps --all --quiet")).toBe("pool.img\nstorage\n");
  expect(await original.run(`cat data/storage/*_shop_data{,-db-0}/file ${bindMount}/file`)).toBe(
    "web newest\ndb newest\nbindMount newest\n",
  );
  expect(await original.run("grep -rh saved data/storage/.trash")).toBe("web saved\n");
  const mount = survival.inline("mount -o", { "pool.img": "data/pool.img", "/mnt": "mnt" });
  const data = survival.inline("/mnt/volumes/", { "/mnt": "mnt", VOLUME: volume });
  expect(await original.run(`mkdir mnt; unshare --mount sh -ec '${mount}; cat ${data}/file'`)).toBe("replicated\n");
  expect(await original.run(survival.inline("docker image ls"))).toContain("shop");
  expect(await original.run("cat docker/volumes/*/_data/file | sort")).toBe("anonymous\nimageVolume newest\n");
  const dockerVolumes = (await original.run(`${survival.inline("docker volume ls")} --quiet`)).trim().split("\n");
  for (const kept of ["data/storage.", "data/storage/.trash", "data/pool.img", ...dockerVolumes])
    expect(output).toContain(kept);
});

step("a cluster restore under the same node name keeps the data that the uninstall left", async () => {
  const passphraseFlag = `--restore-passphrase-file ${paths["/root/passphrase"]}`;
  await restoreCluster(original, `${survival.inline("up --restore")} ${passphraseFlag}`);
  await untilAllHave(original, "newest");
  await original.host.stopNode("SIGTERM");
});

step("a new host restores the cluster with its volumes, bind mounts and images", async () => {
  // The two hosts share a file system.
  await rm(bindMount, { recursive: true });
  await restoreCluster(replacement, guide.command("up --restore"));
  await untilAllHave(replacement, "saved");
});

step("a volume is restored in place, and the restore is undone", async () => {
  await writeAll(replacement, "newest");
  await replacement.run(guide.command("--volume data --in-place"));
  await untilFileHas(replacement, files.web, "web saved");
  await untilFileHas(replacement, files.db, "db newest");
  await replacement.run(guide.inline("undelete pvc data "));
  await untilFileHas(replacement, files.web, "web newest");
});

const untilInTrash = (pattern: RegExp) => replacement.until(guide.command("undelete --list"), pattern);

step("a deleted namespace and a deleted claim come back with their newest data", async () => {
  await replacement.run("wherry delete namespace shop");
  await untilInTrash(/namespace/);
  await replacement.run(guide.command("undelete namespace"));
  await untilAllHave(replacement, "newest");

  await replacement.run("wherry scale -n shop statefulset db --replicas 0; wherry delete -n shop pvc data-db-0");
  await untilInTrash(/data-db-0/);
  await replacement.run(guide.command("undelete pvc"));
  await replacement.run("wherry scale -n shop statefulset db --replicas 1");
  await untilFileHas(replacement, files.db, "db newest");
});

step("--replace swaps a StatefulSet's new claim with the deleted one, and swaps them back", async () => {
  await replacement.run("wherry scale -n shop statefulset db --replicas 0; wherry delete -n shop pvc data-db-0");
  await replacement.run("wherry scale -n shop statefulset db --replicas 1");
  await write(replacement, files.db, "started empty");
  for (const text of ["db newest", "started empty"]) {
    await replacement.run(guide.command("--replace"));
    await untilFileHas(replacement, files.db, text);
  }
});

step("a purge deletes the data", async () => {
  const untilGone = (text: string) => replacement.until(`grep -rq '${text}' data/storage || echo gone`, "gone");
  expect(await replacement.runOnTerminal(guide.command("purge pvc"), "yes\n")).toMatchObject({ code: 0 });
  await untilGone("db newest");
  await replacement.run("wherry delete namespace shop");
  expect(await replacement.runOnTerminal(guide.command("purge namespace"), "yes\n")).toMatchObject({ code: 0 });
  await untilGone("web newest");
  await replacement.run("wherry compose down -v", { cwd: join(directory, "blog") });
  await untilInTrash(/blog/);
  await replacement.run(guide.command("purge --all"));
  expect(await replacement.run(guide.command("undelete --list"))).not.toContain("blog");
});

// This runs when no volume is left, because each change starts a backup.
step("a schedule takes a backup, and is changed and turned off", async () => {
  await replacement.run(guide.command("0 3 * * *", { "/mnt/backups": scheduled }));
  const show = guide.command("backup schedule");
  const first = await replacement.until(show, /^last: /m);
  expect(first).toContain("the 14 newest");
  expect(first).toContain((await archivesIn(scheduled))[0] ?? "no archive");
  await replacement.run(guide.command("--keep-daily", { "/mnt/backups": scheduled }));
  expect(await replacement.run(show)).toContain("the 24 newest, 7 daily, 4 weekly and 6 monthly");
  await replacement.run(guide.command("--keep 30"));
  expect(await replacement.run(show)).toContain("the 30 newest, 7 daily");
  await replacement.run(guide.command("--off"));
  expect(await replacement.run(show)).toContain("No backups are scheduled");
});

step("every command in the pages' code blocks has run", () => {
  expect([...guide.unusedCommands(), ...survival.unusedCommands()]).toEqual([]);
});
