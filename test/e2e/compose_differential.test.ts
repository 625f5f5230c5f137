// biome-ignore-all lint/suspicious/noTemplateCurlyInString: they are shell variables
/**
 * Runs five projects (test/fixtures/compose/stacks) under Docker Compose and under Wherry, on the same Docker daemon,
 * and compares what their containers and clients observe. Only the published port numbers differ.
 */
import { afterAll, beforeAll, describe, expect, setDefaultTimeout, test } from "bun:test";
import { readFile } from "node:fs/promises";
import { join } from "node:path";
import Docker from "dockerode";
import { eventually } from "./support/command.ts";
import { loadDatabaseImages } from "./support/database_images.ts";
import { installedCompose } from "./support/docker_compose.ts";
import { DockerInNamespace, TestNetwork } from "./support/docker_in_namespace.ts";
import { UserShell } from "./support/user_shell.ts";

setDefaultTimeout(900_000);

/** Where a script runs (a service, "host", or "client" for another host), the script, and its expected output. */
type Check = readonly [where: string, script: string, output: string];

interface Stack {
  /** The services that keep running. observe.sh runs in each of them. */
  readonly services: readonly string[];
  readonly checks: readonly Check[];
  /** Variables for a second `up`, which re-creates containers. `checksAfter` runs after it. */
  readonly change: Readonly<Record<string, string>>;
  readonly checksAfter: readonly Check[];
}

const curl = (url: string) => `curl -fsS --noproxy '*' --max-time 5 "http://${url}" 2>/dev/null || echo unreachable`;
const get = (host: string, port = 80) =>
  `{ printf 'GET / HTTP/1.0\\n\\n' | timeout 3 nc ${host} ${port} | tail -1 | grep . || echo unreachable; } 2>/dev/null`;
const redis = (command: string) => `echo ${command} | nc redis 6379 | tail -1 | tr -d '\\r'`;

const stacks: Readonly<Record<string, Stack>> = {
  shop: {
    services: ["web", "app", "shop_db"],
    checks: [
      ["client", curl("192.0.2.10:${PORTS}1/?order"), "hello €, orders: 1"],
      ["host", curl("localhost:${PORTS}1"), "hello €, orders: 1"],
      ["app", "psql -Atc 'select count(*) from runs'; echo $PGPASSWORD", "1\nsword$fish #1"],
      ["shop_db", "id -un; stat -c '%U %a' /var/lib/postgresql", "postgres\npostgres 700"],
    ],
    change: { GREETING: "welcome" },
    checksAfter: [["client", curl("192.0.2.10:${PORTS}1"), "welcome €, orders: 1"]],
  },
  queue: {
    services: ["redis", "worker", "tools"],
    checks: [
      ["worker", "wc -l < /runs/log", "4"],
      ["worker", `${redis("SET job done")}; ${redis("GET seeds")}`, "+OK\n1"],
      ["redis", "id -un; ulimit -n", "redis\n2048"],
      ["tools", "id -G; cat /seed/file", "997 35 50\nimage"],
    ],
    change: { CLIENTS: "200" },
    checksAfter: [["worker", `${redis("CONFIG GET maxclients")}; ${redis("GET job")}`, "200\ndone"]],
  },
  gateway: {
    services: ["proxy", "api", "my_store", "offline"],
    checks: [
      ["client", curl("192.0.2.10:${PORTS}3"), "api1"],
      ["client", curl("192.0.2.10:${PORTS}3/client"), "client 192.0.2.1"],
      ["host", curl("127.0.0.1:${PORTS}4"), "api1"],
      ["client", curl("192.0.2.10:${PORTS}4"), "unreachable"],
      [
        "api",
        ["my_store", "gateway_store", "warehouse"].map((name) => get(name, 9000)).join("\n"),
        "store\nstore\nstore",
      ],
      ["proxy", `${get("api.shop")}; ${get("my_store")}`, "api1\nunreachable"],
      ["api", 'nslookup -type=a "$(hostname)." | grep -c "^Name"', "1"],
      ["my_store", `${get("api")}; ${get("192.0.2.1", 8000)}`, "api1\nunreachable"],
      ["api", get("192.0.2.1", 8000), "outside"],
      ["offline", "ip route | wc -l", "0"],
    ],
    change: { VERSION: "2" },
    checksAfter: [["client", curl("192.0.2.10:${PORTS}3"), "api2"]],
  },
  vpn: {
    services: ["tunnel", "downloader", "indexer"],
    checks: [
      ["client", curl("192.0.2.10:${PORTS}5"), "queue empty"],
      ["downloader", `${get("10.8.0.2", 8080)}; ${get("indexer")}`, "queue empty\nindex"],
      ["downloader", "ip address add 10.8.0.3/32 dev lo 2>/dev/null || echo denied", "denied"],
      ["indexer", get("tunnel", 8080), "queue empty"],
      ["tunnel", "head -c 3 /dev/tunnel | wc -c; awk '/VPN_server/ { print $1 }' /etc/hosts", "3\n192.0.2.99"],
      ["tunnel", get("host.docker.internal", 8000), "host"],
    ],
    change: { QUEUE: "full" },
    checksAfter: [["indexer", get("tunnel", 8080), "queue full"]],
  },
  sync: {
    services: ["sync", "monitor"],
    checks: [
      ["monitor", `${get("sync")}; cat /run/secrets/token /targets`, "synced\nmarlinsync:80"],
      ["monitor", "stat -c '%u:%g %a' /run/secrets/token /targets", "0:0 400\n0:0 444"],
      ["sync", "stat -c '%u %a' /run/secrets/key; cat /run/secrets/key", "1234 600\noar"],
      ["sync", "touch /tmp/mark; test -e /cache/mark || echo apart; touch /x 2>&1 | grep -c Read-only", "apart\n1"],
    ],
    change: { ROUND: "2" },
    checksAfter: [
      ["monitor", "cat /history/log", "1\n2"],
      ["host", "cat state.json", "{}\n1\n2"],
    ],
  },
};

