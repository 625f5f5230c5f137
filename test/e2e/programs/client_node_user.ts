/**
 * Calls the API with @kubernetes/client-node, and prints the results as one JSON object. Run it with Node and a
 * kubeconfig. The pod `shell` must be running in the namespace `default`.
 */
import { Writable } from "node:stream";
import {
  CoreV1Api,
  Exec,
  KubeConfig,
  KubernetesObjectApi,
  makeInformer,
  PatchStrategy,
  type V1ConfigMap,
  type V1Status,
  Watch,
} from "@kubernetes/client-node";

const namespace = "default";
const path = `/api/v1/namespaces/${namespace}/configmaps`;
const config = new KubeConfig();
config.loadFromDefault();
const core = config.makeApiClient(CoreV1Api);
const results: Record<string, unknown> = {};

const list = await core.listNamespacedConfigMap({ namespace });
results.listed = list.items.map(({ metadata }) => metadata?.name);

/** Collects events. The promise resolves once `count` events have been added. */
function collector(count: number) {
  const events: string[] = [];
  let finish: (events: string[]) => void = () => undefined;
  return {
    events: new Promise<string[]>((resolve) => {
      finish = resolve;
    }),
    add: (text: string) => {
      events.push(text);
      if (events.length === count) finish(events);
    },
  };
}

const watched = collector(3);
const watch = await new Watch(config).watch(
  path,
  { resourceVersion: list.metadata?.resourceVersion },
  (type: string, object: V1ConfigMap) => watched.add(`${type} ${object.metadata?.name}`),
  () => undefined,
);
const informed = collector(3);
const informer = makeInformer<V1ConfigMap>(config, path, () => core.listNamespacedConfigMap({ namespace }));
for (const event of ["add", "update", "delete"] as const)
  informer.on(event, ({ metadata }) => {
    if (metadata?.name === "log") informed.add(`${event} ${metadata.name}`);
  });
await informer.start();

const object = (entry: string) => ({
  apiVersion: "v1",
  kind: "ConfigMap",
  metadata: { name: "log", namespace },
  data: { entry },
});
const objects = KubernetesObjectApi.makeApiClient(config);
const apply = (entry: string) =>
  objects.patch<V1ConfigMap>(object(entry), undefined, undefined, "captain", true, PatchStrategy.ServerSideApply);
await apply("set sail");
const applied = await apply("land ahead");
results.applied = [applied.data?.entry, applied.metadata?.managedFields?.map(({ manager }) => manager)];
await core.deleteNamespacedConfigMap({ name: "log", namespace });
results.watched = await watched.events;
results.informed = await informed.events;
await informer.stop();
watch.abort();

const missing = await core.readNamespacedConfigMap({ name: "log", namespace }).catch((error: unknown) => error);
results.missing = missing instanceof Error && "code" in missing ? missing.code : missing;

let output = "";
const stdout = new Writable({
  write: (chunk, _encoding, done) => {
    output += chunk;
    done();
  },
});
const status = await new Promise<V1Status>((resolve, reject) => {
  new Exec(config)
    .exec(namespace, "shell", "shell", ["sh", "-c", "echo aboard; exit 4"], stdout, null, null, false, resolve)
    .catch(reject);
});
results.exec = [output, status.reason, status.details?.causes?.[0]?.message];

console.log(JSON.stringify(results));
process.exit(0);
