// biome-ignore-all lint/suspicious/noTemplateCurlyInString: they are Compose variables
/** Tests what the roles `view` and `deploy` of `wherry invite` may do, and each of their limits. */
import { expect } from "bun:test";
import { kubernetesTermsIn } from "../../../lib/kubernetes_terms.test_support.ts";
import { refusedConnectionsPath } from "../../../wherry_api/access/connections.ts";
import { bearer, send } from "../../api_requests.ts";
import type { SimCluster } from "../../workloads/deploys/sim_cluster.ts";
import { composeFile, image, projectDir, type Shop, scenario, service } from "../shop.test_support.ts";
import { Job } from "./people.test_support.ts";

const dockerfile = (level: number) => ({
  Dockerfile: `FROM base\nENV PROJECT=shop SERVICE=web LEVEL=${level}\nEXPOSE 80`,
});
const unnamed = (...services: object[]) => ({
  "compose.yaml": `services: ${JSON.stringify(Object.assign({}, ...services))}`,
});

async function deployShopAndBlog(shop: Shop, cluster: SimCluster, web: object = {}): Promise<void> {
  await cluster.writeProjectFiles(projectDir, { ...unnamed(service("web", { expose: [80] })) });
  await shop.mustRun("deploy --name blog --host blog.example.com");
  await cluster.writeProjectFiles(projectDir, composeFile(service("web", { expose: [80], ...web })));
  await shop.mustRun("deploy --name shop --host shop.example.com");
}

scenario("a job builds, releases and rolls back its app without a flag, under its own name", async (shop, cluster) => {
  await cluster.writeProjectFiles(projectDir, dockerfile(1));
  await shop.mustRun("deploy --host shop.example.com -n sites");
  expect((await shop.run("invite github --app shpo --role deploy")).stderr).toContain('"shpo"');
  const job = await Job.invite(shop, "github --app shop --role deploy");
  await job.checkOut(dockerfile(2));
  expect(await job.mustRun("deploy")).not.toMatch(/forbidden|right/i);
  expect(await shop.levelEnvByService()).toEqual({ web: "2" });
  expect(await job.mustRun("releases shop")).toMatch(/^2 .* github/m);
  await job.mustRun("rollback shop");
  expect(await shop.levelEnvByService()).toEqual({ web: "1" });
  expect(await shop.mustRun("access list")).toMatch(/github +job +deploy shop +\d+\w+ ago +active/);
  await shop.mustRun("access revoke github");
  expect(await job.mustFail("deploy")).toContain("your access has expired or was revoked");
  expect(await shop.mustRun("get rolebindings -n sites -o name")).toBe("");
});

