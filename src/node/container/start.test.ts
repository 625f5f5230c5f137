import { afterEach, beforeEach, expect, test } from "bun:test";
import { configMapKind } from "../../kinds/core/config_map.ts";
import type { PodSpec } from "../../kinds/core/pod/spec.ts";
import { secretKind } from "../../kinds/core/secret.ts";
import { scriptedContainer, TestNode, web } from "../kubelet.test_support.ts";

let node: TestNode;
beforeEach(async () => {
  node = new TestNode();
  node.start();
  await node.until(() => node.nodeReady(), "a ready node");
});
afterEach(() => node.stop());

const metadata = { namespace: "default", name: "late" };
const optionalRef = { name: "late", optional: true };
const volumes = [
  { name: "secret", secret: { secretName: "late", optional: true } },
  { name: "config", configMap: optionalRef },
  { name: "projected", projected: { sources: [{ secret: optionalRef }] } },
];
const readerContainer = {
  ...web,
  envFrom: [{ secretRef: optionalRef }],
  env: [{ name: "SETTING", valueFrom: { configMapKeyRef: { ...optionalRef, key: "key" } } }],
  volumeMounts: volumes.map(({ name }) => ({ name, mountPath: `/${name}` })),
};

async function createSecretAndConfigMap(): Promise<void> {
  await node.clock.complete(node.client.create(secretKind, { metadata, data: { key: btoa("new") } }), 1000);
  await node.clock.complete(node.client.create(configMapKind, { metadata, data: { key: "new" } }), 1000);
}

/**
 * Waits until the given attempt of the container is created (0 is the first start, 1 the first restart). Returns the
 * container's environment values, followed by the contents of its volume files.
 */
async function valuesSeenByAttempt(attempt: number) {
  const find = () =>
    [...node.docker.containers.values()].find(({ config }) => config.name === "web" && config.attempt === attempt);
  await node.until(() => find() !== undefined, "the container");
  const { env = [], mounts = [] } = find()?.config ?? {};
  const files = mounts.slice(0, volumes.length).map(({ hostPath }) => node.files.text(`${hostPath}/key`));
  return [...env.map(({ value }) => value), ...files];
}

const allNewValues = ["new", "new", "new", "new", "new"];

test("a restarted container sees current Secrets and ConfigMaps", async () => {
  await node.createPod("p", { containers: [readerContainer], volumes });
  await node.until(() => node.isReady("p"), "a ready pod");
  await createSecretAndConfigMap();
  node.docker.kill(node.runningContainerId("web"));
  expect(await valuesSeenByAttempt(1)).toEqual(allNewValues);
});

test("a container sees Secrets and ConfigMaps created while its init container ran", async () => {
  const spec: PodSpec = {
    initContainers: [scriptedContainer("sleep", "300", "exit", "0")],
    containers: [readerContainer],
    volumes,
  };
  await node.createPod("p", spec);
  await node.until(() => node.containers().includes("main/0 running"), "the init container");
  await createSecretAndConfigMap();
  expect(await valuesSeenByAttempt(0)).toEqual(allNewValues);
});

test("a restarted container keeps the files of a deleted Secret, unless the volume is optional", async () => {
  await createSecretAndConfigMap();
  const volumesWithRequiredSecret = [{ name: "secret", secret: { secretName: "late" } }, ...volumes.slice(1)];
  await node.createPod("p", {
    containers: [{ ...web, volumeMounts: readerContainer.volumeMounts }],
    volumes: volumesWithRequiredSecret,
  });
  await node.until(() => node.isReady("p"), "a ready pod");
  await node.clock.complete(node.client.delete(secretKind, metadata), 1000);
  node.docker.kill(node.runningContainerId("web"));
  expect(await valuesSeenByAttempt(1)).toEqual(["new", "new", undefined]);
});