const fixtures = join(import.meta.dirname, "..", "fixtures", "compose", "stacks");
const compose = installedCompose();
let network: TestNetwork;
let testHost: DockerInNamespace;
let shell: UserShell;
const servers: Bun.Subprocess[] = [];

interface Tool {
  readonly name: string;
  /** The first digits of the published ports. */
  readonly ports: string;
  up(stack: string): string;
  labels(stack: string, service: string): readonly string[];
}

const tools: readonly Tool[] = [
  {
    name: "compose",
    ports: "810",
    up: () => `${compose} up --detach`,
    labels: (stack, service) => [`com.docker.compose.project=${stack}`, `com.docker.compose.service=${service}`],
  },
  {
    name: "wherry",
    ports: "820",
    up: (stack) => `wherry apply -f compose.yaml -n ${stack}`,
    labels: (stack, service) => [
      `io.kubernetes.pod.namespace=${stack}`,
      `io.kubernetes.container.name=${service.replaceAll("_", "-")}`,
    ],
  },
];

/** Runs the stack's checks, and resolves to the output of observe.sh in each service. */
async function run(tool: Tool, name: string): Promise<Record<string, string>> {
  const { services = [], checks = [], change, checksAfter = [] } = stacks[name] ?? {};
  const options = { cwd: join(testHost.directory, tool.name, name), env: { PORTS: tool.ports } };
  const listContainers = (service: string) =>
    ["docker ps --quiet", ...tool.labels(name, service)].join(" --filter label=");
  const runIn = async (where: string, input: string) => {
    const inContainer = `docker exec -i "$(${listContainers(where)})" sh`;
    const line = { host: "sh", client: `nsenter --net=/var/run/netns/${network.name} sh` }[where] ?? inContainer;
    const { stdout, stderr } = await shell.try(line, { ...options, input });
    return `${stdout}${stderr}`.trim();
  };
  const runChecks = async (list: readonly Check[]) => {
    for (const [where, script, output] of list) {
      const matches = async () => {
        const found = await runIn(where, script);
        if (found === output) return true;
        await Bun.sleep(500);
        throw new Error(`it printed: ${found}`);
      };
      await eventually(`${JSON.stringify(output)} from ${where} under ${tool.name}: ${script}`, matches, 120_000);
    }
  };
  await shell.run(tool.up(name), options);
  await runChecks(checks);
  await shell.run(tool.up(name), { ...options, env: { ...options.env, ...change } });
  await runChecks(checksAfter);
  const script = await readFile(join(fixtures, "observe.sh"), "utf8");
  const observed: Record<string, string> = {};
  for (const service of services) {
    // A service that is updated without failed requests has two containers until the old one has stopped.
    const hasOneContainer = async () => /^\w+$/.test((await shell.try(listContainers(service), options)).stdout.trim());
    await eventually(`one container of ${service} under ${tool.name}`, hasOneContainer, 120_000);
    observed[service] = await runIn(service, script);
  }
  return observed;
}

