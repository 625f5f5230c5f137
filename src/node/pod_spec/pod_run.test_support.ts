/** Runs one pod from creation to deletion on the simulated node, and records the kubelet's calls to the host. */
import { configMapKind } from "../../kinds/core/config_map.ts";
import type { PodSpec } from "../../kinds/core/pod/spec.ts";
import { secretKind } from "../../kinds/core/secret.ts";
import { serviceKind } from "../../kinds/core/service.ts";
import { runtimeClassKind } from "../../kinds/node/runtime_class.ts";
import type { ContainerConfig, SandboxConfig } from "../container/runtime.ts";
import { containerBody, sandboxBody } from "../docker/requests.ts";
import { TestNode } from "../kubelet.test_support.ts";

export interface PodRun {
  /**
   * A timestamped record of Docker requests, file writes, probes and pod states. It omits the pod spec, so two traces
   * differ only if the kubelet behaved differently.
   */
  readonly trace: string;
  /** Whether the container named "x" was started. */
  readonly started: boolean;
  readonly warnings: string;
}

const hostLimits = { lowestOomScore: -1000, missingCapabilities: [], hasIpv6: true };

async function createFixtures({ client, clock, files, docker }: TestNode): Promise<void> {
  const creations = ["a", "b"].flatMap((name) => {
    const metadata = { namespace: "default", name };
    return [
      client.create(configMapKind, { metadata, data: { one: `${name}1`, two: `${name}2` } }),
      client.create(secretKind, { metadata, data: { one: btoa(`${name}1`), two: btoa(`${name}2`) } }),
    ];
  });
  const service = {
    metadata: { namespace: "default", name: "db" },
    spec: { clusterIP: "10.43.0.5", ports: [{ port: 1 }] },
  };
  const runtimeClass = client.create(runtimeClassKind, { metadata: { name: "sandboxed" }, handler: "runsc" });
  await clock.complete(Promise.all([...creations, runtimeClass, client.create(serviceKind, service)]), 1000);
  await files.makeDirectory("/srv/a", 0o755);
  docker.addImage("pulled", { isPulled: true });
  docker.addRegistryImage("pulled");
  docker.runtimeHandlers = [...docker.runtimeHandlers, { name: "runsc", recursiveReadOnly: false }];
  docker.accounts = { passwd: "root:x:0:0::/:/bin/sh\n", group: "root:x:0:\nwheel:x:10:root\n" };
}

/**
 * Builds the Docker request bodies for the sandbox and containers. Labels are omitted, because they do not affect how a
 * container runs.
 */
function dockerRequests(sandbox: SandboxConfig | undefined, containers: readonly ContainerConfig[]): unknown[] {
  if (sandbox === undefined) return [];
  const bodies = containers.map((config) =>
    containerBody("sandbox", sandbox, config, "cluster", hostLimits, JSON.stringify(config.security.seccompProfile)),
  );
  return [
    sandbox.limits,
    ...[sandboxBody(sandbox, "cluster", hostLimits), ...bodies].map(({ Labels, ...body }) => body),
  ];
}

/**
 * Runs a pod and records a trace. The container "x" exits with code 3 after 4 seconds, and the pod is deleted after 6
 * seconds.
 */
export async function runPod(spec: PodSpec): Promise<PodRun> {
  const node = new TestNode();
  const { clock, docker } = node;
  const trace: unknown[] = [];
  const traceCalls = <T extends object>(target: T, ...methods: (keyof T & string)[]) => {
    for (const method of methods) {
      const original = target[method];
      if (typeof original !== "function") throw new Error(`${method} is not a method`);
      Reflect.set(target, method, (...args: unknown[]) => {
        trace.push([clock.monotonicMs(), method, args]);
        return original.apply(target, args);
      });
    }
  };
  const runtime = docker.forCluster("cluster");
  docker.forCluster = () => runtime;
  traceCalls(runtime, "startContainer", "stopContainer", "exec", "pullImage", "logs");
  traceCalls(node.files, "writeFile", "writeDirectory", "makeDirectory", "mountTmpfs", "mountNetwork", "mountSubPath");
  traceCalls(node.dialer, "connect", "callGrpc");
  traceCalls(node.client, "requestToken");
  traceCalls(node, "fetch");
  await createFixtures(node);
  node.start();
  // Pretend that an init container has written a.env and b.env to each volume.
  node.files.readInside = async (base, path) => Buffer.from(`ONE='1 ${base}/${path}'\nTWO='2'\n`);
  await node.createPod("p", spec);
  const containers = new Map<string, ContainerConfig>();
  let started = false;
  for (let second = 1; second <= 6; second++) {
    await clock.advance(1000);
    for (const { id, config, startedAtMs } of docker.containers.values()) {
      containers.set(id, config);
      started ||= config.name === "x" && startedAtMs !== undefined;
      if (second === 4 && config.name === "x") docker.kill(id, 3);
    }
    trace.push([node.pod("p")?.status.phase, node.isReady("p")]);
  }
  const [sandbox] = docker.sandboxes.values();
  trace.push(dockerRequests(sandbox?.config, [...containers.values()]));
  const warnings = node.events("p").filter((event) => event.startsWith("Warning"));
  await node.deletePod("p");
  await node.stop();
  const jsonReplacer = (_: string, value: unknown) =>
    value instanceof Headers ? [...value] : value instanceof Uint8Array ? Buffer.from(value).toString() : value;
  return { trace: JSON.stringify(trace, jsonReplacer), started, warnings: warnings.join("\n") };
}
