/** Tests a device plugin, image volumes and env files on a real node. */
import { afterAll, beforeAll, expect, setDefaultTimeout, test } from "bun:test";
import { rm } from "node:fs/promises";
import { realClock } from "../../src/env/real/clock.ts";
import { createPluginSockets } from "../../src/env/real/net/plugin_sockets.ts";
import { callPlugin } from "../../src/node/csi/plugin_call.ts";
import { TestPlugin, widgetResource } from "../../src/node/devices/device_plugin.test_support.ts";
import { podResources } from "../../src/node/devices/messages.ts";
import { KubeletRoot } from "../../src/node/kubelet_root.ts";
import { silentLog } from "../../src/store/log.test_support.ts";
import { eventually } from "./support/command.ts";
import { NodeUnderTest } from "./support/node_under_test.ts";

setDefaultTimeout(120_000);

const sockets = createPluginSockets({ clock: realClock, log: silentLog });
const plugin = new TestPlugin();
let node: NodeUnderTest;
let server: { close(): Promise<void> } | undefined;

beforeAll(async () => {
  node = await NodeUnderTest.start();
}, 400_000);

afterAll(async () => {
  await server?.close();
  await node?.stop("SIGTERM");
  await node?.uninstall();
  if (node !== undefined) await rm(node.directory, { recursive: true, force: true });
}, 120_000);

const shell = (name: string, script: string) => ({ name, image: "busybox:1.36", command: ["sh", "-c", script] });
const create = (name: string, spec: object) => {
  const pod = {
    apiVersion: "v1",
    kind: "Pod",
    metadata: { name },
    spec: { terminationGracePeriodSeconds: 0, ...spec },
  };
  return node.mustKubectl(["create", "-f", "-"], { input: JSON.stringify(pod) });
};
const prints = (args: string[], text: string) =>
  eventually(`kubectl ${args.join(" ")} to print ${text}`, async () =>
    (await node.kubectl(args)).stdout.includes(text),
  );

test("a pod gets a plugin's device, and keeps it when the plugin dies", async () => {
  const root = new KubeletRoot(node.dataDir);
  server = await sockets.listen(`${root.devicePluginsDir}/widget.sock`, plugin.methods);
  await plugin.register(sockets.connect(`${root.devicePluginsDir}/kubelet.sock`));
  const script = 'echo "$WIDGETS $(head -c 3 /dev/widget-a | wc -c) $(head -c 4 /widget.conf)"; sleep 1000';
  await create("widget", {
    containers: [{ ...shell("main", script), resources: { limits: { [widgetResource]: "1" } } }],
  });
  await prints(["logs", "widget"], "a 3 root");

  const lister = sockets.connect(`${root.podResourcesDir}/kubelet.sock`);
  const { pods } = await callPlugin(lister, podResources.list, {}, 30_000).finally(() => lister.close());
  expect(pods).toMatchObject([{ containers: [{ devices: [{ resourceName: widgetResource, deviceIds: ["a"] }] }] }]);

  await server.close();
  await prints(["get", "events"], "DevicePluginDisconnected");
  await node.mustKubectl(["exec", "widget", "--", "head", "-c", "1", "/dev/widget-a"]);
});

test("a container reads an image volume, and a variable that an init container wrote", async () => {
  const script = 'touch /image/x 2>/dev/null || echo "$A read-only $(ls /image/bin/sh /tools/sh | wc -l)"';
  await create("files", {
    restartPolicy: "Never",
    volumes: [
      { name: "env", emptyDir: {} },
      { name: "image", image: { reference: "busybox:1.36" } },
    ],
    initContainers: [
      { ...shell("init", `echo "K='made'" >/env/file`), volumeMounts: [{ name: "env", mountPath: "/env" }] },
    ],
    containers: [
      {
        ...shell("main", script),
        env: [{ name: "A", valueFrom: { fileKeyRef: { volumeName: "env", path: "file", key: "K" } } }],
        volumeMounts: [
          { name: "image", mountPath: "/image" },
          { name: "image", mountPath: "/tools", subPath: "bin" },
        ],
      },
    ],
  });
  await prints(["logs", "files", "-c", "main"], "made read-only 2");
});
