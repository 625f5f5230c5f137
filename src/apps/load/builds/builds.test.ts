import { describe, expect, test } from "bun:test";
import { textsOf } from "../../../wherry_api/deploy/note.ts";
import { buildFailedError } from "../../builds/protocol.ts";
import type { DeployContext } from "../../model/api/context.ts";
import type { DeployInput } from "../../model/deploy_input.ts";
import { readInput } from "../read/read.ts";
import { type BuildServicesOptions, buildServices } from "./build_services.ts";
import { treeBuildFiles } from "./files/build_files.ts";
import type { PreparedService } from "./order.ts";

type Files = Readonly<Record<string, string>>;
const Dockerfile = "FROM scratch\n";
const treeOf = (files: Files) =>
  new Map(Object.entries(files).map(([path, text]) => [path, { bytes: Buffer.from(text) }]));
const projectFiles = (services: object, rest = {}) => ({
  "compose.yaml": JSON.stringify({ services, ...rest }),
  Dockerfile,
});
const read = (files: Files, options: Partial<DeployInput> = {}) =>
  readInput({ files: treeOf(files), defaultProject: "shop", ...options });
const builtImageExposing = (...ports: number[]) => ({
  web: { image: "built", ports: ports.map((port) => ({ port, protocol: "TCP" })) },
});

/** Returns the builds that would be sent to the cluster. */
async function requestedBuilds(
  files: Files,
  variables = {},
  options: Partial<BuildServicesOptions> = {},
  context = {} as DeployContext,
) {
  const { builds = [], problem } = await read(files, { variables, buildsNamedImages: true });
  if (problem !== undefined) throw new Error(problem);
  const requested: PreparedService[] = [];
  await buildServices(context, {
    bundle: { namespace: "shop", project: "shop", manifests: [], services: [], declared: [], notes: [] },
    builds,
    files: treeBuildFiles(treeOf(files)),
    async beforeBuild(build) {
      requested.push(build);
      return { image: `built-${build.service}`, architecture: "amd64", sizeBytes: 1, ports: [], volumes: [] };
    },
    ...options,
  });
  return requested;
}

describe("a build section", () => {
  test("is converted to a build spec with the Dockerfile, arguments, target, secrets and contexts", async () => {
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
    const [web] = await requestedBuilds({ ...projectFiles({ web: { build } }, { secrets }), ...files }, variables);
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
    const { builds } = await read({ ...projectFiles({ web: { build: "app" } }), "compose.override.yaml": override });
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
    const files = projectFiles({ web: { build } }, { secrets: { outside: { file: "/etc/shadow" } } });
    await expect(requestedBuilds(files)).rejects.toThrow(message);
  });

  test.each([
    ["named", { dockerfile_inline: "FROM named", additional_contexts: { named: "service:base" } }],
    ["shop-base", { dockerfile_inline: "FROM shop-base:latest" }],
  ])("can use another service's built image under the name %j", async (name, build) => {
    const files = projectFiles({ web: { build }, base: { build: "." } });
    expect((await requestedBuilds(files))[1]?.spec.contexts).toEqual([{ name, image: "built-base" }]);
    const [web] = await requestedBuilds(files, {}, { existingImages: { base: { image: "kept" } } });
    expect(web?.spec.contexts).toEqual([{ name, image: "kept" }]);
  });

  test("is rejected if its Dockerfile is UTF-16", async () => {
    const tree = new Map([["Dockerfile", { bytes: Buffer.from(`\uFEFF${Dockerfile}`, "utf16le") }]]);
    const builds = requestedBuilds(projectFiles({ web: { build: "." } }), {}, { files: treeBuildFiles(tree) });
    await expect(builds).rejects.toThrow("Dockerfile is UTF-16");
  });

  test("is built only once if several services have identical sections", async () => {
    expect(await requestedBuilds(projectFiles({ web: { build: "." }, worker: { build: "." } }))).toHaveLength(1);
  });

  test("reports the service's name and the cause if the build fails", async () => {
    const beforeBuild = () => Promise.reject(buildFailedError("StepFailed", "exit code 1"));
    await expect(requestedBuilds(projectFiles({ web: { build: "." } }), {}, { beforeBuild })).rejects.toMatchObject({
      failure: { reason: "StepFailed" },
      log: "cannot build web: exit code 1\n",
    });
  });

  test("is built for a service that also sets `image` only with buildsNamedImages, and other services with that image then use the build", async () => {
    const files = projectFiles({ web: { build: ".", image: "app" }, worker: { image: "app:latest" } });
    expect((await read(files)).builds).toEqual([]);
    const { objects } = await read(files, { buildsNamedImages: true, images: builtImageExposing() });
    expect(JSON.stringify(objects).match(/"image":"built"/g)).toHaveLength(2);
  });
});

