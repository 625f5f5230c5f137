/**
 * Creates pods all at once, and prints a JSON array of the milliseconds until a watch showed each one Ready:
 * `bun start_client.ts KUBECONFIG IMAGE PODS`. It runs in the node's network namespace.
 */
import { podKind } from "../../src/kinds/core/pod.ts";
import { clientOf } from "./client.ts";

const [kubeconfig = "", image = "", count = ""] = process.argv.slice(2);
const client = clientOf(kubeconfig);
const namespace = "default";
const pods = Number(count);

const { resourceVersion } = await client.list(podKind, { namespace });
const fromMs = performance.now();
const readyMs = new Map<string, number>();

async function observe(): Promise<void> {
  for await (const event of client.watch(podKind, { namespace, resourceVersion }, AbortSignal.timeout(300_000))) {
    if (event.type === "BOOKMARK") continue;
    const { metadata, status } = event.object;
    const isReady = status.conditions?.some((one) => one.type === "Ready" && one.status === "True");
    if (isReady && !readyMs.has(metadata.name)) readyMs.set(metadata.name, performance.now() - fromMs);
    if (readyMs.size === pods) return;
  }
  throw new Error(`The watch ended when ${readyMs.size} of ${pods} pods were Ready`);
}

function create(): Promise<unknown> {
  const containers = [{ name: "sleeper", image, command: ["sleep", "3600"] }];
  const spec = { terminationGracePeriodSeconds: 1, containers };
  return client.create(podKind, { metadata: { namespace, generateName: "sleeper-" }, spec });
}

await Promise.all([observe(), ...Array.from({ length: pods }, create)]);
console.log(JSON.stringify([...readyMs.values()]));
process.exit(0);
