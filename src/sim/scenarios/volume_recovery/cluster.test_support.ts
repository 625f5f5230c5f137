/** Simulated servers and a workload with several volumes, for tests that use the command line. */

import { expect } from "bun:test";
import { persistentVolumeKind } from "../../../kinds/core/persistent_volume.ts";
import { replicaRecordOf } from "../../../kinds/storage/replicated.ts";
import type { DockerVolumes } from "../../../node/image_volumes/docker_volumes.ts";
import { runWherry } from "../../command_line.ts";
import { startThreeServers } from "../../fleet.ts";
import { SimulatedNode } from "../../node.ts";
import type { Simulation } from "../../simulation.ts";

export const claimSpec = (storageClassName: string) => ({
  storageClassName,
  accessModes: ["ReadWriteOnce"],
  resources: { requests: { storage: "1Gi" } },
});
export const claim = (name: string, storageClass = "local-path") => ({
  apiVersion: "v1",
  kind: "PersistentVolumeClaim",
  metadata: { name },
  spec: claimSpec(storageClass),
});
export const replicatedStorageClass = {
  apiVersion: "storage.k8s.io/v1",
  kind: "StorageClass",
  metadata: { name: "pool" },
  provisioner: "replicated.wherry.io",
  volumeBindingMode: "WaitForFirstConsumer",
};
export const composeLabels = { "compose.wherry.io/project": "shop", "app.kubernetes.io/name": "db" };

/** Returns a workload that mounts each named volume at /NAME. A name that starts with "srv" is a bind mount. */
export function workload(names: readonly string[], { kind = "Deployment", labels = {}, spec = {} } = {}) {
  const metadata = { name: "db", labels: { app: "db", ...labels } };
  const containers = [
    { name: "db", image: "nginx:1", volumeMounts: names.map((name) => ({ name, mountPath: `/${name}` })) },
  ];
  const volumes = names.map((name) =>
    name.startsWith("srv")
      ? { name, hostPath: { path: `/opt/shop/${name}`, type: "DirectoryOrCreate" } }
      : { name, persistentVolumeClaim: { claimName: name } },
  );
  const isStatefulSet = kind === "StatefulSet";
  const template = { metadata, spec: { containers, ...(!isStatefulSet && { volumes }), ...spec } };
  const volumeClaimTemplates = names.map((name) => ({ metadata: { name }, spec: claimSpec("local-path") }));
  const selector = { matchLabels: metadata.labels };
  return {
    apiVersion: "apps/v1",
    kind,
    metadata,
    spec: { selector, template, ...(isStatefulSet && { volumeClaimTemplates }) },
  };
}

const dockerPath = (name: string) => `/var/lib/docker/volumes/${name}/_data`;

/** Returns fake Docker volumes for the node. Every image declares the volume /image. */
function fakeDockerVolumes({ docker, files }: SimulatedNode): DockerVolumes {
  const containers = () =>
    [...docker.containers].map(([id, { config, state }]) => ({
      id,
      config,
      state,
      volumes: config.namedVolumes ?? [],
    }));
  const existingVolumes = new Set<string>();
  docker.volumePathOf = () => "/image";
  return {
    newestContainer: async (podUid) => containers().findLast(({ config }) => config.pod.uid === podUid),
    containersUsing: async (volume) => containers().filter((one) => one.volumes.some(({ name }) => name === volume)),
    exists: async (volume) => existingVolumes.has(volume),
    async ensure(volume) {
      if (!existingVolumes.has(volume) && !files.directories.has(dockerPath(volume)))
        await files.makeDirectory(dockerPath(volume), 0o755);
      existingVolumes.add(volume);
      return dockerPath(volume);
    },
    async remove(volume) {
      existingVolumes.delete(volume);
      await files.removeTree(`/var/lib/docker/volumes/${volume}`);
    },
    removeContainerKeepingVolumes: async () => {},
  };
}

