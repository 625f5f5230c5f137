/**
 * One server with many small apps, each a web service with a domain and a second service with a volume. Measures the
 * memory and the CPU use of the whole node at rest, optionally beside Kubernetes with the same workloads.
 */
import { mkdirSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { setTimeout as delay } from "node:timers/promises";
import { databasesOf } from "../../src/apps/compose/source_code/databases.ts";
import { eventually } from "../../test/e2e/support/command.ts";
import type { DockerInNamespace } from "../../test/e2e/support/docker_in_namespace.ts";
import { executable, stockKubectl } from "../../test/e2e/support/node_under_test.ts";
import { buildImages, loadImages } from "../../test/real_apps/load_images.ts";
import { type Measurement, print } from "../stats.ts";
import { measureMemory } from "./main.ts";
import { type BenchNode, image, withBothNodes, withWherryNode } from "./nodes.ts";
import { cpuMsByRole, roles } from "./processes.ts";

export interface AppsOptions {
  readonly apps: number;
  /** The idle time between the last backup and the measurement of memory. */
  readonly minutes: number;
  /** Whether the second service is the PostgreSQL of `--with postgres`, with its health check. */
  readonly withPostgres: boolean;
  readonly withKubernetes: boolean;
  readonly installedDocker: boolean;
  readonly json: boolean;
}

const timeoutMs = 1_800_000;
const deploysAtOnce = 8;
const commands = { web: ["httpd", "-f", "-p", "8080"], db: ["sleep", "90000"] };
const composeFile = JSON.stringify({
  services: {
    web: { image, restart: "always", command: commands.web, expose: ["8080"] },
    db: { image, restart: "always", init: true, command: commands.db, volumes: ["data:/d"] },
  },
  volumes: { data: {} },
});

/** The stand-in of test/real_apps/images, by the name that `--with postgres` uses. */
const postgresImages = { "postgres:17-trixie": "postgres:17" };
const postgresFlags = [
  "--image",
  image,
  "--start-command",
  commands.web.join(" "),
  "--port",
  "8080",
  "--with",
  "postgres",
];

async function wherry(host: DockerInNamespace, app: string, ...args: string[]): Promise<void> {
  const options = { cwd: join(host.directory, app), env: { WHERRY_BACKUP_PASSPHRASE: "many apps" }, timeoutMs };
  const { code, stdout, stderr } = await host.client(executable, args, options);
  if (code !== 0) throw new Error(`wherry ${args.join(" ")} failed: ${stdout}${stderr}`);
}

async function deployOnWherry(host: DockerInNamespace, names: readonly string[], withPostgres: boolean): Promise<void> {
  if (withPostgres) await loadImages(host, postgresImages);
  const queue = [...names];
  const deployAll = async () => {
    for (let app = queue.shift(); app !== undefined; app = queue.shift()) {
      mkdirSync(join(host.directory, app));
      if (!withPostgres) writeFileSync(join(host.directory, app, "compose.yaml"), composeFile);
      const flags = withPostgres ? [...postgresFlags, "--name", app] : [];
      await wherry(host, app, "deploy", ...flags, "--host", `web=${app}.home.arpa`, "--tls", "internal");
    }
  };
  await Promise.all(Array.from({ length: deploysAtOnce }, deployAll));
}

/** The container of `--with postgres`, with the same health check. */
function postgresContainer(postgresImage: string): object {
  const [, ...command] = databasesOf({ postgres: "" })[0]?.[1].healthTest ?? [];
  return {
    image: postgresImage,
    command: undefined,
    env: ["POSTGRES_USER", "POSTGRES_PASSWORD"].map((name) => ({ name, value: "app" })),
    volumeMounts: [{ name: "data", mountPath: "/var/lib/postgresql/data" }],
    readinessProbe: { exec: { command }, periodSeconds: 10, timeoutSeconds: 30 },
  };
}

/** This Kubernetes has no provisioner and no ingress controller, so the volume is made here and the Ingress is idle. */
function kubernetesObjects(namespace: string, path: string, postgresImage: string | undefined): object[] {
  const object = (apiVersion: string, kind: string, name: string, spec: object) => ({
    ...{ apiVersion, kind, spec },
    metadata: { name, namespace },
  });
  const deployment = (name: keyof typeof commands, container: object, pod: object) =>
    object("apps/v1", "Deployment", name, {
      selector: { matchLabels: { name } },
      template: {
        metadata: { labels: { name } },
        spec: { containers: [{ name, image, command: commands[name], ...container }], ...pod },
      },
    });
  const [accessModes, size] = [["ReadWriteOnce"], { storage: "1Gi" }];
  const backend = { service: { name: "web", port: { number: 8080 } } };
  const rule = { host: `${namespace}.home.arpa`, http: { paths: [{ path: "/", pathType: "Prefix", backend }] } };
  const volumes = [{ name: "data", persistentVolumeClaim: { claimName: "data" } }];
  const db = postgresImage ? postgresContainer(postgresImage) : { volumeMounts: [{ name: "data", mountPath: "/d" }] };
  return [
    { apiVersion: "v1", kind: "Namespace", metadata: { name: namespace } },
    object("v1", "PersistentVolume", namespace, { accessModes, capacity: size, hostPath: { path } }),
    object("v1", "PersistentVolumeClaim", "data", {
      accessModes,
      volumeName: namespace,
      resources: { requests: size },
    }),
    deployment("web", {}, {}),
    deployment("db", db, { volumes }),
    object("v1", "Service", "web", { selector: { name: "web" }, ports: [{ port: 8080 }] }),
    object("networking.k8s.io/v1", "Ingress", "web", { rules: [rule] }),
  ];
}

async function deployOnKubernetes(
  host: DockerInNamespace,
  names: readonly string[],
  postgresImage: string | undefined,
): Promise<void> {
  const items = names.flatMap((name) => kubernetesObjects(name, join(host.directory, name), postgresImage));
  const input = JSON.stringify({ apiVersion: "v1", kind: "List", items });
  const { code, stderr } = await host.client(await stockKubectl(), ["create", "--validate=false", "-f", "-"], {
    input,
    timeoutMs,
  });
  if (code !== 0) throw new Error(`Cannot create the apps on ${host.name}: ${stderr}`);
  const areReady = async () => {
    const { stdout } = await host.kubectl(["get", "deployments", "-A", "--no-headers"]);
    return stdout.match(/ 1\/1 /g)?.length === 2 * names.length;
  };
  await eventually(`the apps on ${host.name}`, areReady, timeoutMs);
}

/** Memory is measured after a first and an unchanged backup, because a server in use has made backups. */
async function backUpTwice(host: DockerInNamespace): Promise<void> {
  const backups = join(host.directory, "backups");
  mkdirSync(backups);
  for (let run = 0; run < 2; run++) await wherry(host, "app1", "backup", "now", "--to", backups, "--volumes");
}

/**
 * Rests, and returns each node's CPU use during the last two minutes, or the last half of a shorter rest. Go collects
 * garbage every two minutes, so a shorter sample would count that twice as much or not at all.
 */
async function rest(nodes: readonly BenchNode[], restMs: number): Promise<Measurement[]> {
  const sampleMs = Math.min(120_000, restMs / 2);
  await delay(restMs - sampleMs);
  const before = nodes.map(({ host }) => cpuMsByRole(host));
  await delay(sampleMs);
  const row = (name: string, ms: number) => ({ name, value: (ms / sampleMs) * 100, unit: "% of a core" });
  const [own, other] = nodes.map(({ title, host }, index) => {
    const after = cpuMsByRole(host);
    const used = roles.map((role) => ({ role, ms: (after.get(role) ?? 0) - (before[index]?.get(role) ?? 0) }));
    const totalMs = used.reduce((sum, { ms }) => sum + ms, 0);
    const parts = used.map(({ role, ms }) => row(`${title}: CPU of ${role}`, ms));
    return { totalMs, rows: [...parts, row(`${title}: CPU at rest`, totalMs)] };
  });
  const ratio =
    own && other ? [{ name: "CPU ratio", value: own.totalMs / other.totalMs, unit: "", against: "aim 0.1" }] : [];
  return [...(own?.rows ?? []), ...(other?.rows ?? []), ...ratio];
}

export async function benchApps(options: AppsOptions): Promise<void> {
  const { apps, minutes, withPostgres, withKubernetes, installedDocker, json } = options;
  const [postgresImage] = withPostgres ? Object.values(buildImages(postgresImages)) : [];
  const names = Array.from({ length: apps }, (_, index) => `app${index + 1}`);
  const run = async (ours: BenchNode, theirs?: BenchNode) => {
    if (theirs !== undefined) await deployOnKubernetes(theirs.host, names, postgresImage);
    await deployOnWherry(ours.host, names, withPostgres);
    if (!withPostgres) await backUpTwice(ours.host);
    const nodes = theirs === undefined ? [ours] : [ours, theirs];
    const cpu = await rest(nodes, minutes * 60_000);
    const [own, other] = nodes.map(({ title, host }) => measureMemory(title, host));
    const ratio =
      own && other ? [{ name: "ratio", value: own.total / other.total, unit: "", against: "aim 0.33" }] : [];
    const rows = [...(own?.rows ?? []), ...(other?.rows ?? []), ...ratio, ...cpu];
    print(`PSS with ${apps} apps after ${minutes} min of rest`, rows, json);
  };
  await (withKubernetes ? withBothNodes(installedDocker, run, postgresImage) : withWherryNode(installedDocker, run));
}
