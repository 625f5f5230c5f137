/**
 * Creates ConfigMaps and Ingresses one after the other, and prints the times as JSON:
 * `bun routes_client.ts KUBECONFIG COUNT CHANGES`. It runs in the node's network namespace.
 */
import { get } from "node:http";
import { configMapKind } from "../../src/kinds/core/config_map.ts";
import { serviceKind } from "../../src/kinds/core/service.ts";
import { ingressKind } from "../../src/kinds/networking/ingress.ts";
import { clientOf } from "./client.ts";

const [kubeconfig = "", ...counts] = process.argv.slice(2);
const [count = 0, changes = 0] = counts.map(Number);
const client = clientOf(kubeconfig);
const namespace = "default";
const hostOf = (index: number) => `route${index}.example.com`;

async function millisecondsOf(work: () => Promise<void>): Promise<number> {
  const startedMs = performance.now();
  await work();
  return performance.now() - startedMs;
}

function createRoute(index: number): Promise<unknown> {
  const backend = { service: { name: "web", port: { number: 80 } } };
  const rule = { host: hostOf(index), http: { paths: [{ path: "/", pathType: "Prefix" as const, backend }] } };
  return client.create(ingressKind, { metadata: { namespace, name: `route${index}` }, spec: { rules: [rule] } });
}

/** The Service has no pods, so a known host gets 503. An unknown one gets 404, and the port opens with the first. */
const isServed = (index: number) =>
  new Promise<boolean>((resolve) => {
    const request = get({ host: "127.0.0.1", headers: { host: hostOf(index) } }, (response) =>
      resolve(response.resume().statusCode === 503),
    );
    request.on("error", () => resolve(false));
  });

async function untilServed(index: number): Promise<void> {
  const deadlineMs = performance.now() + 120_000;
  while (!(await isServed(index))) {
    if (performance.now() > deadlineMs) throw new Error(`${hostOf(index)} was not served within 2 minutes`);
    await Bun.sleep(5);
  }
}

await client.create(serviceKind, { metadata: { namespace, name: "web" }, spec: { ports: [{ port: 80 }] } });
const configMapsMs = await millisecondsOf(async () => {
  for (let index = 0; index < count; index++)
    await client.create(configMapKind, { metadata: { namespace, name: `map${index}` }, data: { host: hostOf(index) } });
});
const routesMs = await millisecondsOf(async () => {
  for (let index = 0; index < count; index++) await createRoute(index);
  await untilServed(count - 1);
});
for (let index = 0; index < count; index++) await untilServed(index);

const changesMs: number[] = [];
for (let index = count; index < count + changes; index++) {
  // Lets the server finish the work that follows a change, such as writing the status.
  await Bun.sleep(2000);
  changesMs.push(await millisecondsOf(() => createRoute(index).then(() => untilServed(index))));
}
console.log(JSON.stringify({ configMapsMs, routesMs, changesMs }));
process.exit(0);
