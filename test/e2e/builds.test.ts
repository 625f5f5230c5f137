/**
 * Tests `wherry build` with real BuildKit. An agent builds, a server runs the images, and a third host stands for the
 * internet. Each build costs a few CPU-seconds, so one build checks several things.
 */

import { afterAll, beforeAll, describe, expect, setDefaultTimeout, test } from "bun:test";
import { type ChildProcess, spawn } from "node:child_process";
import { mkdir, readdir, rm, symlink, utimes, writeFile } from "node:fs/promises";
import { dirname, join } from "node:path";
import { dockerdCommand, isDebian, pathForBuilds } from "../../scripts/docker_releases.ts";
import { type CommandResult, eventually, must } from "./support/command.ts";
import { composeBuildProject } from "./support/compose_build_project.ts";
import { installedCompose } from "./support/docker_compose.ts";
import { DockerInNamespace, TestNetwork } from "./support/docker_in_namespace.ts";
import { type TimedResponse, underHttpLoad } from "./support/http_load.ts";
import { executable } from "./support/node_under_test.ts";

setDefaultTimeout(600_000);

const [serverIp, agentIp, outsideIp] = ["192.0.2.11", "192.0.2.12", "192.0.2.20"];
const secret = "correct-horse-battery";
const compose = installedCompose();
const [registry, registryPassword] = [`${outsideIp}:5000`, "made-for-the-test"];
let network: TestNetwork;
let server: DockerInNamespace;
let agent: DockerInNamespace;
let outside: DockerInNamespace;
const webServers: ChildProcess[] = [];
/** The image of the first build. */
let shopImage = "";

const docker = (host: DockerInNamespace, ...args: string[]) => must("docker", ["-H", `unix://${host.socket}`, ...args]);
const builders = (host: DockerInNamespace) => docker(host, "ps", "--all", "--quiet", "--filter=name=wherry-builder");
/** A successful build returns before its builder is removed. */
const untilBuilderIsGone = () =>
  eventually("the builder to be removed", async () => (await builders(agent)) === "", 120_000);

async function wherry(...args: string[]): Promise<string> {
  const { code, stdout, stderr } = await server.wherry(...args);
  if (code !== 0) throw new Error(`wherry ${args.join(" ")} exited with ${code}: ${stderr}`);
  return stdout.trim();
}

/** Writes files with a fixed modification time, and returns their directory. */
async function project(name: string, files: Readonly<Record<string, string>>): Promise<string> {
  const directory = join(server.directory, "projects", name);
  for (const [path, text] of Object.entries(files)) {
    await mkdir(dirname(join(directory, path)), { recursive: true });
    await writeFile(join(directory, path), text);
    await utimes(join(directory, path), 1000, 1000);
  }
  return directory;
}

async function build(name: string, lines: readonly string[], ...flags: string[]): Promise<CommandResult> {
  return server.wherry("build", await project(name, { Dockerfile: lines.join("\n") }), ...flags);
}

function startBun(host: DockerInNamespace, ...args: string[]): void {
  webServers.push(spawn("nsenter", [`--net=/var/run/netns/${host.name}`, process.execPath, ...args]));
}

function serveHttp(host: DockerInNamespace): void {
  startBun(host, "-e", 'Bun.serve({ port: 8000, hostname: "0.0.0.0", fetch: () => new Response("hello") })');
}

/** Starts a build that spins on all cores without end, and waits until its step runs. */
async function startEndlessBuild(...flags: string[]): Promise<{ readonly result: Promise<CommandResult> }> {
  const step = "RUN for _ in $(seq $(nproc)); do /bin/md5sum /dev/zero & done; wait";
  const directory = await project("endless", { Dockerfile: `FROM busybox:1.36\nCOPY page /\n${step}`, page: "old" });
  const result = server.client(executable, ["build", directory, ...flags], { timeoutMs: 500_000 });
  await eventually(
    "the step to run",
    async () => /md5sum \/dev\/zero *$/m.test(await docker(agent, "top", (await builders(agent)).trim())),
    300_000,
  );
  return { result };
}

