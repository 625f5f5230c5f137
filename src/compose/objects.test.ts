import { describe, expect, test } from "bun:test";
import { isRecord } from "../lib/record.ts";
import type { ComposedObject, LocalFile } from "./context.ts";
import { composedObjects } from "./objects.ts";
import { readProject } from "./project.ts";
import type { Tree } from "./short_syntax.ts";

interface Given {
  readonly files?: Readonly<Record<string, string>>;
  readonly node?: string;
}

/** What a compose file in the folder /app becomes. Of `files` those below a folder's name are in it. */
async function composed(text: string, { files = {}, node }: Given = {}) {
  const reader = { readText: async (path: string) => files[path] };
  const project = await readProject([{ path: "/app/compose.yaml", text }], {
    environment: {},
    profiles: [],
    files: reader,
  });
  const read = async (path: string) => {
    const of = (name: string, content: string): LocalFile => ({
      path: name,
      mode: 0o644,
      bytes: new TextEncoder().encode(content),
    });
    const one = files[path];
    if (one !== undefined) return { kind: "file" as const, files: [of("", one)] };
    const inside = Object.entries(files).filter(([name]) => name.startsWith(`${path}/`));
    const found = inside.map(([name, content]) => of(name.slice(path.length + 1), content));
    return found.length === 0 ? undefined : { kind: "directory" as const, files: found };
  };
  const { objects, notes } = await composedObjects(project, {
    files: reader,
    directories: { node: async () => node, read },
  });
  const find = (kind: string, name: string): ComposedObject => {
    const object = objects.find((one) => one.kind === kind && one.metadata.name === name);
    if (object === undefined)
      throw new Error(
        `no ${kind} ${name} among ${objects.map((one) => `${one.kind}/${one.metadata.name}`).join(", ")}`,
      );
    return object;
  };
  const pod = (name: string, kind = "Deployment"): Tree => {
    const spec = find(kind, name).spec as { readonly template: { readonly spec: Tree } };
    return spec.template.spec;
  };
  const container = (name: string, kind?: string): Tree => ((pod(name, kind).containers as Tree[])[0] ?? {}) as Tree;
  return { objects, notes, find, pod, container };
}

const fails = (text: string) =>
  composed(text).then(
    () => "it went well",
    (error: unknown) => String(error),
  );

test("a service is a Deployment, a Service for the others, and one for the world", async () => {
  const { find, container, pod } = await composed(`
services:
  web:
    image: shop:1
    entrypoint: /bin/shop
    command: [serve, "$$(date)"]
    environment: {PORT: 80, DEBUG: true}
    ports: ["8080:80", "53:53/udp"]
    user: "1000:1001"
    cap_add: [NET_ADMIN]
    read_only: true
    extra_hosts: ["printer:192.0.2.9"]
    stop_grace_period: 1m30s
    healthcheck: {test: curl -f http://localhost, interval: 5s, retries: 2}
    deploy: {replicas: 2, resources: {limits: {cpus: "0.5", memory: 64M}, reservations: {memory: 32M}}}
`);
  expect(container("web")).toEqual({
    name: "web",
    image: "shop:1",
    command: ["/bin/shop"],
    // Else Kubernetes would look for a variable of that name.
    args: ["serve", "$$(date)"],
    env: [
      { name: "PORT", value: "80" },
      { name: "DEBUG", value: "true" },
    ],
    ports: [
      { containerPort: 80, protocol: "TCP" },
      { containerPort: 53, protocol: "UDP" },
    ],
    resources: { limits: { cpu: "500m", memory: "64Mi" }, requests: { cpu: "0", memory: "32Mi" } },
    readinessProbe: {
      exec: { command: ["/bin/sh", "-c", "curl -f http://localhost"] },
      periodSeconds: 5,
      timeoutSeconds: 30,
      failureThreshold: 2,
    },
    securityContext: {
      runAsUser: 1000,
      runAsGroup: 1001,
      readOnlyRootFilesystem: true,
      capabilities: { add: ["NET_ADMIN"] },
    },
  });
  expect(pod("web")).toMatchObject({
    hostAliases: [{ ip: "192.0.2.9", hostnames: ["printer"] }],
    terminationGracePeriodSeconds: 90,
  });
  expect(find("Deployment", "web").spec).toMatchObject({ replicas: 2 });
  expect(find("Service", "web-published").spec).toMatchObject({
    type: "LoadBalancer",
    ports: [
      { port: 8080, targetPort: 80, protocol: "TCP" },
      { port: 53, targetPort: 53, protocol: "UDP" },
    ],
  });
});

