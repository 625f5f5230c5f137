/** Tests the node behaviour from Kubernetes' conformance suite that no other test covers, with Docker and kubectl. */
import { afterAll, beforeAll, expect, setDefaultTimeout, test } from "bun:test";
import { capture, eventually, must } from "./support/command.ts";
import { NodeUnderTest } from "./support/node_under_test.ts";

setDefaultTimeout(180_000);

let node: NodeUnderTest;

beforeAll(async () => {
  node = await NodeUnderTest.start();
}, 400_000);

afterAll(async () => {
  await node?.destroy();
}, 120_000);

const create = (...objects: object[]) =>
  node.mustKubectl(["create", "-f", "-"], { input: objects.map((object) => JSON.stringify(object)).join("\n---\n") });
const ready = (pod: string) => node.mustKubectl(["wait", "--for=condition=Ready", `pod/${pod}`, "--timeout=60s"]);
const configMap = (name: string, data: object) => ({ apiVersion: "v1", kind: "ConfigMap", metadata: { name }, data });

test("ConfigMap and downward API volumes follow changes, and update all files atomically", async () => {
  await create(configMap("settings", { colour: "blue", shape: "round" }), {
    apiVersion: "v1",
    kind: "Pod",
    metadata: { name: "reader", labels: { tide: "low" } },
    spec: {
      terminationGracePeriodSeconds: 0,
      containers: [
        {
          name: "main",
          image: "busybox:latest",
          command: ["sleep", "3600"],
          volumeMounts: [
            { name: "settings", mountPath: "/settings" },
            { name: "about", mountPath: "/about" },
          ],
        },
      ],
      volumes: [
        { name: "settings", configMap: { name: "settings" } },
        { name: "about", downwardAPI: { items: [{ path: "labels", fieldRef: { fieldPath: "metadata.labels" } }] } },
      ],
    },
  });
  await ready("reader");
  const read = (command: string) => node.mustKubectl(["exec", "reader", "--", "sh", "-c", command]);
  expect(await read("cat /settings/colour /settings/shape /about/labels")).toBe('blueroundtide="low"');

  await node.mustKubectl(["label", "--overwrite", "pod/reader", "tide=high"]);
  await eventually("the new label", async () => (await read("cat /about/labels")) === 'tide="high"', 10_000);

  const before = await read("readlink /settings/..data");
  await node.mustKubectl(["patch", "configmap/settings", "-p", '{"data":{"colour":"red","shape":null}}']);
  await eventually("the new settings", async () => (await read("cat /settings/colour")) === "red", 90_000);
  expect(await read("ls /settings")).toBe("colour\n");
  expect(await read("readlink /settings/..data")).not.toBe(before);
});

test("a Service without a selector routes to manually created Endpoints, also by DNS name", async () => {
  await node.mustKubectl(["run", "web", "--image=nginx:latest", "--port=80"]);
  await ready("web");
  const ip = await node.mustKubectl(["get", "pod", "web", "-o", "jsonpath={.status.podIP}"]);
  await create(
    { apiVersion: "v1", kind: "Service", metadata: { name: "outside" }, spec: { ports: [{ port: 8080 }] } },
    {
      apiVersion: "v1",
      kind: "Endpoints",
      metadata: { name: "outside" },
      subsets: [{ addresses: [{ ip }], ports: [{ port: 80 }] }],
    },
  );
  const address = await node.mustKubectl(["get", "svc", "outside", "-o", "jsonpath={.spec.clusterIP}"]);
  await eventually("the page", async () =>
    (await must("curl", ["-sS", "--max-time", "5", `http://${address}:8080/`])).includes("Welcome to nginx"),
  );
  const byName = ["exec", "reader", "--", "wget", "-qO-", "http://outside:8080/"];
  expect(await node.mustKubectl(byName)).toContain("Welcome to nginx");
});

test("a host port forwards to its pod, unless the API server or a host process uses that port", async () => {
  const hostServer = Bun.serve({ hostname: "0.0.0.0", port: 0, fetch: () => new Response("the machine's own") });
  const ports = [8098, node.port, hostServer.port].map((hostPort) => ({ containerPort: 80, hostPort }));
  await create({
    apiVersion: "v1",
    kind: "Pod",
    metadata: { name: "greedy" },
    spec: { containers: [{ name: "main", image: "nginx:latest", ports }] },
  });
  await eventually("the page", async () =>
    (await capture("curl", ["-sS", "--max-time", "5", "http://127.0.0.1:8098/"])).stdout.includes("Welcome to nginx"),
  );
  expect((await capture("curl", ["-sS", "--max-time", "5", hostServer.url.href])).stdout).toBe("the machine's own");
  const events = ["get", "events", "--field-selector", "reason=HostPortConflict", "-o", "name"];
  await eventually(
    "both HostPortConflict events",
    async () => (await node.mustKubectl(events)).trim().split("\n").length === 2,
  );
  await node.mustKubectl(["delete", "pod", "greedy", "--now"]);
  await hostServer.stop(true);
});

test("sidecars start in order, and stop in reverse order after the main containers, before the pod completes", async () => {
  const volumeMounts = [{ name: "log", mountPath: "/log" }];
  const container = (name: string, script: string) => ({
    name,
    image: "busybox:latest",
    command: ["sh", "-c", script],
    volumeMounts,
  });
  const sidecar = (name: string) => ({
    ...container(
      name,
      `echo +${name} >>/log/all; trap 'echo -${name} >>/log/all; exit' TERM; touch /up; while :; do sleep 0.1; done`,
    ),
    restartPolicy: "Always",
    startupProbe: { exec: { command: ["cat", "/up"] }, periodSeconds: 1 },
  });
  const reader = container("reader", "trap 'cat /log/all; exit' TERM; touch /up; while :; do sleep 0.1; done");
  await create({
    apiVersion: "v1",
    kind: "Pod",
    metadata: { name: "crew" },
    spec: {
      restartPolicy: "Never",
      volumes: [{ name: "log", emptyDir: {} }],
      initContainers: [{ ...reader, restartPolicy: "Always" }, sidecar("a"), sidecar("b")],
      containers: [container("main", "echo main >>/log/all")],
    },
  });
  await node.mustKubectl(["wait", "--for=jsonpath={.status.phase}=Succeeded", "pod/crew", "--timeout=60s"]);
  expect(await node.mustKubectl(["logs", "crew", "-c", "reader"])).toBe("+a\n+b\nmain\n-b\n-a\n");
  await node.mustKubectl(["delete", "pod", "crew", "--now"]);
});
