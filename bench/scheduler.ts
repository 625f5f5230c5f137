/**
 * Measures the CPU time to bind pending pods: `bun run bench scheduler [--json]`. Uses the real scheduler, API and
 * store on an in-memory disk; nodes are only API objects. The time covers the entire process, including the write of
 * each binding and event. The first round is a warm-up.
 */
import { createApiCore } from "../src/api/registry/api_core.ts";
import { ensureSystemObjects } from "../src/api/registry/system_objects.ts";
import { Client } from "../src/client/client.ts";
import { startScheduler } from "../src/control/scheduler/scheduler.ts";
import { realClock as clock } from "../src/env/real/clock.ts";
import { createLog } from "../src/env/real/log.ts";
import { realRandom as random } from "../src/env/real/random.ts";
import { allKinds } from "../src/kinds/all.ts";
import { nodeKind } from "../src/kinds/core/node.ts";
import { type Pod, podKind } from "../src/kinds/core/pod.ts";
import { KindRegistry } from "../src/kinds/registry.ts";
import { componentIdentity, inProcessTransport } from "../src/server/api/in_process_transport.ts";
import { SimulatedDisk } from "../src/sim/devices/disk.ts";
import { openEmbeddedStore } from "../src/store/embedded_store.ts";

type Affinity = NonNullable<Pod["spec"]>["affinity"];

interface Load {
  readonly what: string;
  readonly nodes: number;
  readonly pods: number;
  /** The affinity of an app's pods. The pods are divided among `apps` apps. */
  readonly affinity?: (app: string) => Affinity;
  readonly apps: number;
  readonly aimMs?: number;
}

const term = (topologyKey: string, app: string) => ({ topologyKey, labelSelector: { matchLabels: { app } } });
const loads: readonly Load[] = [
  { what: "pods with CPU and memory requests", nodes: 3, pods: 1000, apps: 10, aimMs: 2000 },
  {
    what: "pods with required zone affinity and preferred node anti-affinity",
    nodes: 3,
    pods: 1000,
    apps: 20,
    affinity: (app) => ({
      podAffinity: { requiredDuringSchedulingIgnoredDuringExecution: [term("zone", app)] },
      podAntiAffinity: {
        preferredDuringSchedulingIgnoredDuringExecution: [{ weight: 1, podAffinityTerm: term("host", app) }],
      },
    }),
  },
  {
    what: "pods with required node anti-affinity",
    nodes: 100,
    pods: 3000,
    apps: 50,
    affinity: (app) => ({
      podAntiAffinity: { requiredDuringSchedulingIgnoredDuringExecution: [term("host", app)] },
    }),
  },
];

/** Milliseconds of CPU time. */
async function measure({ nodes, pods, apps, affinity }: Load): Promise<number> {
  const log = createLog({ level: "error", format: "text", clock, write: (line) => process.stderr.write(line) });
  const store = await openEmbeddedStore({
    disk: new SimulatedDisk({ random }),
    clock,
    random,
    log,
    directory: "/store",
  });
  const core = createApiCore({
    store,
    kinds: new KindRegistry(allKinds),
    clock,
    random,
    log,
    serviceCidr: "10.43.0.0/16",
    nodePortRange: { first: 30_000, last: 32_767 },
  });
  await ensureSystemObjects(core, { serviceCidr: "10.43.0.0/16", addresses: ["192.0.2.1"], port: 6443 });
  const client = new Client(inProcessTransport(core, componentIdentity("bench", "system:masters"), "bench"));
  for (let at = 0; at < nodes; at++)
    await client.create(nodeKind, {
      metadata: { name: `n${at}`, labels: { host: `n${at}`, zone: `z${at % 3}` } },
      status: { allocatable: { cpu: "400", memory: "800Gi", pods: "1000" } },
    });
  // A new node has the not-ready taint, and no controller runs here to remove it.
  for (let at = 0; at < nodes; at++)
    await client.patch(nodeKind, { name: `n${at}` }, "application/merge-patch+json", { spec: { taints: null } });
  for (let at = 0; at < pods; at++) {
    const app = `app-${at % apps}`;
    await client.create(podKind, {
      metadata: { namespace: "default", name: `p${at}`, labels: { app } },
      spec: {
        containers: [{ name: "main", image: "main", resources: { requests: { cpu: "100m", memory: "64Mi" } } }],
        ...(affinity ? { affinity: affinity(app) } : {}),
      },
    });
  }
  const ended = new AbortController();
  const before = process.cpuUsage();
  const running = startScheduler({ client, clock, random, log }, ended.signal);
  let bound = 0;
  const { resourceVersion } = await client.list(podKind, { limit: 1 });
  for await (const event of client.watch(podKind, { resourceVersion }, ended.signal)) {
    if (event.type === "MODIFIED" && event.object.spec.nodeName) bound++;
    if (bound === pods) break;
  }
  const { user, system } = process.cpuUsage(before);
  ended.abort();
  await running;
  await store.close();
  return (user + system) / 1000;
}

const measurements: { what: string; pods: number; nodes: number; processorMs: number; aimMs?: number }[] = [];
for (const [at, load] of loads.entries()) {
  const { what, pods, nodes, aimMs } = load;
  if (at === 0) await measure(load);
  measurements.push({ what, pods, nodes, processorMs: Math.round(await measure(load)), ...(aimMs ? { aimMs } : {}) });
}
if (process.argv.includes("--json")) console.log(JSON.stringify(measurements));
else
  for (const { what, pods, nodes, processorMs, aimMs } of measurements)
    console.log(`${pods} ${what}, ${nodes} nodes: ${processorMs} ms of CPU time${aimMs ? ` (target ${aimMs})` : ""}`);
process.exit(0);
