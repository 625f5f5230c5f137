import { describe, expect, test } from "bun:test";
import { buildFailed } from "../../builds/protocol.ts";
import type { DeployContext } from "../context.ts";
import type { DeployInput } from "../read/input.ts";
import { readInput } from "../read/read.ts";
import { treeBuildFiles } from "./build_files.ts";
import { type BuildServicesOptions, buildServices } from "./build_services.ts";
import type { PreparedService } from "./order.ts";

type Files = Readonly<Record<string, string>>;
const Dockerfile = "FROM scratch\n";
const treeOf = (files: Files) =>
  new Map(Object.entries(files).map(([path, text]) => [path, { bytes: Buffer.from(text) }]));
const project = (services: object, rest = {}) => ({
  "compose.yaml": JSON.stringify({ services, ...rest }),
  Dockerfile,
});
const read = (files: Files, options: Partial<DeployInput> = {}) =>
  readInput({ files: treeOf(files), defaultProject: "shop", ...options });
const exposing = (...ports: number[]) => ({
  web: { image: "built", ports: ports.map((port) => ({ port, protocol: "TCP" })) },
});

/** Returns the builds that would be sent to the cluster. */
async function requestedBuilds(files: Files, variables = {}, options: Partial<BuildServicesOptions> = {}) {
  const { builds = [], problem } = await read(files, { variables, buildsNamedImages: true });
  if (problem !== undefined) throw new Error(problem);
  const requested: PreparedService[] = [];
  await buildServices({} as DeployContext, {
    bundle: { namespace: "shop", project: "shop", manifests: [], services: [], declared: [], notes: [] },
    builds,
    files: treeBuildFiles(treeOf(files)),
    async withCache(build) {
      requested.push(build);
      return { image: `built-${build.service}`, architecture: "amd64", sizeBytes: 1, ports: [], volumes: [] };
    },
    ...options,
  });
  return requested;
}

describe("a build section", () => {
  test("gives the Dockerfile, arguments, target, secrets and contexts", async () => {
    const build = {
      context: "app",
      dockerfile: "../Dockerfile",
      target: "final",
      args: ["A=1", "FROM_VARIABLE", "UNSET"],
      secrets: ["token", { source: "key", target: "renamed" }],
      additional_contexts: ["base=docker-image://busybox:1.36", "assets=./assets"],
    };
    const secrets = { token: { environment: "TOKEN" }, key: { file: "key.txt" } };
    const files = { "app/a": "", "app/b": "", "Dockerfile.dockerignore": "b", "assets/b": "", "key.txt": "k" };
    const variables = { FROM_VARIABLE: "2", TOKEN: "t" };
    const [web] = await requestedBuilds({ ...project({ web: { build } }, { secrets }), ...files }, variables);
    expect(web?.spec).toEqual({
      name: "shop-web",
      key: "shop/shop-web",
      dockerfile: Dockerfile,
      target: "final",
      args: { A: "1", FROM_VARIABLE: "2" },
      secrets: { token: btoa("t"), renamed: btoa("k") },
      contexts: [{ name: "base", image: "busybox:1.36" }, { name: "assets" }],
    });
    expect(web?.context.fileCount).toBe(2);
  });

  test("keeps its context if an override file changes only its target", async () => {
    const override = "services: {web: {build: {target: dev}}}";
    const { builds } = await read({ ...project({ web: { build: "app" } }), "compose.override.yaml": override });
    expect(builds?.[0]?.build).toMatchObject({ context: "app", target: "dev" });
  });

  test.each([
    [{ context: "../other" }, "build.context: ../other is outside"],
    [{ context: "/etc" }, "build.context: /etc is outside"],
    [{ dockerfile: "/etc/passwd" }, "build.dockerfile: /etc/passwd is outside"],
    [{ additional_contexts: { a: ".." } }, "additional_contexts.a: .. is outside"],
    [{ secrets: ["outside"] }, "build.secrets: /etc/shadow is outside"],
    [{ secrets: ["unknown"] }, "declare secrets.unknown"],
    [{ context: "missing" }, 'cannot build web: the build context "missing" is not a directory'],
    [{ dockerfile: "Other" }, "the file Other does not exist"],
    [{ dockerfile: "Dockerfile", dockerfile_inline: "" }, "are both set"],
    [{ context: "https://ann:password@example.com/a.git" }, "the context https://example.com/a.git is a URL"],
    [{ additional_contexts: { a: "service:web" } }, "in a cycle: web, web"],
    [{ additional_contexts: { a: "service:db" } }, "the service db is not built"],
  ])("is rejected if it is %j", async (build, message) => {
    const files = project({ web: { build } }, { secrets: { outside: { file: "/etc/shadow" } } });
    await expect(requestedBuilds(files)).rejects.toThrow(message);
  });

  test.each([
    ["named", { dockerfile_inline: "FROM named", additional_contexts: { named: "service:base" } }],
    ["shop-base", { dockerfile_inline: "FROM shop-base:latest" }],
  ])("gets the image of another service as %s", async (name, build) => {
    const files = project({ web: { build }, base: { build: "." } });
    expect((await requestedBuilds(files))[1]?.spec.contexts).toEqual([{ name, image: "built-base" }]);
    const [web] = await requestedBuilds(files, {}, { existingImages: { base: { image: "kept" } } });
    expect(web?.spec.contexts).toEqual([{ name, image: "kept" }]);
  });

  test("is built once for all services that have it", async () => {
    expect(await requestedBuilds(project({ web: { build: "." }, worker: { build: "." } }))).toHaveLength(1);
  });

  test("is named in the error and the log if its build fails", async () => {
    const withCache = () => Promise.reject(buildFailed("StepFailed", "exit code 1"));
    await expect(requestedBuilds(project({ web: { build: "." } }), {}, { withCache })).rejects.toMatchObject({
      failure: { reason: "StepFailed" },
      log: "cannot build web: exit code 1\n",
    });
  });

  test("replaces a named image only on request, and then in every service that uses it", async () => {
    const files = project({ web: { build: ".", image: "app" }, worker: { image: "app:latest" } });
    expect((await read(files)).builds).toEqual([]);
    const { objects } = await read(files, { buildsNamedImages: true, images: exposing() });
    expect(JSON.stringify(objects).match(/"image":"built"/g)).toHaveLength(2);
  });
});

