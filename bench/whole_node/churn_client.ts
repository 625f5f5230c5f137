/**
 * Runs Jobs to completion while it updates ConfigMaps, deletes both, and prints the Warning events as a JSON array:
 * `bun churn_client.ts KUBECONFIG IMAGE JOBS UPDATES`. It runs in the node's network namespace.
 */
import { jobKind } from "../../src/kinds/batch/job.ts";
import { configMapKind } from "../../src/kinds/core/config_map.ts";
import { eventKind } from "../../src/kinds/core/event.ts";
import { clientOf } from "./client.ts";

const [kubeconfig = "", image = "", jobs = "", updates = ""] = process.argv.slice(2);
const client = clientOf(kubeconfig);
const namespace = "default";
const jobsAtOnce = 5;
const updatesPerJob = Math.ceil(Number(updates) / Number(jobs));

async function runJob(): Promise<void> {
  const pod = { restartPolicy: "Never" as const, containers: [{ name: "job", image, command: ["true"] }] };
  const spec = { ttlSecondsAfterFinished: 5, template: { spec: pod } };
  const { metadata } = await client.create(jobKind, { metadata: { namespace, generateName: "churn-" }, spec });
  const watched = {
    namespace,
    fieldSelector: `metadata.name=${metadata.name}`,
    resourceVersion: metadata.resourceVersion,
  };
  for await (const event of client.watch(jobKind, watched, AbortSignal.timeout(600_000)))
    if (event.type !== "BOOKMARK" && event.object.status.succeeded === 1) return;
  throw new Error(`The watch ended before the Job ${metadata.name} completed`);
}

async function updateConfigMap(): Promise<void> {
  const created = await client.create(configMapKind, { metadata: { namespace, generateName: "churn-" } });
  const metadata = { namespace, name: created.metadata.name };
  for (let count = 0; count < updatesPerJob; count++)
    await client.update(configMapKind, { metadata, data: { value: String(count).padEnd(1000, "x") } });
  await client.delete(configMapKind, metadata);
}

let left = Number(jobs);
async function work(): Promise<void> {
  while (left-- > 0) await Promise.all([runJob(), updateConfigMap()]);
}

await Promise.all(Array.from({ length: jobsAtOnce }, work));
const { items } = await client.list(eventKind, { namespace, fieldSelector: "type=Warning" });
console.log(
  JSON.stringify(items.map(({ involvedObject, reason, message }) => `${involvedObject.name}: ${reason}: ${message}`)),
);
process.exit(0);