describe("the hostname given to a deploy", () => {
  const host = "shop.example.com";
  const db = { image: "postgres", ports: ["5432:5432"] };

  test("is routed to the built service, on the port that its image exposes", async () => {
    const { domain, objects } = await read(projectFiles({ db, web: { build: "." } }), {
      host,
      images: builtImageExposing(22, 3000),
    });
    expect(domain).toEqual({ host, service: "web", port: 3000, tls: "auto" });
    expect(objects.find(({ object }) => object.kind === "Ingress")?.object.spec).toMatchObject({ rules: [{ host }] });
  });

  test("is not routed to a one-off migration service", async () => {
    const web = { build: ".", depends_on: { migrate: { condition: "service_completed_successfully" } } };
    expect((await read(projectFiles({ db, migrate: { build: "." }, web }), { host })).domain?.service).toBe("web");
  });

  test.each(["postgres:17", "example.com/mariadb", "redis"])("is not routed to the database %s", async (image) => {
    const files = projectFiles({ db: { image }, web: { image: "shop:1" } });
    expect((await read(files, { host, port: 8080 })).domain?.service).toBe("web");
  });

  test.each([
    { image: "mariadb:11", expose: [3306, 33060] },
    { image: "postgres:17", expose: [5433] },
    { image: "example.com/own-database", expose: [3306, 33060] },
  ])("is not routed to the other ports of a database: %j", async (db) => {
    const files = projectFiles({ db, web: { image: "shop:1", expose: [80] } });
    expect((await read(files, { host })).domain?.service).toBe("web");
  });

  test("must be written as SERVICE=HOST if several services could receive its traffic", async () => {
    const files = projectFiles({ admin: { image: "adminer", ports: ["8080:8080"] }, web: { build: "." } });
    expect((await read(files, { host })).problem).toContain("any of the services admin, web");
    expect((await read(files, { host: `admin=${host}` })).domain).toMatchObject({ service: "admin", port: 8080 });
  });

  test.each([
    { build: "admin", ports: ["127.0.0.1:9000:9000"] },
    { image: "nginx", expose: [80] },
  ])("is rejected as ambiguous if the project also has the service %j", async (other) => {
    expect((await read(projectFiles({ web: { build: "." }, other }), { host })).problem).toContain(
      "services web, other",
    );
  });

  test("is routed to an exposed port rather than a port published on loopback", async () => {
    const web = { build: ".", expose: [3000], ports: ["127.0.0.1:8080:8080"] };
    expect((await read(projectFiles({ web }), { host })).domain?.port).toBe(3000);
  });

  test.each([
    [{ host: "https://shop.example.com" }, "is not a hostname"],
    [{ host: `api=${host}` }, "which the project does not have"],
    [{ host, images: builtImageExposing() }, "exposes none"],
    [{ port: 80 }, "applies only to a domain"],
  ])("is rejected with %j", async (options, message) => {
    expect((await read(projectFiles({ web: { build: "." } }), options)).problem).toContain(message);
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
    expect((await read(files, { host: "a.example.com", images: builtImageExposing(80, 9000) })).domain?.port).toBe(
      9000,
    );
  });

  test("is not deployed if Compose was requested, or if there are Kubernetes manifests", async () => {
    expect((await read({ Dockerfile }, { type: "compose" })).problem).toContain("there is no Compose file");
    const manifest = "apiVersion: v1\nkind: ConfigMap\nmetadata: {name: a}";
    expect((await read({ Dockerfile, "a.yaml": manifest })).type).toBe("manifests");
  });

  test("is deployed if a subdirectory has a Compose look-alike, or a real Compose file, which a note names", async () => {
    const symfony = { Dockerfile, "config/services.yaml": "services:\n  _defaults: {autowire: true}" };
    expect((await read(symfony)).isDockerfileApp).toBe(true);
    const files = { Dockerfile, "test/compose.yaml": "services:\n  mock: {image: mock}" };
    for (const settings of [{ host: "a.example.com" }, {}]) {
      const { isDockerfileApp, notes } = await read(files, settings);
      expect([isDockerfileApp, textsOf(notes).join()]).toEqual([true, expect.stringContaining("test/compose.yaml")]);
    }
  });

  test("is still used for an existing app after a Compose file is added", async () => {
    const { notes } = await read(projectFiles({ db: { image: "postgres" } }), { isDockerfileApp: true });
    expect(textsOf(notes)).toContain("compose.yaml is skipped, because this app is deployed from Dockerfile");
  });
});
