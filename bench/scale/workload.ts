/** The load of the scale benchmark: Deployments that are created at a fixed rate, and requests that are timed. */
import { setTimeout as delay } from "node:timers/promises";
import type { Client } from "../../src/client/client.ts";
import { describeError } from "../../src/env/log.ts";
import { deploymentKind } from "../../src/kinds/apps/deployment.ts";
import { configMapKind } from "../../src/kinds/core/config_map.ts";
import { nodeKind } from "../../src/kinds/core/node.ts";
import { podKind } from "../../src/kinds/core/pod.ts";
import { serviceKind } from "../../src/kinds/core/service.ts";
import { Histogram } from "../histogram.ts";

export const image = "app:1";
const namespace = "default";
const replicas = 10;
/** The run fails if the last pods are not Ready within this time after their creation. */
const lastPodMs = 120_000;

/** Each pod mounts its Deployment's ConfigMap and a service account token. Every second Deployment has a Service. */
async function createApplication(client: Client, index: number, pods: number): Promise<void> {
  const name = `app-${index}`;
  const labels = { app: name };
  const metadata = { namespace, name };
  await client.create(configMapKind, { metadata, data: { setting: "value" } });
  const container = {
    name: "app",
    image,
    resources: { requests: { cpu: "10m", memory: "10Mi" } },
    volumeMounts: [{ name: "settings", mountPath: "/etc/app" }],
  };
  const spec = { containers: [container], volumes: [{ name: "settings", configMap: { name } }] };
  await client.create(deploymentKind, {
    metadata,
    spec: { replicas: pods, selector: { matchLabels: labels }, template: { metadata: { labels }, spec } },
  });
  if (index % 2 === 0)
    await client.create(serviceKind, { metadata, spec: { selector: labels, ports: [{ port: 80 }] } });
}

/** Resolves with each pod's time from the first request for its application until a watch shows it Ready. */
export async function startPods(clients: readonly Client[], pods: number, perSecond: number): Promise<Histogram> {
  const [observer] = clients;
  if (observer === undefined) throw new Error("there are no servers");
  const createdMs = new Map<string, number>();
  const startup = new Histogram();
  const create = async () => {
    const fromMs = performance.now();
    const creating: Promise<void>[] = [];
    for (let index = 0; index * replicas < pods; index++) {
      await delay(Math.max(0, fromMs + (index * replicas * 1000) / perSecond - performance.now()));
      createdMs.set(`app-${index}`, performance.now());
      const client = clients[index % clients.length] ?? observer;
      creating.push(createApplication(client, index, Math.min(replicas, pods - index * replicas)));
    }
    await Promise.all(creating);
  };
  const observe = async () => {
    const ready = new Set<string>();
    const limit = AbortSignal.timeout(Math.ceil((pods / perSecond) * 1000) + lastPodMs);
    for await (const event of observer.watch(podKind, { namespace }, limit)) {
      if (event.type === "BOOKMARK") continue;
      const { metadata, status } = event.object;
      if (event.type === "DELETED") throw new Error(`The pod ${metadata.name} was deleted`);
      const isReady = status.conditions?.some((one) => one.type === "Ready" && one.status === "True");
      if (!isReady || ready.has(metadata.name)) continue;
      ready.add(metadata.name);
      startup.add(performance.now() - (createdMs.get(metadata.labels?.app ?? "") ?? Number.NaN));
      if (ready.size === pods) return;
    }
    throw new Error(`The watch ended when ${ready.size} of ${pods} pods were Ready`);
  };
  await Promise.all([create(), observe()]);
  return startup;
}

export interface RequestTimes {
  readonly writes: Histogram;
  readonly reads: Histogram;
  readonly lists: Histogram;
  readonly failures: string[];
}

/** Sends requests to the servers in turn until `signal` is aborted. A slow response does not delay the next request. */
export async function timeRequests(clients: readonly Client[], signal: AbortSignal): Promise<RequestTimes> {
  const [writes, reads, lists] = [new Histogram(), new Histogram(), new Histogram()];
  const failures: string[] = [];
  const every = async (ms: number, times: Histogram, send: (client: Client, count: number) => Promise<unknown>) => {
    const sent: Promise<unknown>[] = [];
    while (!signal.aborted)
      for (const client of clients) {
        const fromMs = performance.now();
        const response = send(client, sent.length).catch((error: unknown) => failures.push(describeError(error)));
        sent.push(response.then(() => times.add(performance.now() - fromMs)));
        await delay(ms, undefined, { signal }).catch(() => undefined);
      }
    await Promise.all(sent);
  };
  await Promise.all([
    every(100, writes, (client, count) =>
      client.create(configMapKind, { metadata: { namespace, name: `w-${count}` } }),
    ),
    every(100, reads, (client) => client.get(nodeKind, { name: "agent-0" })),
    every(3000, lists, (client) => client.list(podKind)),
  ]);
  return { writes, reads, lists, failures };
}
