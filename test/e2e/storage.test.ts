/** Tests that a volume survives restarts of its pod, of Wherry and of the host, and is deleted with its PVC. */
import { afterAll, beforeAll, expect, setDefaultTimeout, test } from "bun:test";
import { existsSync, readdirSync, statSync } from "node:fs";
import { join } from "node:path";
import { eventually, must } from "./support/command.ts";
import { DockerInNamespace } from "./support/docker_in_namespace.ts";

setDefaultTimeout(180_000);

const statefulSet = `
apiVersion: apps/v1
kind: StatefulSet
metadata: {name: db}
spec:
  serviceName: db
  selector: {matchLabels: {app: db}}
  template:
    metadata: {labels: {app: db}}
    spec:
      terminationGracePeriodSeconds: 1
      securityContext: {runAsUser: 1000, runAsGroup: 3000, fsGroup: 2000}
      containers:
      - name: db
        image: busybox
        imagePullPolicy: IfNotPresent
        # It may write, also in a part of the volume that is not there yet.
        command: [sh, -c, 'echo started >>/data/log && touch /part/file && exec sleep 3600']
        volumeMounts: [{name: data, mountPath: /data}, {name: data, mountPath: /part, subPath: a/b}]
  volumeClaimTemplates:
  - metadata: {name: data}
    spec: {accessModes: [ReadWriteOnce], resources: {requests: {storage: 1Gi}}}
`;

let host: DockerInNamespace;
const kubectl = async (...args: string[]) => {
  const { code, stdout, stderr } = await host.kubectl(args);
  if (code !== 0) throw new Error(`kubectl ${args.join(" ")}: ${stderr}`);
  return stdout;
};
const starts = async () =>
  (await host.kubectl(["exec", "db-0", "--", "cat", "/data/log"])).stdout.split("\n").length - 1;

beforeAll(async () => {
  host = await DockerInNamespace.create("wherry-storage");
  await host.startDocker();
  await host.importImage("busybox:latest");
  await host.startNode();
}, 400_000);

afterAll(async () => {
  await host?.destroy();
}, 120_000);

test("a StatefulSet's volume survives restarts of its pod, Wherry and Docker, and is removed with its claim", async () => {
  expect((await host.kubectl(["apply", "-f", "-"], statefulSet)).stderr).toBe("");
  await eventually("the first start", async () => (await starts()) === 1, 60_000);
  const storage = join(host.directory, "data", "storage");
  const [volumeDirectory = ""] = readdirSync(storage);
  expect(volumeDirectory).toMatch(/^pvc-[0-9a-f-]{36}_default_data-db-0$/);
  // Other users of the host cannot enter the directory. The pod's fsGroup owns the volume's files.
  expect(statSync(storage).mode & 0o777).toBe(0o700);
  expect(statSync(join(storage, volumeDirectory, "log")).gid).toBe(2000);
  expect(await kubectl("exec", "db-0", "--", "ls", "/data/a/b")).toBe("file\n");

  await kubectl("delete", "pod", "db-0");
  await eventually("the second start", async () => (await starts()) === 2, 60_000);

  await host.stopNode("SIGKILL");
  await host.stopDocker();
  await host.startDocker();
  await host.startNode();
  await eventually("the third start", async () => (await starts()) === 3, 60_000);
  const { stdout } = await host.wherry("describe", "pvc", "data-db-0");
  expect(stdout).toContain(`${storage}/${volumeDirectory} on node wherry-storage`);

  await kubectl("delete", "pvc", "data-db-0", "--wait=false");
  expect(existsSync(join(storage, volumeDirectory, "log"))).toBe(true);
  await kubectl("delete", "statefulset", "db");
  await eventually("the data to be removed", () => !existsSync(join(storage, volumeDirectory)), 60_000);
  await eventually("the volume to be removed", async () => (await kubectl("get", "pv", "-o", "name")) === "", 30_000);
});

test("a deleted namespace is undeleted with its StatefulSet's data, and a purge frees the disk", async () => {
  const trash = join(host.directory, "data", "storage", ".trash");
  const log = async () => (await host.kubectl(["-n", "shop", "exec", "db-0", "--", "cat", "/data/log"])).stdout;
  const lines = async () => (await log()).split("\n").length - 1;
  await kubectl("create", "namespace", "shop");
  expect((await host.kubectl(["-n", "shop", "apply", "-f", "-"], statefulSet)).stderr).toBe("");
  await eventually("the first start", async () => (await lines()) === 1, 60_000);
  await kubectl("delete", "namespace", "shop", "--wait=false");
  expect((await host.wherry("undelete", "namespace", "shop")).stdout).toContain("data-db-0 is bound to its data");
  await eventually("a second start on the same data", async () => (await lines()) === 2, 60_000);

  // The claim of the previous test is still in the trash.
  expect((await host.wherry("undelete", "--list")).stdout).toContain("pvc/data-db-0");
  expect((await host.wherry("volume", "purge", "--all")).stderr).toContain("use --yes");
  expect(readdirSync(trash)).toHaveLength(2);
  expect((await host.wherry("volume", "purge", "--all", "--yes")).stdout).toContain("pvc/data-db-0 purged");
  expect(readdirSync(trash)).toEqual([]);
});

test("the content of a Secret volume is never written to disk in plain text", async () => {
  await kubectl("create", "secret", "generic", "key", "--from-literal=word=a-word-that-nobody-else-writes");
  const pod = {
    apiVersion: "v1",
    kind: "Pod",
    metadata: { name: "reader" },
    spec: {
      terminationGracePeriodSeconds: 1,
      containers: [
        {
          name: "reader",
          image: "busybox",
          imagePullPolicy: "IfNotPresent",
          command: ["sleep", "3600"],
          volumeMounts: [{ name: "key", mountPath: "/key" }],
        },
      ],
      volumes: [{ name: "key", secret: { secretName: "key" } }],
    },
  };
  expect((await host.kubectl(["create", "-f", "-"], JSON.stringify(pod))).stderr).toBe("");
  await kubectl("wait", "pod/reader", "--for=condition=Ready", "--timeout=60s");
  expect(await kubectl("exec", "reader", "--", "cat", "/key/word")).toBe("a-word-that-nobody-else-writes");
  const data = join(host.directory, "data");
  // -xdev keeps the search on the disk's file system, and out of the tmpfs mounts.
  const found = await must("sh", [
    "-c",
    `find "$1" -xdev -type f -exec grep -l a-word-that-nobody-else-writes {} + || true`,
    "sh",
    data,
  ]);
  expect(found).toBe("");
});
