import { describe, expect, test } from "bun:test";
import { isRecord } from "../../lib/record.ts";
import { composeSettingsOf } from "../../wherry_api/deploy/compose_settings.ts";
import { textsOf } from "../../wherry_api/deploy/note.ts";
import { projectToObjects } from "./objects.ts";
import { readProject } from "./project/project.ts";
import type { ComposedObject, LocalFile } from "./service/context.ts";
import type { YamlMapping } from "./syntax/short_syntax.ts";

interface ConvertOptions {
  readonly files?: Readonly<Record<string, string>>;
  readonly node?: string;
  readonly mode?: number;
}

/**
 * Converts a Compose file in /app. `files` maps absolute paths to file contents. A directory exists if it contains one
 * of these files.
 */
async function convertFile(text: string, { files = {}, node, mode = 0o644 }: ConvertOptions = {}) {
  const reader = { readText: async (path: string) => files[path] };
  const project = await readProject([{ path: "/app/compose.yaml", text }], {
    environment: {},
    profiles: [],
    files: reader,
  });
  const read = async (path: string) => {
    const localFile = (name: string, content: string): LocalFile => ({
      path: name,
      mode,
      bytes: new TextEncoder().encode(content),
    });
    const fileContent = files[path];
    if (fileContent !== undefined) return { kind: "file" as const, files: [localFile("", fileContent)] };
    const entriesInDirectory = Object.entries(files).filter(([name]) => name.startsWith(`${path}/`));
    const found = entriesInDirectory.map(([name, content]) => localFile(name.slice(path.length + 1), content));
    return found.length === 0 ? undefined : { kind: "directory" as const, files: found };
  };
  const { objects, notes, services } = await projectToObjects(project, {
    files: reader,
    directories: { nodeName: async () => node, read },
  });
  const find = (kind: string, name: string): ComposedObject => {
    const object = objects.find((one) => one.kind === kind && one.metadata.name === name);
    if (object === undefined)
      throw new Error(
        `no ${kind} ${name} among ${objects.map((one) => `${one.kind}/${one.metadata.name}`).join(", ")}`,
      );
    return object;
  };
  const pod = (name: string, kind = "Deployment"): YamlMapping => {
    const spec = find(kind, name).spec as { readonly template: { readonly spec: YamlMapping } };
    return spec.template.spec;
  };
  const container = (name: string, kind?: string): YamlMapping =>
    ((pod(name, kind).containers as YamlMapping[])[0] ?? {}) as YamlMapping;
  const settings = (name: string) => {
    const { template } = find("Deployment", name).spec as { readonly template: object };
    return composeSettingsOf(template)?.containers[name];
  };
  return { objects, notes: textsOf(notes), services, find, pod, container, settings };
}

const errorOf = (text: string) =>
  convertFile(text).then(
    () => "no error",
    (error: unknown) => String(error),
  );