describe("what others reach a service by", () => {
  const ports = (object: ComposedObject) => {
    const { spec } = object;
    return isRecord(spec) && Array.isArray(spec.ports) ? spec.ports.map(({ port }: { port: number }) => port) : spec;
  };
  test("is each port that the file, the others' settings and files that they are given tell of", async () => {
    const { find } = await composed(
      `
services:
  proxy: {image: nginx, volumes: ["./nginx.conf:/etc/nginx/nginx.conf:ro"]}
  app: {image: shop, expose: ["3000"], environment: {QUEUE: "amqp://queue:5672"}}
  queue: {image: rabbitmq:3-management, ports: ["15672:15672"]}
`,
      { files: { "/app/nginx.conf": "proxy_pass http://app:9000;" } },
    );
    expect(ports(find("Service", "app"))).toEqual([3000, 9000]);
    expect(ports(find("Service", "queue"))).toEqual([5672, 15672]);
  });
  test("is its name alone, at any port, where nothing tells of one", async () => {
    const { find } = await composed("services: {app: {image: 'postgres:16'}, b: {image: x, command: [postgres:16]}}");
    expect(ports(find("Service", "app"))).toMatchObject({ clusterIP: "None" });
  });
  test("are its other names too", async () => {
    const { find } = await composed(`
services:
  web: {image: a, links: ["db:database"]}
  db: {image: b, container_name: shop_db, networks: {back: {aliases: [store]}}}
networks: {back: }
`);
    for (const name of ["db", "database", "store", "shop-db"]) expect(find("Service", name)).toBeDefined();
  });
});

describe("volumes", () => {
  const text = `
services:
  db:
    image: db
    volumes: ["data:/data", "./conf:/conf:ro", "./init.sql:/init.sql", "/var/run/docker.sock:/sock", "./state:/state"]
    tmpfs: /tmp
    secrets: [password]
volumes: {data: }
secrets: {password: {file: ./password.txt}}
`;
  const files = { "/app/conf/a/b.conf": "x", "/app/init.sql": "select 1", "/app/password.txt": "swordfish" };
  const sources = (pod: Tree) => (pod.volumes as Tree[]).map(({ name: _, ...source }) => source);

  test("from another machine: claims, and files that are carried along", async () => {
    const { pod, find, container } = await composed(text, { files });
    expect(sources(pod("db"))).toEqual([
      { persistentVolumeClaim: { claimName: "data" } },
      {
        configMap: {
          name: expect.stringMatching(/^app-conf-\w{6}$/),
          items: [{ key: "0-a_b.conf", path: "a/b.conf", mode: 0o444 }],
        },
      },
      {
        configMap: {
          name: expect.stringMatching(/^app-init-sql-\w{6}$/),
          items: [{ key: "content", path: "content", mode: 0o444 }],
        },
      },
      { hostPath: { path: "/var/run/docker.sock" } },
      { persistentVolumeClaim: { claimName: "db-state" } },
      { emptyDir: { medium: "Memory" } },
      { secret: { secretName: "password", items: [{ key: "content", path: "content", mode: 0o444 }] } },
    ]);
    expect(find("Deployment", "db").spec).toMatchObject({ strategy: { type: "Recreate" } });
    const mounts = container("db").volumeMounts as Tree[];
    expect(mounts.at(-1)).toEqual({
      name: "v6",
      mountPath: "/run/secrets/password",
      subPath: "content",
      readOnly: true,
    });
  });
  test("on a node its own folders, where the data are already", async () => {
    const { pod } = await composed(text, { files, node: "n1" });
    expect(sources(pod("db"))[4]).toEqual({ hostPath: { path: "/app/state", type: "DirectoryOrCreate" } });
    expect(pod("db").nodeSelector).toEqual({ "kubernetes.io/hostname": "n1" });
  });
  test("pods are made anew when a file that they were given is another", async () => {
    const one = await composed(text, { files });
    const other = await composed(text, { files: { ...files, "/app/init.sql": "select 2" } });
    expect(one.find("Deployment", "db").spec).not.toEqual(other.find("Deployment", "db").spec);
  });
});