describe("a domain", () => {
  const host = "shop.example.com";
  const db = { image: "postgres", ports: ["5432:5432"] };

  test("goes to the built service, on the port that its image exposes", async () => {
    const { domain, objects } = await read(project({ db, web: { build: "." } }), { host, images: exposing(22, 3000) });
    expect(domain).toEqual({ host, service: "web", port: 3000, tls: "auto" });
    expect(objects.find(({ object }) => object.kind === "Ingress")?.object.spec).toMatchObject({ rules: [{ host }] });
  });

  test("does not go to a migration step", async () => {
    const web = { build: ".", depends_on: { migrate: { condition: "service_completed_successfully" } } };
    expect((await read(project({ db, migrate: { build: "." }, web }), { host })).domain?.service).toBe("web");
  });

  test("must name its service if several could be meant", async () => {
    const files = project({ admin: { image: "adminer", ports: ["8080:8080"] }, web: { build: "." } });
    expect((await read(files, { host })).problem).toContain("any of the services admin, web");
    expect((await read(files, { host: `admin=${host}` })).domain).toMatchObject({ service: "admin", port: 8080 });
  });

  test.each([
    { build: "admin", ports: ["127.0.0.1:9000:9000"] },
    { image: "nginx", expose: [80] },
  ])("is not guessed beside %j", async (other) => {
    expect((await read(project({ web: { build: "." }, other }), { host })).problem).toContain("services web, other");
  });

  test("does not prefer a loopback port", async () => {
    const web = { build: ".", expose: [3000], ports: ["127.0.0.1:8080:8080"] };
    expect((await read(project({ web }), { host })).domain?.port).toBe(3000);
  });

  test.each([
    [{ host: "https://shop.example.com" }, "is not a hostname"],
    [{ host: `api=${host}` }, "which the project does not have"],
    [{ host, images: exposing() }, "exposes none"],
    [{ port: 80 }, "applies only to a domain"],
  ])("is rejected with %j", async (options, message) => {
    expect((await read(project({ web: { build: "." } }), options)).problem).toContain(message);
  });
});

describe("a Dockerfile without a Compose file", () => {
  test("becomes an app whose variables are in a Secret", async () => {
    const result = await read({ Dockerfile, "package.json": "{}" }, { variables: { KEY: "a$b" }, port: 81 });
    expect(result).toMatchObject({ type: "compose", isDockerfileApp: true, builds: [{ build: { context: "" } }] });
    expect(result.objects[0]?.object).toMatchObject({ kind: "Secret", data: { KEY: btoa("a$b") } });
  });

  test("prefers its own port to that of its base image", async () => {
    const files = { Dockerfile: "FROM nginx\r\nEXPOSE 9000\r\n" };
    expect((await read(files, { host: "a.example.com", images: exposing(80, 9000) })).domain?.port).toBe(9000);
  });

  test("does not replace a Compose project or manifests", async () => {
    expect((await read({ Dockerfile }, { type: "compose" })).problem).toContain("there is no Compose file");
    const manifest = "apiVersion: v1\nkind: ConfigMap\nmetadata: {name: a}";
    expect((await read({ Dockerfile, "a.yaml": manifest })).type).toBe("manifests");
  });

  test("is not silently replaced by a file that looks like a Compose file", async () => {
    const symfony = { Dockerfile, "config/services.yaml": "services:\n  _defaults: {autowire: true}" };
    expect((await read(symfony)).isDockerfileApp).toBe(true);
    const files = { Dockerfile, "test/compose.yaml": "services:\n  mock: {image: mock}" };
    expect((await read(files, { host: "a.example.com" })).problem).toContain("both Dockerfile and test/compose.yaml");
    expect((await read(files)).notes[0]).toContain("test/compose.yaml is deployed");
  });

  test("is not replaced by a Compose file that is added later", async () => {
    const { notes } = await read(project({ db: { image: "postgres" } }), { isDockerfileApp: true });
    expect(notes).toContain("compose.yaml is skipped, because this app is deployed from Dockerfile");
  });
});