test("a service becomes a Deployment, a ClusterIP Service and a LoadBalancer Service", async () => {
  const { find, container, pod } = await convertFile(`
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
    imagePullPolicy: "IfNotPresent",
    command: ["/bin/shop"],
    // Escaped, because Kubernetes would otherwise expand $(date) as a variable.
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

describe("a service's ClusterIP Service", () => {
  const ports = (object: ComposedObject) => {
    const { spec } = object;
    return isRecord(spec) && Array.isArray(spec.ports) ? spec.ports.map(({ port }: { port: number }) => port) : spec;
  };
  test("lists the declared ports and the ports that other services refer to", async () => {
    const { find } = await convertFile(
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
  test("forwards all ports even if no port is known", async () => {
    const { find } = await convertFile("services: {app: {image: 'app:16'}}");
    expect(find("Service", "app").spec).toEqual({ selector: expect.anything() });
    expect(find("Service", "app").metadata.annotations).toMatchObject({ "wherry.io/all-ports": "true" });
  });
  test("is also created for each alias", async () => {
    const { find } = await convertFile(`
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
  const sources = (pod: YamlMapping) => (pod.volumes as YamlMapping[]).map(({ name: _, ...source }) => source);

  test("mounts become PVCs and copied files if the Compose file is not on a node", async () => {
    const { pod, find, container } = await convertFile(text, { files });
    expect(sources(pod("db"))).toEqual([
      { persistentVolumeClaim: { claimName: "data" } },
      {
        secret: {
          secretName: expect.stringMatching(/^app-conf-\w{6}$/),
          items: [{ key: "0-a_b.conf", path: "a/b.conf", mode: 0o444 }],
        },
      },
      {
        secret: {
          secretName: expect.stringMatching(/^app-init-sql-\w{6}$/),
          items: [{ key: "content", path: "content", mode: 0o444 }],
        },
      },
      { hostPath: { path: "/var/run/docker.sock" } },
      { persistentVolumeClaim: { claimName: "db-state" } },
      { emptyDir: { medium: "Memory" } },
      { secret: { secretName: "password", items: [{ key: "content", path: "content", mode: 0o644 }] } },
    ]);
    expect(find("Deployment", "db").spec).toMatchObject({ strategy: { type: "Recreate" } });
    const mounts = container("db").volumeMounts as YamlMapping[];
    expect(mounts.at(-1)).toEqual({
      name: "v6",
      mountPath: "/run/secrets/password",
      subPath: "content",
      readOnly: true,
    });
  });
  test("bind mounts become hostPath volumes if the Compose file is on a node", async () => {
    const { pod } = await convertFile(text, { files, node: "n1" });
    expect(sources(pod("db"))[4]).toEqual({ hostPath: { path: "/app/state", type: "DirectoryOrCreate" } });
    expect(pod("db").nodeSelector).toEqual({ "kubernetes.io/hostname": "n1" });
  });
  test("the pod template changes if a copied file changes", async () => {
    const one = await convertFile(text, { files });
    const other = await convertFile(text, { files: { ...files, "/app/init.sql": "select 2" } });
    expect(one.find("Deployment", "db").spec).not.toEqual(other.find("Deployment", "db").spec);
  });
});

test("a one-off service becomes a Job, and workloads are in dependency order", async () => {
  const { objects, find } = await convertFile(`
services:
  web: {image: a, depends_on: {db: {condition: service_healthy}, migrate: {condition: service_completed_successfully}}}
  migrate: {image: b, depends_on: [db]}
  db: {image: c}
  once: {image: d, restart: "no"}
`);
  expect(
    objects.flatMap(({ kind, metadata }) => (/Service|Policy/.test(kind) ? [] : [`${kind}/${metadata.name}`])),
  ).toEqual(["Deployment/db", "Job/migrate", "Deployment/web", "Job/once"]);
  expect(find("Deployment", "web").metadata.annotations).toEqual({
    "compose.wherry.io/depends-on": '{"db":"service_healthy","migrate":"service_completed_successfully"}',
  });
});

test("unsupported keys are reported with a reason, and keys outside the specification are rejected", async () => {
  const { notes } = await convertFile(`
services:
  my_web: {image: a, logging: {driver: syslog}, cpuset: '0', ports: ["127.0.0.1:80:80"], x-own: 1}
`);
  expect(notes).toEqual([
    "services.my_web.logging is not supported and is ignored: the server stores container logs; read them with wherry logs",
    "services.my_web.cpuset is not supported and is ignored: containers cannot be pinned to CPUs",
    expect.stringContaining("a port with a host IP is published on the server that runs the container"),
  ]);
  expect(await errorOf("services: {web: {image: a, prots: []}}")).toContain(
    "services.web.prots: the Compose specification has no",
  );
  expect(await errorOf("services: {web: {}}")).toContain("services.web has neither image nor build");
  expect(await errorOf("services: {a: {image: a, depends_on: [b]}, b: {image: b, depends_on: [a]}}")).toContain(
    "services have a dependency cycle: a, b, a",
  );
});

test("service names that are invalid in Kubernetes become DNS aliases, so references to them still work", async () => {
  const { container, find } = await convertFile(`
services:
  web: {image: a, command: [wait, "my_db:5432"]}
  my_db: {image: b, hostname: Warehouse, networks: {default: {aliases: [db.shop]}}}
`);
  expect(container("web").args).toEqual(["wait", "my_db:5432"]);
  expect(find("Service", "my-db").metadata.annotations?.["wherry.io/dns-aliases"]).toBe(
    "my_db,db.shop,app-my_db-1,warehouse",
  );
});

test("values from .env and env_file are stored only in a Secret, and changing a value changes the Secret's name", async () => {
  const text = `
services:
  db:
    image: a
    env_file: db.env
    environment: ["URL=pg://me:$PASSWORD@db", PLAIN=visible]
    command: run --password=$PASSWORD
    healthcheck: {test: "ping -p $PASSWORD"}
    labels: {auth: $PASSWORD}
`;
  const convert = (password: string) =>
    convertFile(text, { files: { "/app/.env": `PASSWORD=${password}`, "/app/db.env": "A=hidden" } });
  const one = await convert("swordfish");
  const other = await convert("marlin");
  expect(JSON.stringify(one.find("Deployment", "db"))).not.toMatch(/swordfish|hidden/);
  expect(one.container("db").env).toContainEqual({ name: "PLAIN", value: "visible" });
  expect(one.container("db").args).toEqual(["run", "$(WHERRY_SECRET_1)"]);
  expect(one.objects[0]?.data).toMatchObject({ A: btoa("hidden"), URL: btoa("pg://me:swordfish@db") });
  expect(one.objects[0]?.metadata.name).not.toBe(other.objects[0]?.metadata.name);
});

test("rejects an unsupported setting if ignoring it would lose data or weaken security", async () => {
  for (const [service, rest, key] of [
    ["network_mode: 'container:vpn'", "", "network_mode"],
    ["security_opt: ['seccomp=strict.json']", "", "security_opt"],
    ["userns_mode: auto", "", "userns_mode"],
    ["volumes_from: ['container:old']", "", "volumes_from"],
    ["volumes: ['v:/v']", "volumes: {v: {driver: rclone}}", "volumes.v.driver"],
    ["volumes: ['v:/v']", "volumes: {v: {driver_opts: {type: cifs}}}", "volumes.v.driver_opts"],
    ["volumes: ['a_b:/v', 'a-b:/w']", "volumes: {a_b: , a-b: }", "a_b and a-b"],
    ["volumes: ['/data', 'a_data:/w']", "volumes: {a_data: }", "/data of a and a_data"],
    ["volumes: ['./d:/d']}, b: {image: b, volumes: ['./d/e:/e']", "", "is shared with b"],
    [
      "ports: ['80:80']",
      "networks: {default: {driver_opts: {com.docker.network.bridge.host_binding_ipv4: 127.0.0.1}}}",
      "host_binding_ipv4",
    ],
  ] as const)
    expect(await errorOf(`services: {a: {image: a, ${service}}}\n${rest}`)).toMatch(
      new RegExp(`nothing was changed[^]*${key}`),
    );
});

test("a service without a network, or with only internal ones, cannot connect out", async () => {
  const { find, objects } = await convertFile(`
services:
  alone: {image: a, network_mode: none}
  db: {image: a, networks: [back], ports: ["5432:5432"]}
networks: {back: {internal: true}}
`);
  const policyTypes = ["Ingress", "Egress"];
  expect(find("NetworkPolicy", "alone-networks").spec).toEqual({ podSelector: expect.anything(), policyTypes });
  expect(find("NetworkPolicy", "db-networks").spec).toMatchObject({ policyTypes });
  expect(objects.filter(({ kind }) => kind === "Service").map(({ metadata }) => metadata.name)).toEqual(["db"]);
});

test("routing labels become an Ingress, unless they use an unsupported access restriction", async () => {
  const { find, objects, services } = await convertFile(`
services:
  page:
    image: a
    labels:
      - traefik.http.routers.page.rule=Host(\`page.example.com\`) && PathPrefix(\`/a\`)
      - traefik.http.routers.page.tls.certresolver=le
      - traefik.http.services.page.loadbalancer.server.port=3000
  blog: {image: a, labels: {caddy: "http://blog.example.com", caddy.reverse_proxy: "{{upstreams 8000}}"}}
  admin:
    image: nginx
    labels: {traefik.http.routers.a.rule: "Host(\`admin.example.com\`)", traefik.http.routers.a.middlewares: auth@file}
`);
  const paths = (path: string, name: string, number: number) => [
    { path, backend: { service: { name, port: { number } } } },
  ];
  expect(find("Ingress", "page-routes")).toMatchObject({
    metadata: { annotations: { "wherry.io/tls": "auto" } },
    spec: { rules: [{ host: "page.example.com", http: { paths: paths("/a", "page", 3000) } }] },
  });
  expect(find("Service", "page").spec).toMatchObject({ ports: [{ port: 3000 }] });
  expect(find("Ingress", "blog-routes").spec).toMatchObject({ rules: [{ http: { paths: paths("/", "blog", 8000) } }] });
  expect(objects.filter(({ kind }) => kind === "Ingress")).toHaveLength(2);
  expect(services.at(-1)?.labelError).toMatch(/admin.example.com cannot be served, because the middleware auth@file/);
});

test("unsupported nested and top-level keys are reported too", async () => {
  const { notes } = await convertFile(`
volume: {}
services:
  web:
    build: {context: ., ssh: [default]}
    restart: always
    ports: ["192.0.2.7:80:80", "9000"]
    networks: {back: {ipv4_address: 10.0.0.2, aliases: [web.example]}}
    deploy: {update_config: {delay: 1s}, resources: {reservations: {devices: [{capabilities: [gpu]}]}}, replica: 2}
volumes: {share: {driver: rclone}}
networks: {back: {driver: bridge, ipam: {}}}
`);
  expect(notes.map((note) => note.replace(/ (is|are|cannot) .*/, "")).sort()).toEqual([
    "networks.back.ipam",
    "services.web.build.ssh",
    "services.web.deploy.replica",
    "services.web.deploy.update_config.delay",
    "services.web.networks.back.ipv4_address",
    "services.web.ports: 9000",
    "services.web.ports: a port with a host IP",
    "volume",
    "volumes.share.driver",
  ]);
  expect(notes.filter((note) => note.endsWith("the key is unknown"))).toHaveLength(2);
});

test("a container gets the same environment and command as in Docker", async () => {
  const { container, pod, objects } = await convertFile(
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
  // Unescape "$$", as the kubelet does.
  const { env, command, args } = container("web") as { env: { name: string; value: string }[] } & YamlMapping;
  expect(Object.fromEntries(env.slice(1).map(({ name, value }) => [name, value.replaceAll("$$", () => "$")]))).toEqual({
    HASH: "$2a$14$1x",
    PATTERN: "^a$",
    TWO: "a$$b",
  });
  expect(objects[0]?.data).toEqual({ RAW: btoa('"$A" # b') });
  expect([command, args]).toEqual([["run", "shop"], undefined]);
  expect(pod("web")).toMatchObject({ enableServiceLinks: false, automountServiceAccountToken: false });
});

test("a port that is listed for several addresses is published once", async () => {
  const { find } = await convertFile(
    `services: {web: {image: a, ports: ["0.0.0.0:80:80", "[::]:80:80", "::1:81:81"]}}`,
  );
  expect(find("Service", "web-published").spec).toMatchObject({ ports: [{ port: 80 }] });
});

test("a port that is bound to 0.0.0.0 is not published over IPv6, and a service can choose for the others", async () => {
  const { find } = await convertFile(
    `services: {web: {image: a, annotations: {wherry.io/ipv6: "true"}, ports: ["0.0.0.0:53:53/udp", "0.0.0.0:80:80", "[::]:80:80", "81:81"]}}`,
  );
  expect(find("Service", "web-published").metadata.annotations).toMatchObject({
    "wherry.io/ipv6": "true",
    "wherry.io/ipv4-only-ports": "53/UDP",
  });
});

test("a health check does not delay traffic, even if it has a long interval or connects to its own service by name", async () => {
  const { container, find } = await convertFile(`
services:
  my_web: {image: a, healthcheck: {test: "curl http://my_web/", interval: 5m}}
  pg: {image: a, healthcheck: {test: [CMD, pg, ready], interval: 2s}}
`);
  expect(container("my-web")).toMatchObject({
    startupProbe: { exec: { command: ["/bin/sh", "-c", "curl http://my_web/"] }, periodSeconds: 5 },
    readinessProbe: { periodSeconds: 300 },
  });
  expect(find("Service", "my-web").metadata.annotations).toMatchObject({ "wherry.io/serve-unready": "true" });
  expect(container("pg")).not.toHaveProperty("startupProbe");
});

test("an invalid value is reported with its path", async () => {
  const errorForReplicas = (replicas: string) =>
    errorOf(`services: {web: {image: a, deploy: {replicas: ${replicas}}}}`);
  expect(await errorForReplicas("")).toContain("services.web.deploy.replicas is empty: give it a value");
  expect(await errorForReplicas("two")).toContain('services.web.deploy.replicas cannot be "two"');
});

test("converts ulimits and GPUs, and marks a pod with a hostPath volume if its settings need host privileges", async () => {
  const { settings, pod } = await convertFile(`
services:
  web: {image: a, ulimits: {nofile: {soft: 20000, hard: 65536}, nproc: 9}}
  search: {image: a, ulimits: {memlock: -1}}
  model: {image: a, gpus: all, devices: [nvidia.com/gpu=0]}
  video: {image: a, deploy: {resources: {reservations: {devices: [{driver: nvidia, count: 1, capabilities: [gpu]}]}}}}
`);
  expect(settings("web")?.ulimits).toEqual([
    { name: "nofile", soft: 20000, hard: 65536 },
    { name: "nproc", soft: 9, hard: 9 },
  ]);
  expect(settings("model")?.deviceRequests).toEqual([
    { count: -1, capabilities: ["gpu"] },
    { driver: "cdi", ids: ["nvidia.com/gpu=0"] },
  ]);
  expect(settings("video")?.deviceRequests).toEqual([{ driver: "nvidia", count: 1, capabilities: ["gpu"] }]);
  expect(pod("web").volumes).toBeUndefined();
  for (const name of ["search", "model", "video"]) expect(pod(name).volumes).toMatchObject([{ hostPath: {} }]);
  expect(await errorOf("services: {a: {image: a, ulimits: {nofile: {soft: 200, hard: 100}}}}")).toContain(
    "above the hard",
  );
  expect(await errorOf("services: {a: {image: a, ulimits: {files: 1}}}")).toContain("services.a.ulimits.files");
});

test("for a privileged service, no-new-privileges is stored in the Compose settings annotation, not in securityContext", async () => {
  const { container, settings } = await convertFile(
    "services: {a: {image: a, privileged: true, security_opt: ['no-new-privileges:true']}}",
  );
  expect([container("a").securityContext, settings("a")?.noNewPrivileges]).toEqual([{ privileged: true }, true]);
});

test("an external volume is never created, in either syntax", async () => {
  const { objects, pod } = await convertFile(`
services: {db: {image: a, volumes: ["one:/one", "two:/two"]}}
volumes: {one: {external: {name: old_data}}, two: {external: "true"}}
`);
  expect(objects.filter(({ kind }) => kind === "PersistentVolumeClaim")).toEqual([]);
  expect(pod("db").volumes).toMatchObject(
    ["old-data", "two"].map((claimName) => ({ persistentVolumeClaim: { claimName } })),
  );
});

test("a secret file with mode 0600 is mounted as a hostPath if it is on a node, and is otherwise copied with a warning", async () => {
  const text = "services: {db: {image: a, secrets: [key]}}\nsecrets: {key: {file: key}}";
  const privateFileOptions = { files: { "/app/key": "oar" }, mode: 0o600 };
  const onNode = await convertFile(text, { ...privateFileOptions, node: "n1" });
  expect(onNode.pod("db").volumes).toMatchObject([{ hostPath: { path: "/app/key" } }]);
  expect((await convertFile(text, privateFileOptions)).notes.join()).toContain(
    "key is owned by root and readable by all users",
  );
});

test.each([
  ["mem_limit: 512", "512 is below Docker's minimum of 6m. A number without a unit means bytes: write 512m"],
  ["mem_limit: 99999999t", "99999999t is too large"],
  ["mem_limit: 64m, mem_reservation: 1g", "reservation 1g is above the limit 64m"],
  ["mem_limit: 64m, deploy: {resources: {reservations: {memory: 65m}}}", "reservation 65m is above the limit 64m"],
  ["cpus: 0.5, deploy: {resources: {reservations: {cpus: 1}}}", "reservation of 1 CPUs is above the limit 0.5"],
  ["cpus: 500000000", "500000000 CPUs is too large"],
  ["cpus: -1", "is not a number of CPUs"],
  ["pids_limit: 1.5", "1.5 processes is not a whole number"],
  ["deploy: {resources: {limits: {pids: 99999999}}}", "99999999 processes is not a whole number up to"],
  ["ulimits: {nofile: 9}", "ulimit nofile 9"],
  ["ulimits: {nofile: -1}", "ulimit nofile -1"],
  ["ulimits: {nofile: {soft: 1024, hard: 9999999999}}", "ulimit nofile 9999999999"],
  ["shm_size: -1", "is not a size"],
  ["mem_limit: 5m", "5m is below Docker's minimum of 6m. Raise it"],
  ["deploy: {resources: {limits: {memory: 4096}}}", "4096 is below Docker's minimum"],
])("a limit that Docker would refuse is an error: %s", async (limit, message) => {
  expect(await errorOf(`services: {web: {image: nginx, ${limit}}}`)).toContain(message);
  await convertFile("services: {web: {image: nginx, mem_limit: 6m, pids_limit: -1, ulimits: {core: -1}}}");
});