test("what ends when it is done is a Job, and what needs another service comes after it", async () => {
  const { objects, find } = await composed(`
services:
  web: {image: a, depends_on: {db: {condition: service_healthy}, migrate: {condition: service_completed_successfully}}}
  migrate: {image: b, depends_on: [db]}
  db: {image: c}
  once: {image: d, restart: "no"}
`);
  expect(objects.flatMap(({ kind, metadata }) => (kind === "Service" ? [] : [`${kind}/${metadata.name}`]))).toEqual([
    "Deployment/db",
    "Job/migrate",
    "Deployment/web",
    "Job/once",
  ]);
  expect(find("Deployment", "web").metadata.annotations).toEqual({
    "compose.wherry.io/depends-on": '{"db":"service_healthy","migrate":"service_completed_successfully"}',
  });
});

test("each key without a meaning here is named with the reason; a key that the specification has not is refused", async () => {
  const { notes } = await composed(`
services:
  my_web: {image: a, logging: {driver: syslog}, ulimits: {nofile: 9}, ports: ["127.0.0.1:80:80"], x-own: 1}
`);
  expect(notes).toEqual([
    "services.my_web.logging is not supported and is ignored: the node stores container logs; read them with wherry logs",
    "services.my_web.ulimits is not supported and is ignored: the default ulimits of the node's Docker apply",
    "services.my_web is renamed to my-web; addresses in the services' settings are updated to match",
    expect.stringContaining("80 is bound to localhost"),
  ]);
  expect(await fails("services: {web: {image: a, prots: []}}")).toContain(
    "services.web.prots: the Compose specification has no",
  );
  expect(await fails("services: {web: {}}")).toContain("services.web has neither image nor build");
  expect(await fails("services: {a: {image: a, depends_on: [b]}, b: {image: b, depends_on: [a]}}")).toContain(
    "services have a dependency cycle: a, b, a",
  );
});

test("a service that is called otherwise here is so in the others' settings and files too, but nothing else is", async () => {
  const { container, objects, notes } = await composed(
    `
services:
  web:
    image: a
    command: [wait, "my_db:5432"]
    environment: {DB_HOST: my_db, DB_NAME: my_db, DB_URL: "pg://my_db@my_db/my_db", LIST: "x:1,my_db:2"}
    volumes: ["./web.conf:/web.conf"]
    platform: linux/amd64
  my_db: {image: b, platform: linux/amd64}
`,
    { files: { "/app/web.conf": "server my_db:5432; db my_db;" } },
  );
  const { args, env } = container("web");
  expect(args).toEqual(["wait", "my-db:5432"]);
  expect((env as Tree[]).map(({ value }) => value)).toEqual([
    "my-db",
    "my_db",
    "pg://my_db@my-db/my_db",
    "x:1,my-db:2",
  ]);
  expect(objects[0]?.data).toEqual({ content: "server my-db:5432; db my_db;" });
  expect(notes[0]).toBe(
    "services.web.platform is not supported and is ignored: the node's platform is used (also applies to 1 other service)",
  );
});

