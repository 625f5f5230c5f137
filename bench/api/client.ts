/** The load generator of the API benchmark: `bun client.ts SERVER`. It reads commands from standard input. */
import { z } from "zod";
import { serveCommands } from "../child.ts";
import { Histogram } from "../histogram.ts";
import { ClientCommand, type ClientResult, type OperationName } from "./commands.ts";
import { ApiConnection } from "./connection.ts";

const Server = z.object({ port: z.int(), ca: z.string(), token: z.string() });
const json = "application/json";
const server = Server.parse(JSON.parse(process.argv[2] ?? ""));
let connections: ApiConnection[] = [];
let counter = 0;

const pathOf = (namespace: string) => `/api/v1/namespaces/${namespace}/configmaps`;
const configMap = (name: string) =>
  JSON.stringify({
    apiVersion: "v1",
    kind: "ConfigMap",
    metadata: { name, labels: { app: "bench" } },
    data: { k: "v" },
  });

/** Returns the connection of each client. Eight clients share one, like the goroutines of a client-go program. */
async function connect(clients: number): Promise<readonly ApiConnection[]> {
  connections = connections.filter(({ isOpen }) => isOpen);
  while (connections.length < clients / 8) connections.push(await ApiConnection.open(server));
  return Array.from({ length: clients }, (_, at) => connections[at % connections.length]).filter(
    (connection) => connection !== undefined,
  );
}

/**
 * The operation that each client repeats. `churn` creates, patches, reads and deletes an object, so the number of
 * objects stays constant.
 */
function operationOf(name: OperationName, namespace: string) {
  const path = pathOf(namespace);
  const patch = (connection: ApiConnection, object: string) =>
    connection.request("PATCH", `${path}/${object}`, "application/merge-patch+json", `{"data":{"k":"${counter++}"}}`);
  return async (connection: ApiConnection, client: number): Promise<void> => {
    if (name === "get") await connection.request("GET", `${path}/c-0`);
    else if (name === "list") await connection.request("GET", path);
    else if (name === "create") await connection.request("POST", path, json, configMap(`made-${counter++}`));
    else if (name === "patch") await patch(connection, `c-${client}`);
    else {
      const object = `churned-${counter++}`;
      await connection.request("POST", path, json, configMap(object));
      await patch(connection, object);
      await connection.request("GET", `${path}/${object}`);
      await connection.request("DELETE", `${path}/${object}`);
    }
  };
}

async function measured(load: (times: Histogram) => Promise<number>): Promise<ClientResult> {
  const times = new Histogram();
  const before = process.cpuUsage();
  const from = performance.now();
  const done = await load(times);
  const { user, system } = process.cpuUsage(before);
  const seconds = (performance.now() - from) / 1000;
  return { done, seconds, times: times.toJSON(), cpuSeconds: (user + system) / 1e6 };
}

const watchersPerConnection = 125;

/** Watchers of one object, spread over the connections. */
class WatcherGroup {
  readonly #path = `${pathOf("default")}/watched`;
  readonly #watchers: number;
  #seen = 0;
  #all = () => {};
  readonly #failure = Promise.withResolvers<never>();

  private constructor(watchers: number) {
    this.#watchers = watchers;
  }

  static async open(watchers: number): Promise<WatcherGroup> {
    const watcherGroup = new WatcherGroup(watchers);
    const path = `${pathOf("default")}?watch=true&fieldSelector=metadata.name%3Dwatched`;
    const count = () => {
      if (++watcherGroup.#seen % watchers === 0) watcherGroup.#all();
    };
    // Like client-go, open another connection at the server's stream limit. Writes use other connections.
    let connection: ApiConnection | undefined;
    for (let at = 0; at < watchers; at++) {
      if (connection?.canOpenStream !== true || at % watchersPerConnection === 0)
        connection = await ApiConnection.open(server);
      connection.watch(path, count, watcherGroup.#failure.reject);
    }
    const [writer] = await connect(1);
    await watcherGroup.#deliver(() => writer?.request("POST", pathOf("default"), json, configMap("watched")));
    return watcherGroup;
  }

  /** Makes a change, and resolves once every watcher has received its event. */
  async #deliver(change: () => Promise<unknown> | undefined): Promise<void> {
    const allReceived = new Promise<void>((resolve) => {
      this.#all = resolve;
    });
    await change();
    await Promise.race([allReceived, this.#failure.promise]);
  }

  async load(times: Histogram, seconds: number): Promise<number> {
    const [client] = await connect(1);
    const from = performance.now();
    let changes = 0;
    for (let now = from; now - from < seconds * 1000; changes++) {
      const body = `{"data":{"k":"${counter++}"}}`;
      await this.#deliver(() => client?.request("PATCH", this.#path, "application/merge-patch+json", body));
      const after = performance.now();
      times.add(after - now);
      now = after;
    }
    return changes * this.#watchers;
  }
}

let watcherGroup: WatcherGroup | undefined;

await serveCommands(async (text) => {
  const command = ClientCommand.parse(text);
  if (command.type === "watch") {
    watcherGroup ??= await WatcherGroup.open(command.watchers);
    const group = watcherGroup;
    return measured((times) => group.load(times, command.seconds));
  }
  if (command.type === "fetch") {
    const [connection] = await connect(1);
    return { size: await connection?.request("GET", command.path) };
  }
  if (command.type === "fill") {
    const { namespace, size } = command;
    const clients = await connect(64);
    if (namespace !== "default")
      await clients[0]?.request("POST", "/api/v1/namespaces", json, JSON.stringify({ metadata: { name: namespace } }));
    let next = 0;
    await Promise.all(
      clients.map(async (client) => {
        while (next < size) await client.request("POST", pathOf(namespace), json, configMap(`c-${next++}`));
      }),
    );
    return {};
  }
  const clients = await connect(command.clients);
  const operation = operationOf(command.operation, command.namespace);
  return measured(async (times) => {
    const from = performance.now();
    let done = 0;
    await Promise.all(
      clients.map(async (connection, client) => {
        for (let now = from; now - from < command.seconds * 1000; done++) {
          await operation(connection, client);
          const after = performance.now();
          times.add(after - now);
          now = after;
        }
      }),
    );
    return done;
  });
});
process.exit(0);