scenario("`view` reads logs and releases, but no variable's value, and changes nothing", async (shop, cluster) => {
  await cluster.writeProjectFiles(projectDir, {
    "compose.yaml": JSON.stringify({
      services: {
        web: {
          image,
          expose: [80],
          command: "sim print started sleep 86400000 print ${WORD}-argument",
          configs: ["site"],
          environment: { LITERAL: "hunter2-literal", FROM_FILE: "${WORD}" },
          labels: {
            note: "${WORD}-label",
            "traefik.http.routers.api.rule": "Host(`api.example.com`)",
            "traefik.http.routers.api.middlewares": "key",
            "traefik.http.middlewares.key.headers.customrequestheaders.X-Key": "${WORD}-header",
          },
          healthcheck: { test: ["CMD", "sim", "print", "${WORD}-check", "exit", "0"] },
        },
      },
      configs: { site: { content: "word=${WORD}" } },
    }),
    ".env": "WORD=hunter2",
  });
  await shop.mustRun("deploy --host shop.example.com");
  await shop.mustRun("deploy -e WORD=hunter2-again");
  await shop.mustRun("create configmap plain -n shop --from-literal=WORD=hunter2");
  const viewer = await Job.invite(shop, "ada --app shop --role view");
  expect(await viewer.mustRun("logs deployment/web")).toContain("started");
  expect(await viewer.mustRun("releases shop")).toMatch(/^2 /m);
  const kinds = "pods,deployments,replicasets,configmaps,services,ingresses,events,networkpolicies";
  expect(await shop.mustRun(`get ${kinds} -n shop -o json`)).toContain("hunter2-literal");
  const outputs = [
    await viewer.mustRun(`get ${kinds} -o json`),
    await viewer.mustRun("describe deployment web"),
    await viewer.mustRun("get pods --watch -o json --request-timeout=2s").catch(String),
    JSON.stringify(await viewer.run("releases shop 2")),
    JSON.stringify(await viewer.run("deploy --saved-files --dry-run")),
  ];
  const id = { type: "compose", namespace: "shop", name: "shop" };
  const files = [{ path: "compose.yaml", text: composeFile(service("web"))["compose.yaml"] }];
  for (const [action, body] of Object.entries({
    saved: { namespace: "shop", name: "shop" },
    preview: { files },
    "preview-rollback": { id, number: 1 },
    "release-log": { id, number: 1 },
  }))
    outputs.push((await viewer.send({ method: "POST", path: `/wherry/v1/deploy/${action}`, body })).text);
  expect(outputs[0]).toContain("LITERAL");
  expect(outputs[2]).toContain("LITERAL");
  for (const output of outputs) expect(output).not.toContain("hunter2");
  for (const line of [
    "get secrets",
    "delete deployment web",
    "rollback shop",
    "invite eve --role admin",
    "access list",
  ])
    await viewer.mustFail(line);
  expect(await viewer.run("auth can-i create pods/exec")).toMatchObject({ code: 1 });
  expect(await shop.releaseOutcomes()).toEqual(["2 deployed", "1 deployed"]);
});

scenario("`view` sees neither the commands nor the build arguments of a Git source", async (shop, cluster) => {
  const url = await cluster.push("shop", dockerfile(1));
  const flags = [
    ...[
      "--release-command",
      JSON.stringify(["sim", "print", "hunter2", "exit", "0"]),
      "--start-command",
      "serve hunter2",
    ],
    ...["--build-arg", "TOKEN=hunter2", "--schedule", "tidy=0 3 * * * sim print hunter2", "--probe", "/?key=hunter2"],
  ];
  expect(await cluster.wherry(projectDir, ["source", "add", url, ...flags], 600_000)).toMatchObject({ code: 0 });
  const viewer = await Job.invite(shop, "ada --app shop --role view");
  const job = await Job.invite(shop, "github --app shop --role deploy");
  expect(await viewer.mustRun("source show shop")).toContain("tidy=0 3 * * * (hidden)");
  for (const line of ["source show shop", "get --raw /wherry/v1/sources/shop", "get --raw /wherry/v1/sources"]) {
    expect(await job.mustRun(line)).toContain("hunter2");
    expect(await viewer.mustRun(line)).toContain("TOKEN");
    expect(await viewer.mustRun(line)).not.toContain("hunter2");
  }
});