/** Sends requests to a pod on the node that builds while `work` runs. Expects no failed request and no restart. */
async function besideAppUnderLoad(work: (responses: readonly TimedResponse[]) => Promise<void>): Promise<void> {
  await wherry("wait", "pod/neighbor", "--for=condition=Ready", "--timeout=300s");
  const url = `http://${await wherry("get", "service", "neighbor", "-o", "jsonpath={.spec.clusterIP}")}/`;
  const responses = await underHttpLoad({ networkNamespace: server.name, url, pauseMs: 20 }, work);
  expect(responses.filter(({ text }) => text !== "one")).toEqual([]);
  expect(await wherry("get", "pods", "-o", "jsonpath={..restartCount}")).toBe("0 0");
}

async function buildShop(page: string): Promise<CommandResult> {
  const directory = await project("shop", {
    "docker/Containerfile": `FROM busybox:1.36 AS web
ARG GREETING
COPY . /www
COPY --from=assets logo.txt /www/
RUN --mount=type=secret,id=token --mount=type=cache,target=/cache \\
    echo "token: $(cat /run/secrets/token)" && wc -c </run/secrets/token >/www/length && touch /cache/shop
RUN echo "$GREETING" >/www/greeting
EXPOSE 80 53/udp
VOLUME /data
STOPSIGNAL SIGKILL
CMD ["httpd", "-f", "-h", "/www"]
FROM web
RUN false`,
    ".dockerignore": "docker\n*.log\n!keep.log\n.dockerignore",
    "index.html": page,
    "debug.log": "",
    "keep.log": "",
  });
  const other = await project("other", { "assets/logo.txt": "logo", token: secret });
  return server.wherry(
    ...["build", directory, "-f", `${directory}/docker/Containerfile`, "--target=web", "--build-arg=GREETING=a, b"],
    ...[`--build-context=assets=${other}/assets`, `--secret=id=token,src=${other}/token`, "-o", "json"],
  );
}