/** Starts `count` servers, and returns helpers that drive them through the command line. */
export async function boot(sim: Simulation, count: 1 | 3, { flags = [] as string[], hasDockerVolumes = false } = {}) {
  const { clock } = sim;
  const complete = <T>(work: Promise<T>) => clock.complete(work, 900_000);
  const nodes = count === 1 ? [new SimulatedNode(sim, { flags })] : await startThreeServers(sim, { flags });
  const start = async (node: SimulatedNode) => {
    await complete(node.start());
    await complete(node.server.ready);
  };
  for (const node of count === 1 || hasDockerVolumes ? nodes : []) {
    if (count > 1) node.cutPower();
    if (hasDockerVolumes) node.dockerVolumes = fakeDockerVolumes(node);
    await start(node);
  }
  // Run commands on the last node, because multi-node tests never stop it. The workloads start on n1.
  const cliNode = nodes.at(-1) as SimulatedNode;
  const tryWherry = async (line: string, options: { input?: string; killAfterMs?: number } = {}) => {
    const { code, stdout, stderr } = await complete(runWherry(sim, cliNode, line.split(" "), options));
    return { code, stdout, text: stdout + stderr };
  };
  const wherry = async (line: string, input = "") => {
    const result = await tryWherry(line, { input });
    expect(result).toMatchObject({ code: 0 });
    return result.text;
  };
  const apply = (...items: object[]) => wherry("apply -f -", JSON.stringify({ apiVersion: "v1", kind: "List", items }));
  const until = async (description: string, condition: () => unknown) => {
    for (let tries = 0; !(await complete(Promise.resolve(condition()))); tries++) {
      if (tries > 600) throw new Error(`timed out waiting for ${description}`);
      await clock.advance(250);
    }
  };
  const mounts = () =>
    nodes.flatMap((node) =>
      [...node.docker.containers.values()]
        .filter(({ state, config }) => state === "running" && config.name === "db")
        .flatMap(({ config }) => [
          ...config.mounts.filter(({ containerPath }) => /^\/(data|wal|srv)$/.test(containerPath)),
          ...(config.namedVolumes ?? []).map(({ name }) => ({ hostPath: dockerPath(name) })),
        ])
        .map(({ hostPath }) => ({ node, file: `${hostPath}/file` })),
    );
  /** Returns the contents of the test file in each volume of the running pods. */
  const fileContents = () => mounts().map(({ node, file }) => node.files.text(file) ?? "");
  const volumes = async () => (await cliNode.client.list(persistentVolumeKind)).items;
  const write = async (text: string) => {
    await until("the pod", () => mounts().length > 0);
    for (const { node, file } of mounts()) await node.files.writeFile(file, Buffer.from(text), 0o644);
  };
  return {
    nodes,
    clock,
    complete,
    start,
    tryWherry,
    wherry,
    apply,
    until,
    fileContents,
    volumes,
    write,
    /** Waits until the pod runs with this text in every volume. */
    waitForContents: (text: string, nodeName?: string) =>
      until(
        `"${text}"`,
        () =>
          fileContents().length > 0 &&
          fileContents().every((each) => each === text) &&
          (nodeName ?? mounts()[0]?.node.name) === mounts()[0]?.node.name,
      ),
    /** Applies the objects, forces their pod onto n1, and writes `text` to every volume. */
    async installAndWrite(text: string, ...items: object[]) {
      for (const { name } of nodes.slice(1)) await wherry(`cordon ${name}`);
      await apply(...items);
      await write(text);
      for (const { name } of nodes.slice(1)) await wherry(`uncordon ${name}`);
    },
    async deleteWorkloadAndClaims() {
      await wherry("delete deployments,statefulsets,pvc --all");
      await until("the deletion", async () => (await volumes()).length === 0);
      await clock.advance(2000);
    },
    listTrash: async (): Promise<{ id: string; name: string; keptBecause?: string }[]> =>
      JSON.parse((await tryWherry("undelete --list -o json")).stdout).items,
    /** Waits until every replicated volume has an up-to-date copy on the node `standby`. */
    waitForCopyOn: async (standby: string) => {
      const isProtected = async () =>
        (await volumes())
          .flatMap((each) => replicaRecordOf(each) ?? [])
          .every((record) => record.state === "Protected" && record.standby === standby);
      await until("the copy", isProtected);
      await clock.advance(15_000);
    },
  };
}