scenario("`deploy` gets no host access, and no other app's domain, network, data or logs", async (shop, cluster) => {
  await deployShopAndBlog(shop, cluster, { ports: ["8080:80"] });
  const job = await Job.invite(shop, "github --app shop --role deploy");
  const refusalOf = async (fields: object, top: object = {}, flags = "") => {
    const services = service("web", { expose: [80], ports: ["8080:80"], ...fields });
    await job.checkOut({ "compose.yaml": JSON.stringify({ services, ...top }) });
    return job.mustFail(`deploy${flags}`);
  };
  const services: [object, string][] = [
    [{ privileged: true }, "full control of the server"],
    [{ volumes: ["/sys:/host:ro"] }, "read access to the server's /sys"],
    [{ pid: "host" }, "the server's processes"],
    [{ cap_add: ["SYS_ADMIN"] }, "the capability SYS_ADMIN"],
    [{ security_opt: ["seccomp=unconfined"] }, "another seccomp profile"],
    [{ device_cgroup_rules: ["b 8:* r"] }, "the server's devices"],
    [{ ports: ["8080:80", "8081:80"] }, "the server's port 8081/TCP"],
  ];
  for (const [fields, text] of services) expect(await refusalOf(fields)).toContain(text);
  expect(await refusalOf({ networks: ["blog_default"] }, { networks: { blog_default: { external: true } } })).toContain(
    "the network blog_default",
  );
  const labels = {
    "traefik.http.routers.api.rule": "Host(`api.example.com`)",
    "traefik.http.routers.api.middlewares": "login",
    "traefik.http.middlewares.login.forwardauth.address": "http://web.blog.svc/",
  };
  expect(
    await refusalOf(
      {},
      { services: { ...service("web", { expose: [80] }), ...service("api", { expose: [80], labels }) } },
    ),
  ).toContain("requests from the server to web.blog.svc");
  expect(await refusalOf({}, {}, " --host +blog.example.com")).toMatch(/blog.example.com belongs to/);

  const ingress = (spec: object, annotations = {}) => ({ metadata: { name: "x", annotations }, spec });
  const backend = { service: { name: "web", port: { number: 80 } } };
  const rules = (host?: string) => [{ host, http: { paths: [{ path: "/", pathType: "Prefix", backend }] } }];
  const nginx = (key: string, value: string) =>
    ingress({ rules: rules("x.example.com") }, { [`nginx.ingress.kubernetes.io/${key}`]: value });
  const pod = (spec: object, metadata = {}) => ({
    metadata: { name: "x", ...metadata },
    spec: { containers: [{ name: "main", image }], ...spec },
  });
  const claim = { accessModes: ["ReadWriteOnce"], resources: { requests: { storage: "1Gi" } } };
  const networking = "apis/networking.k8s.io/v1";
  const objects: [api: string, plural: string, body: object, text: string][] = [
    [
      "api/v1",
      "services",
      { spec: { type: "ExternalName", externalName: "web.blog.svc.cluster.local" } },
      "requests from",
    ],
    ["api/v1", "services", { spec: { ports: [{ port: 80 }], externalIPs: ["192.0.2.9"] } }, "the address"],
    ["api/v1", "services", { spec: { ports: [{ port: 80 }], type: "NodePort" } }, "node ports"],
    ["api/v1", "endpoints", {}, "cannot create"],
    ["apis/discovery.k8s.io/v1", "endpointslices", { addressType: "IPv4" }, "cannot create"],
    [networking, "ingresses", ingress({ rules: rules() }), "every domain"],
    [networking, "ingresses", ingress({ rules: rules("*.example.com") }), "*.example.com"],
    [networking, "ingresses", nginx("auth-url", "http://web.blog.svc.cluster.local"), "requests from"],
    [networking, "ingresses", nginx("auth-secret", "blog/passwords"), "another app"],
    [
      "apis/traefik.io/v1alpha1",
      "middlewares",
      {
        apiVersion: "traefik.io/v1alpha1",
        kind: "Middleware",
        spec: { forwardAuth: { address: "http://web.blog.svc" } },
      },
      "requests from",
    ],
    ["api/v1", "persistentvolumeclaims", { spec: { ...claim, volumeName: "blog-data" } }, "exists already"],
    ["api/v1", "pods", pod({ hostNetwork: true }), "the server's network"],
    ["api/v1", "pods", pod({}, { labels: { "network.compose.wherry.io/proxy": "true" } }), "the network proxy"],
    [
      "api/v1",
      "pods",
      pod({ volumes: [{ name: "t", projected: { sources: [{ serviceAccountToken: { path: "t" } }] } }] }),
      "a token",
    ],
    [
      "api/v1",
      "secrets",
      {
        type: "kubernetes.io/service-account-token",
        metadata: { name: "x", annotations: { "kubernetes.io/service-account.name": "default" } },
      },
      "a lasting token",
    ],
    ["api/v1", "serviceaccounts", {}, "cannot create"],
    ["api/v1", "serviceaccounts/default/token", {}, "cannot create"],
  ];
  for (const [api, plural, body, text] of objects) {
    const path = `/${api}/namespaces/shop/${plural}`;
    const response = await job.send({ method: "POST", path, body: { metadata: { name: "x" }, ...body } });
    expect(response, `${plural} ${JSON.stringify(body)}`).toMatchObject({
      status: 403,
      text: expect.stringContaining(text),
    });
  }
  for (const line of [
    ...["logs deployment/web -n blog", "get secrets -n blog", "releases blog", "delete networkpolicy wherry-limits"],
    ...[
      "source add https://git.example.com/shop.git -n shop",
      "fork shop copy",
      "deploy --saved-files --auto-update @daily",
    ],
    "access allow shop --connect-to shop",
  ])
    await job.mustFail(line);
  expect(await shop.releaseOutcomes()).toEqual(["1 deployed"]);

  await job.mustRun(`run plain --image ${image}`);
  expect(JSON.parse(await job.mustRun("get pod plain -o json")).spec).toMatchObject({
    automountServiceAccountToken: false,
    securityContext: { seccompProfile: { type: "RuntimeDefault" } },
    containers: [{ securityContext: { capabilities: { drop: ["NET_RAW"] } } }],
  });
  await job.checkOut(
    unnamed(service("web", { expose: [80], ports: ["8080:80"], volumes: ["/etc/localtime:/etc/localtime:ro"] })),
  );
  await job.mustRun("deploy --host +www.shop.example.com");
});