describe.skipIf(!isDebian)("wherry build (needs Debian's buildx)", () => {
  beforeAll(async () => {
    const program = ["env", `PATH=${pathForBuilds()}`, executable];
    network = await TestNetwork.create("wherry-builds");
    server = await DockerInNamespace.create("wherry-b1", { address: serverIp, network });
    agent = await DockerInNamespace.create("wherry-b2", { address: agentIp, network });
    outside = await DockerInNamespace.create("wherry-b3", { address: outsideIp, network });
    for (const host of [agent, outside]) serveHttp(host);
    startBun(outside, join(import.meta.dirname, "programs/private_registry.ts"), "5000", `ann:${registryPassword}`);
    // The outside host has no DNS server, so a lookup fails at once.
    const dockerd = [...dockerdCommand(), "--mtu=1400", `--dns=${outsideIp}`, `--insecure-registry=${registry}`];
    await Promise.all([server, agent].map((host) => host.startDocker(dockerd)));
    await Promise.all([agent.importImage("busybox:1.36"), server.startNode({ program, timeoutMs: 300_000 })]);
    const token = await wherry("token", "create", "--role", "agent");
    const flags = ["--agent", "--server", `https://${serverIp}:6443`, "--token", token, "--build-memory", "300Mi"];
    await agent.startNode({ program, flags, timeoutMs: 300_000 });
    await wherry("label", "node", agent.name, "node-role.kubernetes.io/build=");
    await wherry("taint", "node", agent.name, "builds:NoSchedule");
    await wherry("create", "namespace", "tenant");
  }, 900_000);

  afterAll(async () => {
    for (const child of webServers) child.kill();
    await Promise.all([server, agent, outside].map((host) => host?.destroy()));
    await network?.destroy();
  }, 900_000);

  test("builds an image that runs on another node", async () => {
    const { code, stdout, stderr } = await buildShop("one");
    expect({ code, stderr }).toMatchObject({ code: 0, stderr: expect.stringContaining("Building on wherry-b2") });
    const built = JSON.parse(stdout);
    shopImage = built.image;
    expect(built).toMatchObject({
      image: expect.stringMatching(/^wherry\.invalid\/default\/shop:[0-9a-f]{32}$/),
      ports: [
        { port: 53, protocol: "UDP" },
        { port: 80, protocol: "TCP" },
      ],
      volumes: ["/data"],
    });
    expect(stderr).toContain("token: ***");
    expect(stderr).not.toContain(secret);
    await untilBuilderIsGone();

    await wherry("run", "shop", `--image=${shopImage}`, "--port=80", "--expose");
    const onAgent = JSON.stringify({ spec: { nodeName: agent.name } });
    await wherry("run", "neighbor", `--image=${shopImage}`, "--port=80", "--expose", `--overrides=${onAgent}`);
    await wherry("wait", "pod/shop", "--for=condition=Ready", "--timeout=300s");
    const files = await wherry("exec", "shop", "--", "sh", "-c", "ls -A /www; cat /www/greeting /www/length");
    expect(files.split("\n")).toEqual(["greeting", "index.html", "keep.log", "length", "logo.txt", "a, b", "21"]);
  });

  test("keeps a secret out of the image and its history", async () => {
    const archive = join(server.directory, "shop.tar");
    await docker(server, "save", "-o", archive, shopImage);
    expect(await Bun.file(archive).text()).not.toContain(secret);
    expect(await docker(server, "history", "--no-trunc", shopImage)).not.toContain(secret);
  });

  test("changes the image's name only if the files change", async () => {
    expect(JSON.parse((await buildShop("one")).stdout).image).toBe(shopImage);
    // The file has the same size and modification time as before.
    expect(JSON.parse((await buildShop("two")).stdout).image).not.toBe(shopImage);
  });

  test("lets a step reach other hosts, but nothing of the cluster", async () => {
    const podIp = await wherry("get", "pod", "shop", "-o", "jsonpath={.status.podIP}");
    const serviceIp = await wherry("get", "service", "shop", "-o", "jsonpath={.spec.clusterIP}");
    const bridgeIp = await docker(agent, "network", "inspect", "bridge", "-f", "{{(index .IPAM.Config 0).Gateway}}");
    const closed = [`${podIp}:80`, `${serviceIp}:80`, `${agentIp}:8000`, `${bridgeIp.trim()}:8000`];
    for (const target of closed)
      await eventually(`${target} to respond on the node`, () => agent.inside("curl", "-fsm2", `http://${target}`));
    const directory = await project("probe", {
      Dockerfile: `FROM busybox:1.36
ADD http://${outsideIp}:8000/ /added
COPY . /context
RUN --mount=type=cache,target=/cache sh /context/probe.sh`,
      "probe.sh": `for target in ${outsideIp}:8000 ${serverIp}:6443 ${closed.join(" ")}; do
  if nc -w 5 \${target%:*} \${target#*:} </dev/null; then echo "= reached $target"; fi
done
echo "= sockets and credentials: [$(find /run /var /tmp -type s -o -name token)]"
echo "= cache: [$(ls /cache)]"
echo "= link: [$(cat /context/link 2>/dev/null)]"
echo "= host addresses: $(ip address | grep -c ${agentIp})"
echo "= MTU: $(cat /sys/class/net/eth0/mtu)"
echo "= OOM score: $(cat /proc/self/oom_score_adj)"`,
    });
    await symlink(join(await project("other", { token: secret }), "token"), join(directory, "link"));
    const { code, stderr } = await server.wherry("build", directory, "-n", "tenant");
    expect({ code, stderr }).toMatchObject({ code: 0 });
    expect(stderr.match(/(?<=\d )= .*/g)).toEqual([
      `= reached ${outsideIp}:8000`,
      "= sockets and credentials: []",
      "= cache: []",
      "= link: []",
      "= host addresses: 0",
      "= MTU: 1400",
      "= OOM score: 1000",
    ]);
    expect(await readdir(join(agent.directory, "data", "build-cache"))).toHaveLength(2);
  });

  test("does not let ADD download from the node", async () => {
    const { code, stderr } = await build("add", ["FROM scratch", `ADD http://${agentIp}:8000/ /file`]);
    expect(stderr).toMatch(/^error: .*connection refused/m);
    expect(code).toBe(1);
  });

  test("does not let FROM read another namespace's image", async () => {
    const { code, stderr } = await build("reader", [`FROM ${shopImage}`], "-n", "tenant");
    expect(stderr).toContain("error: Dockerfile line 1: cannot get the base image");
    expect(code).toBe(1);
  });

  test.skipIf(compose === null)(
    "deploys the same image that Docker Compose builds (needs Docker Compose)",
    async () => {
      const directory = await project("site", composeBuildProject);
      await symlink("../keep.log", join(directory, "app/src/link"));
      await writeFile(join(directory, "app/src/run.sh"), "true\n", { mode: 0o750 });
      const plugins = JSON.stringify({ cliPluginsExtraDirs: pathForBuilds().split(":").slice(0, 1) });
      const env = {
        DOCKER_HOST: `unix://${agent.socket}`,
        DOCKER_CONFIG: await project("docker", { "config.json": plugins }),
      };
      const reference = await agent.client(compose ?? "", ["build"], { cwd: directory, env, timeoutMs: 300_000 });
      expect(reference).toMatchObject({ code: 0 });

      const url = await wherry("deploy", directory, "--host=web=site.example.com", "--tls=internal");
      const curl = ["curl", "-fksm5", "--noproxy", "*", "--resolve", `site.example.com:443:${serverIp}`, url];
      expect(await eventually("the page", () => server.inside(...curl))).toBe(
        "inline-dotenv|a b=$c|1.1||dotenv|default|dotenv!\n",
      );
      const contentsOf = async (image: string) => {
        const script =
          "find /out -exec stat -c '%N %F %a %u:%g' {} + | sort; find /out -type f -exec md5sum {} + | sort";
        const format = "{{with .Config}}{{.Env}} {{.Cmd}} {{.ExposedPorts}} {{.Labels.team}}{{end}}";
        const files = await docker(agent, "run", "--rm", "--network=none", image, "sh", "-c", script);
        return files + (await docker(agent, "image", "inspect", "-f", format, image));
      };
      const image = await wherry("get", "deployment/web", "-n", "site", "-o", "jsonpath={..containers[0].image}");
      expect(await contentsOf(image)).toBe(await contentsOf("site-web"));
    },
  );

  test("requires the right to build, which edit does not include", async () => {
    await wherry("create", "rolebinding", "edit", "--clusterrole=edit", "--user=dev");
    await wherry("create", "rolebinding", "build", "--clusterrole=wherry:builder", "--user=dev", "-n", "tenant");
    const { stderr } = await build("denied", ["FROM scratch"], "--as=dev");
    expect(stderr).toContain('cannot create resource "builds" in API group "wherry" in the namespace "default"');
  });

  test("pulls a private base image with the pull Secret of its namespace, which no step can read", async () => {
    const login = [`--docker-server=${registry}`, "--docker-username=ann", `--docker-password=${registryPassword}`];
    await wherry("create", "secret", "docker-registry", "login", ...login);
    await wherry("patch", "serviceaccount", "default", "-p", '{"imagePullSecrets":[{"name":"login"}]}');
    const lines = [
      ...[`FROM ${registry}/base:1 AS base`, "FROM busybox:1.36", "COPY --from=base /private /"],
      'RUN env && echo "configs: [$(find / -path /proc -prune -o -path /sys -prune -o -name config.json -print)]"',
    ];
    const { code, stdout, stderr } = await build("private", lines, "--no-cache", "--label=team=a, b");
    expect({ code, stderr }).toMatchObject({ code: 0, stderr: expect.stringContaining("configs: []") });
    for (const text of [registryPassword, "***"]) expect(stderr).not.toContain(text);
    expect(await docker(server, "inspect", "-f", "{{.Config.Labels.team}}", stdout.trim())).toBe("a, b\n");
  });

  test("returns the earlier image after the cache is lost, unless the base image has moved", async () => {
    const lines = ["FROM busybox:1.36 AS step", "RUN head -c 9 /dev/urandom >/a", `FROM ${registry}/base:1`];
    const imageOf = async (...flags: string[]) => {
      const { code, stdout, stderr } = await build("reused", [...lines, "COPY --from=step /a /"], ...flags);
      expect({ code, stderr }).toMatchObject({ code: 0 });
      return stdout.trim();
    };
    const first = await imageOf();
    const uid = await wherry("get", "namespace", "default", "-o", "jsonpath={.metadata.uid}");
    await untilBuilderIsGone();
    await rm(join(agent.directory, "data", "build-cache", uid), { recursive: true });
    expect(await imageOf()).toBe(first);
    const uncached = await imageOf("--no-cache");
    expect(uncached).not.toBe(first);
    await outside.inside("curl", "-fs", "--noproxy", "*", "-u", `ann:${registryPassword}`, "127.0.0.1:5000/move");
    expect([first, uncached]).not.toContain(await imageOf());
  });

  test("loads only the changed layers into the Docker of either node", async () => {
    const lines = ["FROM busybox:1.36", "RUN head -c 20000000 /dev/urandom >/large"];
    const writtenBytes = async (host: DockerInNamespace) => {
      const pid = await Bun.file(join(host.directory, "docker.pid")).text();
      return Number(/wchar: (\d+)/.exec(await Bun.file(`/proc/${pid.trim()}/io`).text())?.[1]);
    };
    expect(await build("large", [...lines, "RUN echo one >/small"])).toMatchObject({ code: 0 });
    const before = (await writtenBytes(server)) + (await writtenBytes(agent));
    const { stdout } = await build("large", [...lines, "RUN echo two >/small"]);
    expect((await writtenBytes(server)) + (await writtenBytes(agent)) - before).toBeLessThan(10e6);
    expect(await docker(server, "run", "--rm", "--network=none", stdout.trim(), "cat", "/small")).toBe("two\n");
  });

  test("an agent fetches an earlier build that it lacks as a base image", async () => {
    const base = (await build("base", ["FROM scratch", "COPY Dockerfile /base"])).stdout.trim();
    await docker(agent, "image", "rm", base);
    expect(await build("derived", [`FROM ${base}`, "COPY Dockerfile /derived"])).toMatchObject({ code: 0 });
  });

  test("queries the registry with --pull, and has no login of another namespace", async () => {
    await docker(agent, "tag", "busybox:1.36", `${registry}/local:1`);
    const { stderr } = await build("private", [`FROM ${registry}/local:1`], "--pull", "-n", "tenant");
    expect(stderr).toMatch(/error: Dockerfile line 1: cannot get the base image.*imagePullSecrets/);
  });

  test("reports the line of a Dockerfile error", async () => {
    const { stderr } = await build("typo", ["FROM scratch", "RUNN true"]);
    expect(stderr).toContain("error: Dockerfile line 2: unknown instruction: RUNN");
  });

  test("stops a step that allocates without end, and an app beside it keeps serving", async () => {
    await besideAppUnderLoad(async () => {
      const { stderr } = await build("greedy", ["FROM busybox:1.36", "RUN tail /dev/zero"]);
      expect(stderr).toMatch(/error: the build ran out of memory: its limit on wherry-b2 is 300Mi.*--build-memory/);
    });
    expect(await builders(agent)).toBe("");
  });

  test("an app keeps serving beside a step that spins on all cores, until a newer build cancels it", async () => {
    await besideAppUnderLoad(async (responses) => {
      const asDeveloper = ["--key=shop", "--as=dev", "-n", "tenant"];
      const older = await startEndlessBuild(...asDeveloper);
      const count = responses.length;
      const limits = "{{with .HostConfig}}{{.Memory}} {{.MemorySwap}} {{.CpuShares}}{{end}}";
      expect(await docker(agent, "inspect", "-f", limits, (await builders(agent)).trim())).toBe(
        "314572800 314572800 2\n",
      );
      await eventually("responses while the step spins", () => responses.length > count + 50, 120_000);
      // A cancelled build leaves its context in the cache, and this file has the same size and modification time.
      await project("endless", { page: "new" });
      const newer = await build("endless", ["FROM busybox:1.36", "COPY page /", "RUN grep new /page"], ...asDeveloper);
      expect(newer).toMatchObject({ code: 0 });
      expect((await older.result).stderr).toContain(
        "error: the build was cancelled, because a newer build replaces it",
      );
    });
  });

  test("reports a node that is killed during a build, and leaves no builder behind", async () => {
    const { result } = await startEndlessBuild();
    await agent.stopNode("SIGKILL");
    expect((await result).stderr).toContain("error: the node wherry-b2 stopped or became unreachable during the build");
    await untilBuilderIsGone();
  });
});