/** A new volume at a path that the image lacks is writable by all users, as in earlier releases. */
function withKnownDifference(observed: Record<string, string>): Record<string, string> {
  const adjusted = (output: string) => output.replace("mount /history 0:0 755", "mount /history 0:0 777");
  return Object.fromEntries(Object.entries(observed).map(([service, output]) => [service, adjusted(output)]));
}

/** Responds with `text` on port 8000 in the given network namespace. */
function serve(namespace: string, text: string): void {
  const program = `require("node:net").createServer((client) => client.on("error", () => {}).once("data", () => client.end("${text}\\n"))).listen(8000, "0.0.0.0")`;
  servers.push(Bun.spawn(["nsenter", `--net=/var/run/netns/${namespace}`, process.execPath, "-e", program]));
}

describe.skipIf(compose === null)("a project gives the same observations under Compose and Wherry", () => {
  beforeAll(async () => {
    network = await TestNetwork.create("wherry-diff-net");
    await network.inside("ip", "address", "add", "192.0.2.1/24", "dev", "wharf0");
    testHost = await DockerInNamespace.create("wherry-diff", { network });
    await testHost.startDocker();
    shell = await UserShell.at(testHost);
    serve(network.name, "outside");
    serve(testHost.name, "host");
    const buildImages = async () => {
      for (const image of ["busybox:1.36", "nginx:1.27"]) await testHost.importImage(image);
      await loadDatabaseImages(new Docker({ socketPath: testHost.socket }));
      const build = (name: string) => `docker build --quiet --tag stack/${name}:1 - < images/${name}.Dockerfile`;
      await Promise.all(["web", "postgres", "redis"].map((name) => shell.run(build(name), { cwd: fixtures })));
    };
    await Promise.all([shell.startNode(), buildImages()]);
    for (const { name } of tools)
      await shell.run(
        `cp -r "$FIXTURES" ${name}; chmod -R u=rwX,go=rX ${name}; cd ${name}/sync; chown 1234 key state.json; chmod 600 key`,
        { env: { FIXTURES: fixtures } },
      );
    const items = Object.keys(stacks).map((name) => ({ apiVersion: "v1", kind: "Namespace", metadata: { name } }));
    await shell.run("wherry apply -f -", { input: JSON.stringify({ apiVersion: "v1", kind: "List", items }) });
  }, 900_000);

  afterAll(async () => {
    for (const server of servers) server.kill();
    await shell?.try("docker ps --quiet --filter label=com.docker.compose.project | xargs -r docker rm --force");
    await testHost?.destroy();
    await network?.destroy();
  }, 400_000);

  // Two stacks run at a time. With more, they would time out on a busy host.
  const lanes: Promise<unknown>[] = [];
  for (const [at, name] of Object.keys(stacks).entries())
    test.concurrent(name, async () => {
      const running = Promise.allSettled([lanes[at % 2]]).then(() => Promise.all(tools.map((tool) => run(tool, name))));
      lanes[at % 2] = running;
      const [byCompose = {}, byWherry] = await running;
      for (const output of Object.values(byCompose)) expect(output).toMatch(/^uid=.*^Seccomp:\t2$.*^mount \/ /ms);
      expect(byWherry).toEqual(withKnownDifference(byCompose));
    });
});
