/** The route and the CLI, on an API without controllers or nodes. Local processes stand in for the container. */
import { spawn } from "node:child_process";
import { once } from "node:events";
import { PassThrough, Readable } from "node:stream";
import { testServer } from "../../api/http/http.test_support.ts";
import { admin, silentLog, TestCluster } from "../../api/registry/cluster.test_support.ts";
import type { CliEnv } from "../../cli/cli.ts";
import { runCommandLine } from "../../cli/program/run.ts";
import { Client } from "../../client/client.ts";
import type { NodeRpcClient } from "../../cluster/rpc/operation.ts";
import { realClock } from "../../env/real/clock.ts";
import { realLocalFiles } from "../../env/real/fs/local_files.ts";
import { realCommandRunner } from "../../env/real/host/command_runner.ts";
import { clusterHttpClient } from "../../env/real/http/client.ts";
import { realHttpServer } from "../../env/real/http/server.ts";
import { realRandom } from "../../env/real/random.ts";
import { withCallerClient } from "../../server/api/caller_routes.ts";
import { identityClient } from "../../server/api/identity_client.ts";
import { componentIdentity, inProcessTransport } from "../../server/api/in_process_transport.ts";
import { databaseRoute } from "../../server/databases/lazy_route.ts";
import type { ContainerStream, KubeletLink } from "../../wherry_api/node/kubelet_request_handler.ts";

export function startProcess([program = "", ...args]: readonly string[], env = process.env): ContainerStream {
  const child = spawn(program, args, { env, cwd: "/" });
  const output = new PassThrough({ objectMode: true });
  const copy = async (stream: "stdout" | "stderr") => {
    for await (const bytes of child[stream])
      if (!output.destroyed && !output.write({ stream, bytes }))
        await Promise.race([once(output, "drain"), closed]).catch(() => undefined);
  };
  const closed = new Promise((resolve) => output.once("close", resolve));
  void Promise.all([copy("stdout"), copy("stderr")]).then(() => output.end());
  child.stdin.on("error", () => undefined);
  const exitCode = once(child, "exit").then(([code]): number | undefined => code ?? undefined);
  const endStdin = () => void child.stdin.end();
  return {
    output,
    exitCode,
    endStdin,
    resize: async () => undefined,
    writeStdin: (bytes) =>
      new Promise((resolve, reject) => child.stdin.write(bytes, (error) => (error ? reject(error) : resolve()))),
    close: endStdin,
  };
}

/** Starts the app "shop", with the services "web" and "db". */
export async function startShop(image: string, exec: (command: readonly string[]) => ContainerStream) {
  const cluster = await TestCluster.started({ clock: realClock });
  const { core, kinds } = cluster;
  const namespace = "shop";
  await cluster.create("namespaces", { metadata: { name: namespace } });
  await cluster.create("serviceaccounts", { metadata: { name: "default" } }, { namespace });
  const templateOf = (name: string, image: string) => ({
    metadata: { name, labels: { "compose.wherry.io/project": "shop", "app.kubernetes.io/name": name } },
    spec: { containers: [{ name, image }] },
  });
  const database = templateOf("db", image);
  for (const template of [templateOf("web", "shop:1"), database]) {
    const { metadata } = template;
    // No controller gives a Deployment its pods, and the end of a pause would wait for the database's.
    const spec = { replicas: template === database ? 0 : 1, selector: { matchLabels: metadata.labels }, template };
    await cluster.create("deployments", { metadata, spec }, { namespace });
  }
  const volumes = [{ name: "data", hostPath: { path: "/srv/shop/data" } }];
  const containers = [{ name: "db", image, volumeMounts: [{ name: "data", mountPath: "/data" }] }];
  const pod = await cluster.create(
    "pods",
    { ...database, spec: { nodeName: "n1", containers, volumes } },
    { namespace },
  );
  const status = { phase: "Running", containerStatuses: [{ name: "db", image, state: { running: {} } }] };
  await cluster.update("pods", "db", { ...pod, status }, { namespace, subresource: "status" });

  const node = { roomBytes: 10e9, commands: [] as string[], mayExec: true };
  const kubelet = {
    async exec({ command }) {
      node.commands.push(command.join(" "));
      return exec(command);
    },
  } satisfies Pick<KubeletLink, "exec">;
  const stop = new AbortController();
  const route = databaseRoute({
    core: {
      connect: (request) => core.connect(request),
      authorizer: Object.assign(Object.create(core.authorizer), { decide: () => ({ allowed: node.mayExec }) }),
    },
    client: new Client(inProcessTransport(core, componentIdentity("system:wherry", "system:masters"), "test")),
    kubelets: () => kubelet as unknown as KubeletLink,
    nodeRpc: { call: async () => ({ roomBytes: node.roomBytes }) } as unknown as NodeRpcClient,
    env: { clock: realClock, random: realRandom, log: silentLog },
    stopSignal: stop.signal,
  });
  const routes = withCallerClient([route], (identity) => identityClient(handler, identity));
  const handler: ReturnType<typeof testServer>["handler"] = testServer({
    core,
    kinds,
    routes,
    authenticate: async () => admin,
  }).handler;
  const listener = await realHttpServer(silentLog).listen({ address: "127.0.0.1", port: 0 }, handler);
  const kubeconfig = JSON.stringify({
    "current-context": "test",
    contexts: [{ name: "test", context: { cluster: "test", user: "test" } }],
    clusters: [{ name: "test", cluster: { server: `http://127.0.0.1:${listener.port}` } }],
    users: [{ name: "test", user: {} }],
  });
  const disk = { exists: async () => true, readFile: async () => Buffer.from(kubeconfig) };

  async function wherry(args: readonly string[], input: Iterable<Uint8Array> | AsyncIterable<Uint8Array> = []) {
    const out = [] as Uint8Array[];
    const err = [] as Uint8Array[];
    const env = {
      clock: realClock,
      disk,
      random: realRandom,
      files: realLocalFiles,
      version: "9.0.0",
      httpClient: clusterHttpClient(),
      commandRunner: realCommandRunner,
      workingDirectory: "/",
      environment: { KUBECONFIG: "/config" },
      runningNodeDataDir: async () => undefined,
      terminal: {
        outputIsTerminal: false,
        inputIsTerminal: false,
        size: () => undefined,
        write: async (text: string | Uint8Array) => void out.push(Buffer.from(text)),
        writeError: async (text: string | Uint8Array) => void err.push(Buffer.from(text)),
        input: () => Readable.from(input),
      },
    };
    const code = await runCommandLine(args, env as unknown as CliEnv);
    const bytes = Buffer.concat(out);
    return { code, bytes, out: bytes.toString(), err: Buffer.concat(err).toString() };
  }
  return {
    cluster,
    node,
    wherry,
    kubeconfig,
    import: (dump: string | Uint8Array, ...more: string[]) =>
      wherry(["db", "import", "shop", "-", "--yes", ...more], [Buffer.from(dump)]),
    async stop() {
      stop.abort();
      await listener.close(0);
      await core.close();
    },
  };
}