test("keys further down are named too, and those beside the services", async () => {
  const { notes } = await composed(`
volume: {}
services:
  web:
    build: {context: ., ssh: [default]}
    ports: ["192.0.2.7:80:80", "9000"]
    volumes: [{type: volume, source: share, target: /share, volume: {nocopy: true}}]
    networks: {back: {ipv4_address: 10.0.0.2, aliases: [web.example]}}
    deploy: {update_config: {order: start-first}, resources: {reservations: {devices: [{capabilities: [gpu]}]}}, replica: 2}
volumes: {share: {driver: rclone, driver_opts: {type: cifs}}}
networks: {back: {driver: bridge, ipam: {}}}
`);
  expect(notes.map((note) => note.replace(/ (is|are|cannot) .*/, "")).sort()).toEqual([
    "networks.back.ipam",
    "services.web.build.ssh",
    "services.web.deploy.replica",
    "services.web.deploy.resources.reservations.devices",
    "services.web.deploy.update_config",
    "services.web.networks.back.ipv4_address",
    "services.web.ports: 80",
    "services.web.ports: 9000",
    "services.web.volumes.volume.nocopy",
    "services.web: web.example",
    "volume",
    "volumes.share.driver",
    "volumes.share.driver_opts (type)",
  ]);
  expect(notes.filter((note) => note.endsWith("the key is unknown"))).toHaveLength(2);
});

test("a container gets the values that Docker would give it, and no others", async () => {
  const { container, pod } = await composed(
    `
name: shop
services:
  web:
    image: a
    entrypoint: ""
    command: [run, "$\{COMPOSE_PROJECT_NAME}"]
    env_file: [{path: raw.env, format: raw}]
    environment: {HASH: $2a$14$1x, PATTERN: "^a$", TWO: "a$$$$b"}
`,
    { files: { "/app/raw.env": '# as it is\r\nRAW="$A" # b\r\n' } },
  );
  // As the kubelet reads them.
  const { env, command, args } = container("web") as { env: { name: string; value: string }[] } & Tree;
  expect(Object.fromEntries(env.map(({ name, value }) => [name, value.replaceAll("$$", () => "$")]))).toEqual({
    RAW: '"$A" # b',
    HASH: "$2a$14$1x",
    PATTERN: "^a$",
    TWO: "a$$b",
  });
  expect([command, args]).toEqual([["run", "shop"], undefined]);
  expect(pod("web")).toMatchObject({ enableServiceLinks: false, automountServiceAccountToken: false });
});

test("a port is opened once, however many addresses it is written for", async () => {
  const { find } = await composed(`services: {web: {image: a, ports: ["0.0.0.0:80:80", "[::]:80:80", "::1:81:81"]}}`);
  expect(find("Service", "web-published").spec).toMatchObject({ ports: [{ port: 80 }] });
});

test("a health check that is seldom made, or goes by the service's own name, keeps nobody out", async () => {
  const { container, find } = await composed(`
services:
  my_web: {image: a, healthcheck: {test: "curl http://my_web/", interval: 5m}}
  pg: {image: a, healthcheck: {test: [CMD, pg, ready], interval: 2s}}
`);
  expect(container("my-web")).toMatchObject({
    startupProbe: { exec: { command: ["/bin/sh", "-c", "curl http://my-web/"] }, periodSeconds: 5 },
    readinessProbe: { periodSeconds: 300 },
  });
  expect(find("Service", "my-web").spec).toHaveProperty("publishNotReadyAddresses", true);
  expect(find("Service", "pg").spec).not.toHaveProperty("publishNotReadyAddresses");
  expect(container("pg")).not.toHaveProperty("startupProbe");
});

test("a value that is wrong is named with its place", async () => {
  const deploying = (replicas: string) => fails(`services: {web: {image: a, deploy: {replicas: ${replicas}}}}`);
  expect(await deploying("")).toContain("services.web.deploy.replicas is empty: give it a value");
  expect(await deploying("two")).toContain('services.web.deploy.replicas cannot be "two"');
});