scenario(
  "an app's limits bind its owner too and outlast a revocation, until the owner widens them",
  async (shop, cluster) => {
    await deployShopAndBlog(shop, cluster);
    await Job.invite(shop, "github --app shop --role deploy");
    await shop.mustRun("access revoke github");
    await cluster.writeProjectFiles(
      projectDir,
      composeFile(service("web", { expose: [80], volumes: ["/run/photos:/photos:ro"] })),
    );
    const { stderr } = await shop.run("deploy --name shop");
    const access = "read access to the server's /run/photos";
    expect(stderr).toContain(`wherry access allow shop "${access}"`);
    expect(
      await cluster.wherry(projectDir, ["access", "allow", "shop", access, "--connect-to", "blog"], 60_000),
    ).toMatchObject({ code: 0 });
    await shop.mustRun("deploy --name shop");
    expect((await shop.run("invite ada --app shop --role deploy")).stderr).toMatch(
      /connections to the namespace blog.*--force/s,
    );
  },
);

scenario("an invitation that gives more away says what, and needs --force", async (shop, cluster) => {
  const web = { expose: [80], volumes: ["/run/photos:/photos"] };
  await deployShopAndBlog(shop, cluster, web);
  const refused = await shop.run("invite github --app shop --role deploy --ci");
  expect(refused).toMatchObject({ code: 1, stdout: "" });
  expect(refused.stderr).toMatch(/write access to the server's \/run\/photos.*--force/s);
  expect(await shop.mustRun("access list")).toContain("Nobody is invited");
  await shop.mustRun("invite ada --app shop --role view");
  const job = await Job.invite(shop, "github --app shop --role deploy --force");
  await job.checkOut(unnamed(service("web", { ...web, labels: { version: "2" } })));
  await job.mustRun("deploy");
  await job.checkOut(unnamed(service("web", { ...web, volumes: [...web.volumes, "/run:/host"] })));
  expect(await job.mustFail("deploy")).toContain("the server's /run.");

  await shop.mustRun(`create deployment wiki -n blog --image ${image}`);
  expect((await shop.run("invite eve --app blog --role view")).stderr).toMatch(
    /shares the namespace blog with wiki.*logs/,
  );
  await shop.mustRun("create clusterrolebinding old --clusterrole=view --user=grace");
  expect((await shop.run("invite grace --app shop --role view")).stderr).toContain("view in the whole cluster");
});

scenario("an invitation closes no connection silently, and what is refused later is named", async (shop, cluster) => {
  await cluster.writeProjectFiles(projectDir, unnamed(service("web", { expose: [80], ports: ["587:25", "993:93"] })));
  await shop.mustRun("deploy --name mail --host web:80=mail.example.com");
  const environment = { SMTP: "smtp://me:hunter2@mail.example.com:587", API: "http://web.mail/hunter2" };
  await cluster.writeProjectFiles(projectDir, composeFile(service("web", { expose: [80], environment })));
  await shop.mustRun("deploy --name shop");
  const refused = await shop.run("invite ada --app shop --role deploy");
  expect(refused).toMatchObject({ code: 1, stdout: "" });
  expect(refused.stderr).toMatch(/variable SMTP .*variable API .*--force/s);
  expect(refused.stderr).not.toContain("hunter2");
  expect(refused.stderr.match(/(?<=^ {2}wherry ).*/gm)).toEqual([
    "access allow shop --connect-to mail:587",
    "access allow shop --connect-to mail",
  ]);
  expect((await shop.run("access allow shop --connect-to mail:25")).stderr).toContain("only 587, 993");
  await shop.mustRun("access allow shop --connect-to mail:587");
  // Nothing is limited yet.
  await shop.mustRun(`run free -n shop --image ${image} --privileged`);
  expect(cluster.node.policies.view?.sets.get("egress")?.elements.size).toBe(0);
  await shop.mustRun("delete pod free -n shop");

  const forced = await shop.run("invite ada --app shop --role deploy --force");
  expect(forced.stderr.match(/.*closed.*/g)).toEqual([
    "note: the connections of shop to mail are now closed. To allow them, run: wherry access allow shop --connect-to mail",
  ]);
  const job = await Job.invite(shop, "github --app shop --role deploy");

  const podIp = async (app: string) =>
    (await shop.mustRun(`get pods -n ${app} -o jsonpath={.items[0].status.podIP}`)).trim();
  const connection = { source: await podIp("shop"), address: cluster.node.address, endpoint: await podIp("mail") };
  cluster.node.policies.refused = [{ ...connection, namespace: "shop", port: "993/TCP", secondsAgo: 600 }];
  const command = "wherry access allow shop --connect-to mail:993";
  for (const line of ["status", "status shop", "why shop", "why shop/web", "why deployment/web -n shop"])
    for (const full of [line, `${line} -o json`]) {
      expect((await shop.run(full)).stdout, full).toContain(command);
      const seen = await job.mustRun(full);
      expect(seen, full).toMatch(/port\s993\sof\sanother\sapp/);
      expect(seen, full).not.toContain("mail");
    }
  expect((await job.send({ method: "GET", path: `${refusedConnectionsPath}?namespace=mail` })).status).toBe(403);
  await shop.mustRun(command.replace("wherry ", ""));
  expect(await shop.mustRun("why shop")).not.toContain("refused");
});

scenario("a restored app does not bring back revoked access, and a copy gets none", async (shop, cluster) => {
  await deployShopAndBlog(shop, cluster);
  const revoked = await Job.invite(shop, "ada --app shop --role deploy");
  const kept = await Job.invite(shop, "bob --app shop --role view");
  await shop.mustRun("backup now --to /mnt/backups");
  await shop.mustRun("access revoke ada");
  const again = await Job.invite(shop, "ada --app blog --role view");
  await shop.mustRun("delete namespace shop");
  expect(await shop.mustRun("access list")).toContain("view shop (removed)");
  await shop.mustRun("restore /mnt/backups -n shop --no-volumes");
  await shop.mustRun("restore /mnt/backups -n shop --new-name copy --no-volumes");
  const statusOf = async ({ secret }: Job, namespace: string) =>
    (
      await send(cluster.clock, cluster.node, bearer(secret), {
        method: "GET",
        path: `/api/v1/namespaces/${namespace}/pods`,
      })
    ).status;
  expect([await statusOf(revoked, "shop"), await statusOf(again, "shop")]).toEqual([401, 403]);
  expect([await statusOf(kept, "shop"), await statusOf(kept, "copy")]).toEqual([200, 403]);
});

scenario(
  "`deploy` syncs and rolls back an app from Git, but cannot point its source elsewhere",
  async (shop, cluster) => {
    const files = (level: string) =>
      composeFile(service("web", { environment: { PROJECT: "shop", SERVICE: "web", LEVEL: level } }));
    const url = await cluster.push("shop", files("1"));
    await shop.mustRun(`source add ${url}`);
    const job = await Job.invite(shop, "github --app shop --role deploy");
    await cluster.push("shop", files("2"));
    await job.mustRun("source sync shop");
    expect(await shop.levelEnvByService()).toEqual({ web: "2" });
    await job.mustRun("rollback shop");
    expect(await shop.levelEnvByService()).toEqual({ web: "1" });
    expect(await job.mustFail("source set shop --ref mine")).toContain("you may only deploy shop");
    expect(await job.mustFail(`source add ${url} --name mine -n shop`)).toContain("you may only deploy shop");
  },
);

scenario(
  "`deploy` changes a Git app's variables and domains within its limits, and no file is selected",
  async (shop, cluster) => {
    await cluster.writeProjectFiles(projectDir, unnamed(service("web", { expose: [80] })));
    await shop.mustRun("deploy --name blog --host blog.example.com");
    const environment = { PROJECT: "shop", SERVICE: "web", LEVEL: "${LEVEL}" };
    const web = service("web", { expose: [80], environment, env_file: "${FILE:-public.env}" });
    const url = await cluster.push("shop", { ...composeFile(web), "public.env": "", "private.env": "KEY=hunter2" });
    await shop.mustRun(`source add ${url} -e LEVEL=1`);
    const job = await Job.invite(shop, "github --app shop --role deploy");
    await job.mustRun("env shop LEVEL=2");
    expect(await shop.levelEnvByService()).toEqual({ web: "2" });
    expect(await job.mustRun("releases shop")).toMatch(/^2 .* github/m);
    await job.mustRun("source set shop --scale web=1");
    expect(await job.mustFail("env shop FILE=private.env")).toContain("FILE selects what is built or read");
    const patch = async (user: Job, change: object) =>
      (await user.send({ method: "PATCH", path: "/wherry/v1/sources/shop", body: { ...change, keepUser: true } }))
        .status;
    const changes = [
      { host: "blog.example.com" },
      { ref: "mine" },
      { profiles: ["debug"] },
      { host: "shop.example.com" },
    ];
    const statuses: number[] = [];
    for (const change of changes) statuses.push(await patch(job, change));
    expect(statuses).toEqual([403, 422, 403, 200]);
    expect(await patch(await Job.invite(shop, "ada --app shop --role view"), { variables: { LEVEL: "3" } })).toBe(403);
    await shop.mustRun("access revoke github");
    expect(await shop.mustRun("source sync shop")).toContain("shop.example.com");
  },
);

scenario("an invited user's status covers all their apps, and a refusal names their role", async (shop, cluster) => {
  await deployShopAndBlog(shop, cluster);
  await Job.invite(shop, "ada --app blog --role view");
  const ada = await Job.invite(shop, "ada --app shop --role deploy");
  await ada.checkOut(dockerfile(1));
  const changes = ["env blog A=1", "run blog -- ls", "restart blog", "stop blog", "remove blog --yes"];
  for (const line of [...changes, "rollback blog", "deploy --name blog --saved-files", "backup now"]) {
    const refusal = await ada.mustFail(line);
    expect(refusal, line).toMatch(/^error: you may only view blog[^\n]*\n$/);
    expect(kubernetesTermsIn(refusal)).toEqual([]);
  }
  expect(await ada.mustFail("deploy")).toContain("add --name shop");
  expect(await ada.mustFail("doctor")).toContain("wherry status");
  expect((await ada.run("status")).stdout).toMatch(/Apps: .*(shop.*blog|blog.*shop)/);
});

for (const [file, fields] of [
  [".env", { environment: { PROJECT: "shop", SERVICE: "web", LEVEL: "${LEVEL:?}" } }],
  [".env", { env_file: ".env", environment: { PROJECT: "shop", SERVICE: "web", LEVEL: "${LEVEL}" } }],
  ["config/web.env", { env_file: ["config/web.env", { path: ".env.local", required: false }] }],
] as const)
  scenario(
    `an invited user's deploy keeps the owner's values, from ${JSON.stringify(fields)}`,
    async (shop, cluster) => {
      const files = (version: number, level?: string) => ({
        "compose.yaml": JSON.stringify({
          name: "shop",
          services: service("web", { ...fields, labels: { version: `${version}` }, secrets: ["key"] }),
          secrets: { key: { file: "./key.txt" } },
        }),
        ...(level && { [file]: `LEVEL=${level}`, "key.txt": level }),
      });
      const live = async () => {
        const [container] = await cluster.containers("shop");
        const secrets = await shop.mustRun("get secrets -n shop -l !wherry.io/release -o json");
        return [container?.environment.LEVEL, secrets.includes(`"${btoa("development")}"`)];
      };
      await cluster.writeProjectFiles(projectDir, files(1, "production"));
      await shop.mustRun("deploy");
      const job = await Job.invite(
        shop,
        file === ".env" ? "github --app shop --role deploy" : "github --role admin --force",
      );
      await job.checkOut(files(2));
      expect(await job.mustRun("deploy --name shop")).not.toContain("not yours");
      const laptop = { host: "laptop", project: "clone" } as const;
      await cluster.writeProjectFiles(laptop, { ...files(3, "development"), ".env.local": "LEVEL=local" });
      const shell = { LEVEL: "exported" };
      // Without WHERRY_ACCESS, the token stands for a person's login.
      const asPerson = await cluster.wherry(
        laptop,
        ["deploy", "--name", "shop", "--token", job.secret],
        600_000,
        shell,
      );
      expect(asPerson).toMatchObject({ code: 0, stderr: expect.stringContaining("not yours for: LEVEL, key.txt") });
      expect([await live(), (await shop.releaseOutcomes()).length]).toEqual([["production", false], 3]);
      await cluster.writeProjectFiles(laptop, { ...files(3), "compose.override.yaml": "services: {web: {tty: true}}" });
      const overridden = await cluster.wherry(laptop, ["deploy", "--name", "shop", "--token", job.secret], 600_000);
      expect(overridden.stderr).toContain("runs without your compose.override.yaml");
      await job.checkOut(files(4, "written"));
      await job.mustRun("deploy");
      expect(await live()).toEqual(["written", false]);
    },
  );

scenario("a job does not drop the owner's override file", async (shop, cluster) => {
  const files = composeFile(service("web"));
  await cluster.writeProjectFiles(projectDir, { ...files, "compose.override.yaml": "services: {web: {tty: true}}" });
  await shop.mustRun("deploy");
  const job = await Job.invite(shop, "github --app shop --role deploy");
  await job.checkOut(files);
  expect(await job.mustFail("deploy")).toContain("runs with compose.override.yaml");
  await job.mustRun("deploy -f compose.yaml");
});

for (const [format, stored] of [
  [undefined, `KEY='a"\\b$c'\nVERSION=1\nSTOLEN=\${WHERRY_ACCESS:-nothing}\nWHERRY_ACCESS`],
  ["raw", `KEY=a"\\b$c\nVERSION=1\nSTOLEN=nothing\nWHERRY_ACCESS`],
])
  scenario(
    `a job's env file adds to the app's, which cannot read the job's shell (${format ?? "usual"} format)`,
    async (shop, cluster) => {
      const path = format ? "app.env" : ".env";
      const files = composeFile(service("web", { env_file: [{ path, format }] }));
      await cluster.writeProjectFiles(projectDir, { ...files, [path]: stored });
      await shop.mustRun("deploy");
      const job = await Job.invite(shop, "github --app shop --role deploy");
      for (const version of ["2", "3"]) {
        await job.checkOut({ ...files, [path]: `VERSION=${version}` });
        await job.mustRun("deploy");
        const [container] = await cluster.containers("shop");
        expect(container?.environment).toMatchObject({ KEY: 'a"\\b$c', VERSION: version, STOLEN: "nothing" });
        expect(container?.environment).not.toHaveProperty("WHERRY_ACCESS");
      }
    },
  );

scenario(
  "a job does not build without a value that the owner's build had, and replaces an image",
  async (shop, cluster) => {
    const build = { context: ".", args: { API: "${API:-localhost}" } };
    const files = { ...dockerfile(1), "compose.yaml": JSON.stringify({ services: { web: { build } } }) };
    await cluster.writeProjectFiles(projectDir, { ...files, ".env": "API=production" });
    await shop.mustRun("deploy");
    const job = await Job.invite(shop, "github --app shop --role deploy");
    await job.checkOut(files);
    expect(await job.mustFail("deploy")).toContain("wherry deploy -e API=VALUE");
    await job.mustRun("deploy -e API=production");
    await job.mustRun("deploy");

    await shop.mustRun(`deploy --image ${image} --name site`);
    const other = await Job.invite(shop, "gitlab --app site --role deploy");
    await other.checkOut(dockerfile(2));
    expect(await other.mustRun("deploy -e A=1")).toContain("Deploying site from Dockerfile");
  },
);

scenario("an invitation ends with its app, and so does a followed log with the invitation", async (shop, cluster) => {
  await deployShopAndBlog(shop, cluster);
  const ada = await Job.invite(shop, "ada --app shop --role deploy");
  const bob = await Job.invite(shop, "bob --app shop --role view");
  const following = bob.run("logs shop --follow");
  await cluster.sleep(3000);
  await shop.mustRun("access revoke bob");
  expect(await following).toMatchObject({ code: 1, stderr: expect.stringContaining("revoked") });
  await shop.mustRun("scale deployment web -n shop --replicas 2");
  await cluster.sleep(5000);
  const viewer = await Job.invite(shop, "cem --app shop --app blog --role view");
  await shop.mustRun("remove shop --yes");
  await ada.mustRun("releases shop");
  expect(await shop.mustRun("remove shop --yes --volumes")).toContain("invitations to the app have ended");
  await cluster.sleep(5000);
  await shop.mustRun("deploy --name shop");
  const ended = "error: you no longer have an invitation to shop. Ask an admin for a new one\n";
  await ada.checkOut(composeFile(service("web")));
  for (const line of ["env shop --values", "deploy", "status"]) expect(await ada.mustFail(line), line).toBe(ended);
  expect(await viewer.mustFail("logs shop")).toBe(ended);
  for (const line of ["logs blog", "status"]) await viewer.mustRun(line);
  for (const project of ["shop", "clone"]) {
    const checkout = { host: "laptop", project } as const;
    await cluster.writeProjectFiles(checkout, composeFile(service("web")));
    expect((await cluster.wherry(checkout, ["deploy", "--token", ada.secret], 600_000)).stderr, project).toBe(ended);
  }
  const eve = await Job.invite(shop, "eve --app shop --role view");
  const history = "/wherry/v1/history?namespace=shop";
  expect(await shop.mustRun(`get --raw ${history}`)).toContain("changed replicas");
  for (const path of [history, `${history}&incidents=true`])
    expect(await eve.mustRun(`get --raw ${path}`)).not.toMatch(/changed replicas|to 2/);
  expect(await shop.mustRun("access list")).toContain("deploy shop (removed)");
  expect(await shop.mustRun("get networkpolicies -n shop -o name")).not.toContain("wherry-limits");
});
