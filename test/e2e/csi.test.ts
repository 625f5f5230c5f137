/** Tests a CSI driver on a real node: its sockets, its mounts and the pods that use them, across a Wherry restart. */
import { afterAll, beforeAll, expect, setDefaultTimeout, test } from "bun:test";
import { existsSync } from "node:fs";
import { mkdir, readdir, rm } from "node:fs/promises";
import { dirname, join } from "node:path";
import { realClock } from "../../src/env/real/clock.ts";
import { TestDriver } from "../../src/node/csi/csi_driver.test_support.ts";
import { KubeletRoot } from "../../src/node/kubelet_root.ts";
import type { GrpcMethods, GrpcServer } from "../../src/protocols/grpc/grpc.ts";
import { serveGrpc } from "../../src/protocols/grpc/server.ts";
import { silentLog } from "../../src/store/log.test_support.ts";
import { capture, eventually, must } from "./support/command.ts";
import { NodeUnderTest } from "./support/node_under_test.ts";

setDefaultTimeout(120_000);

let node: NodeUnderTest;
let kubeletRoot: KubeletRoot;
let storage: string;
const servers: GrpcServer[] = [];

async function serve(path: string, methods: GrpcMethods): Promise<void> {
  await mkdir(dirname(path), { recursive: true });
  servers.push(await serveGrpc({ listen: { path }, tls: undefined, methods, log: silentLog, clock: realClock }));
}

const driver = new TestDriver({
  clock: realClock,
  mounts: {
    async mount(source, target) {
      const [from, to] = [join(storage, source), kubeletRoot.toHostPath(target)];
      for (const path of [from, to]) await mkdir(path, { recursive: true });
      await must("mount", ["--bind", from, to]);
    },
    async unmount(target) {
      await capture("umount", [kubeletRoot.toHostPath(target)]);
    },
  },
});

beforeAll(async () => {
  node = await NodeUnderTest.start();
  kubeletRoot = new KubeletRoot(node.dataDir);
  storage = join(node.directory, "storage");
  await serve(kubeletRoot.toHostPath(driver.socket), driver.nodeServiceMethods);
  await serve(join(kubeletRoot.pluginRegistryDir, "boats.example.com-reg.sock"), driver.registrarMethods);
}, 400_000);

afterAll(async () => {
  await node?.stop("SIGTERM");
  await node?.uninstall();
  for (const server of servers) await server.close(0);
  if (node !== undefined) await rm(node.directory, { recursive: true, force: true });
}, 120_000);

const apply = (...objects: object[]) =>
  node.mustKubectl(["apply", "-f", "-"], { input: objects.map((object) => JSON.stringify(object)).join("\n---\n") });
const ready = (pod: string) => node.mustKubectl(["wait", "--for=condition=Ready", `pod/${pod}`, "--timeout=60s"]);

const pod = (name: string, command: string) => ({
  apiVersion: "v1",
  kind: "Pod",
  metadata: { name },
  spec: {
    terminationGracePeriodSeconds: 0,
    containers: [
      {
        name: "main",
        image: "busybox:1.36",
        command: ["sh", "-c", `${command}; sleep 10000`],
        volumeMounts: [{ name: "v", mountPath: "/v" }],
      },
    ],
    volumes: [{ name: "v", persistentVolumeClaim: { claimName: "data" } }],
  },
});

test("a CSI volume keeps its data across pods and a Wherry restart, and is unmounted when unused", async () => {
  await eventually("the driver in CSINode", async () =>
    (await node.mustKubectl(["get", "csinode", node.nodeName, "-o", "yaml"])).includes(driver.name),
  );
  const commonSpec = { accessModes: ["ReadWriteOnce"], storageClassName: "" };
  await apply(
    {
      apiVersion: "storage.k8s.io/v1",
      kind: "CSIDriver",
      metadata: { name: driver.name },
      spec: { attachRequired: false },
    },
    {
      apiVersion: "v1",
      kind: "PersistentVolume",
      metadata: { name: "data" },
      spec: { ...commonSpec, capacity: { storage: "1Gi" }, csi: { driver: driver.name, volumeHandle: "hold-1" } },
    },
    {
      apiVersion: "v1",
      kind: "PersistentVolumeClaim",
      metadata: { name: "data" },
      spec: { ...commonSpec, volumeName: "data", resources: { requests: { storage: "1Gi" } } },
    },
    pod("first", "echo rum > /v/cargo"),
  );
  await ready("first");
  expect(await readdir(join(storage, "volumes", "hold-1"))).toEqual(["cargo"]);

  await node.stop("SIGTERM");
  await node.launch();
  await node.mustKubectl(["delete", "pod", "first"]);
  await apply(pod("second", "true"));
  await ready("second");
  expect(await node.mustKubectl(["exec", "second", "--", "cat", "/v/cargo"])).toBe("rum\n");
  await node.mustKubectl(["delete", "pod", "second"]);
  await eventually(
    "the volume to be unmounted",
    async () => !(await must("cat", ["/proc/mounts"])).includes("kubernetes.io~csi"),
  );
  expect(await readdir(join(storage, "volumes", "hold-1"))).toEqual(["cargo"]);
});

test("a privileged pod's mount under /var/lib/kubelet propagates to the host and to other pods", async () => {
  const mountPoint = "/var/lib/kubelet/plugins/boats.example.com/shared";
  const podWithPropagation = (name: string, mountPropagation: string, privileged: boolean, command: string) => ({
    apiVersion: "v1",
    kind: "Pod",
    metadata: { name },
    spec: {
      terminationGracePeriodSeconds: 0,
      containers: [
        {
          name: "main",
          image: "busybox:1.36",
          command: ["sh", "-c", `${command}; sleep 10000`],
          securityContext: { privileged },
          volumeMounts: [{ name: "v", mountPath: dirname(mountPoint), mountPropagation }],
        },
      ],
      volumes: [{ name: "v", hostPath: { path: dirname(mountPoint), type: "Directory" } }],
    },
  });
  await apply(podWithPropagation("guest", "HostToContainer", false, "true"));
  await ready("guest");
  const mount = `mkdir -p ${mountPoint} && mount -t tmpfs none ${mountPoint} && echo rum > ${mountPoint}/cargo`;
  await apply(podWithPropagation("driver", "Bidirectional", true, mount));
  await ready("driver");
  const hostFile = join(kubeletRoot.toHostPath(mountPoint), "cargo");
  await eventually("the file on the host", () => existsSync(hostFile));
  expect(await node.mustKubectl(["exec", "guest", "--", "cat", `${mountPoint}/cargo`])).toBe("rum\n");
  await node.mustKubectl(["exec", "driver", "--", "umount", mountPoint]);
  expect(existsSync(hostFile)).toBe(false);
  await node.mustKubectl(["delete", "pod", "guest", "driver"]);
});
