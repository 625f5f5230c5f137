import { expect, test } from "bun:test";
import { stringify } from "yaml";
import { textsOf } from "../../../wherry_api/deploy/note.ts";
import { dockerfileComposeFile } from "../../compose/dockerfile_app.ts";
import type { DeployInput } from "../../model/deploy_input.ts";
import { podTemplateOf, selects } from "../../model/objects/usage.ts";
import { readInput } from "./read.ts";

function read(files: Readonly<Record<string, string | Uint8Array>>, options: Partial<DeployInput> = {}) {
  const tree = Object.entries(files).map(([path, content]) => [path, { bytes: Buffer.from(content) }] as const);
  return readInput({ files: new Map(tree), defaultProject: "shop", ...options });
}

const composeFileWith = (lines: string) => ({ "compose.yaml": `services:\n  web:\n    image: nginx\n${lines}\n` });
const configMap = (name: string) => `apiVersion: v1\nkind: ConfigMap\nmetadata:\n  name: ${name}\n`;
const variable = (expression: string) => `$\{${expression}}`;

test("converts mounted files to Secrets", async () => {
  const files = {
    "nginx.conf": "events {}",
    "tls/a.pem": "-----BEGIN PRIVATE KEY-----",
    "notes.txt": "",
    "data/.gitkeep": "",
  };
  const result = await read({
    ...composeFileWith('    volumes: ["./nginx.conf:/a:ro", "./tls:/b:ro", "./data:/c"]'),
    ...files,
  });
  expect(result.objects.slice(0, 3).map(({ object }) => object.kind)).toEqual([
    "Secret",
    "Secret",
    "PersistentVolumeClaim",
  ]);
  expect(result).toMatchObject({ project: "shop", missingFiles: ["data"], unusedFiles: ["notes.txt"] });
  expect(JSON.stringify(result)).not.toContain("/.deploy");
});

test.each([
  ['    volumes: ["../other:/data"]', "../other"],
  ['    volumes: ["/srv/data:/data"]', "/srv/data"],
  ["    env_file: /etc/os-release", "/etc/os-release"],
  ["    extends: {file: ../../base.yaml, service: web}", "/base.yaml"],
  ["include: [../other.yaml]", "../.env"],
  ["    secrets: [key]\nsecrets: {key: {file: /etc/hostname}}", "/etc/hostname"],
])("rejects a path outside the uploaded files: %j", async (lines, path) => {
  expect((await read(composeFileWith(lines))).problem).toStartWith(`${path} is outside the project's files`);
});

test("takes variables from the input and .env, never from the process environment", async () => {
  const values = [`A=${variable("PATH")}`, `B=${variable("B:-two")}`, "C=$C", "D=$$D", "E"];
  const files = { ...composeFileWith(`    environment: ${JSON.stringify(values)} # $F`), ".env": "\uFEFFC=three\r\n" };
  const { variables, notes } = await read(files, { variables: { B: "given" } });
  expect(textsOf(notes)).toContain("the variable PATH is not set, so an empty string is used");
  expect(variables).toEqual([
    { name: "E", isNeeded: false, isInEnvFile: false },
    { name: "PATH", isNeeded: true, isInEnvFile: false },
    { name: "B", isNeeded: false, fallback: "two", isInEnvFile: false },
    { name: "C", isNeeded: true, isInEnvFile: true },
  ]);
  expect(await read(composeFileWith(`    user: ${variable("UID:?}").slice(0, -1)}`))).toMatchObject({
    problem: "compose.yaml, line 4: services.web.user: the variable UID is not set",
    variables: [{ name: "UID", isNeeded: true }],
  });
});

test("takes the project name from the option, then from the files, then from the default", async () => {
  const filesWithName = { "compose.yaml": `name: My.App\n${composeFileWith("")["compose.yaml"]}` };
  expect((await read(filesWithName, { project: "other" })).project).toBe("other");
  expect((await read(filesWithName)).project).toBe("myapp");
  expect((await read({ "ops/compose.yaml": composeFileWith("")["compose.yaml"] }, { paths: ["ops"] })).project).toBe(
    "shop",
  );
  expect((await read(composeFileWith(""), { defaultProject: undefined })).problem).toContain("the project has no name");
});

test("reads a directory's manifests in order, accepting Lists, a byte order mark and CRLF", async () => {
  const list = {
    apiVersion: "v1",
    kind: "List",
    items: [{ apiVersion: "v1", kind: "Secret", metadata: { name: "c" } }],
  };
  const { objects, notes } = await read({
    "sub/c.json": JSON.stringify(list, null, "\t"),
    "a.yaml": `\uFEFF${configMap("a")}---\n---\n${configMap("b")}`.replaceAll("\n", "\r\n"),
    "package.json": "{}",
    ".github/ci.yaml": "kind: workflow",
  });
  expect(objects.map(({ object, lines }) => [object.metadata?.name, lines?.[""]])).toEqual([
    ["a", 1],
    ["b", 7],
    ["c", 5],
  ]);
  expect(textsOf(notes)).toEqual(["package.json is skipped, because it has no apiVersion and no kind"]);
});

test.each<[Readonly<Record<string, string | Uint8Array>>, string]>([
  [
    composeFileWith("    prots: [80]"),
    "compose.yaml, line 4: services.web.prots: the Compose specification has no such key",
  ],
  [composeFileWith("   ports: [80]"), "at line 4"],
  [composeFileWith("    user:\u00a0root"), 'line 4: "user:" is followed by a no-break space'],
  [{ "compose.yaml": "```yaml\nservices: {}\n```" }, "line 1 is a Markdown fence"],
  [{ "compose.yaml": "Copy this:\n~~~\nservices: {}\n~~~" }, "line 2 is a Markdown fence"],
  [composeFileWith("    command: |\n      run\n```"), "line 6 is a Markdown fence"],
  [
    { "compose.yaml": "services:\n\u00a0\u00a0web:\n\u00a0 \u00a0 image: a" },
    "line 2 is indented with a no-break space",
  ],
  [composeFileWith("\u00a0 \u00a0 volumes: [/data]"), "line 4 is indented with a no-break space"],
  [composeFileWith("    volumes:\n      -\u00a0/data"), "line 5 is indented with a no-break space"],
  [
    composeFileWith('    x-wherry-schedules: {a: "0 25 * * * x"}'),
    "line 4: services.web.x-wherry-schedules.a has an invalid",
  ],
  [composeFileWith('    x-wherry-schedules: ["@daily x"]'), "must be a map"],
  [
    composeFileWith('    x-wherry-schedules: {a: "@daily x"}\n  web-a: {image: a}'),
    "web-a is too long or already used",
  ],
  [
    composeFileWith('  b: {image: a, network_mode: "service:web", x-wherry-schedules: {a: "@daily x"}}'),
    "could not use the network of web",
  ],
  [
    { ...composeFileWith('    x-wherry-schedules: {a: "@daily x $TOKEN"}'), ".env": "TOKEN=secret" },
    "would show a password",
  ],
  [
    { "compose.yaml": "services:\n  web:\n    build: .." },
    "compose.yaml, line 3: services.web.build.context: .. is outside",
  ],
  [{ "a.yaml": `${configMap("a")}---\nkind: Secret\n` }, "a.yaml, line 6: apiVersion is missing"],
  [{ "a.yaml": configMap("..") }, 'a.yaml, line 4: metadata.name cannot be ".."'],
  [{ "a.yaml": `${configMap("a")}data: *other` }, "a.yaml is not valid YAML: Unresolved alias"],
  [{ "a.yaml": Buffer.from(configMap("a"), "utf16le") }, "a.yaml is UTF-16 or binary"],
  [{ "a.yaml": Buffer.from(configMap("é"), "latin1") }, "a.yaml, line 4: the text is not UTF-8"],
  [{ "a.yaml": `${configMap("a")}x: ${"[".repeat(200)}${"]".repeat(200)}` }, "nested more than 100 levels"],
  [
    { "a.yaml": `kind: List\nitems: [${"{apiVersion: v1, kind: Pod, metadata: {name: a}},".repeat(501)}]` },
    "the limit is 500",
  ],
  [{ "kustomization.yaml": "resources: []" }, "wherry apply -k"],
  [{ "../a.yaml": "" }, "not a valid file name"],
  [{ "README.md": "" }, "there is no Compose file and no manifest"],
])("reports the cause and returns no objects for invalid input %#", async (files, cause) => {
  expect(await read(files)).toMatchObject({ problem: expect.stringContaining(cause), objects: [] });
});

test("reads only files of the requested type (Compose or manifests)", async () => {
  const manifests = { "k8s/a.yaml": configMap("a") };
  const both = await read({ ...composeFileWith(""), ...manifests }, { type: "manifests" });
  expect(both).toMatchObject({ type: "manifests", objects: [{ source: "k8s/a.yaml" }] });
  expect(textsOf(both.notes)).toEqual(["compose.yaml is skipped, because this deployment consists of manifests"]);
  expect((await read(composeFileWith(""), { type: "manifests" })).problem).toContain("there is no manifest");
  expect((await read(manifests, { type: "compose" })).problem).toContain("there is no Compose file");
  expect((await read(composeFileWith(""), { type: "manifests", paths: ["compose.yaml"] })).problem).toContain(
    "is a Compose file",
  );
});

test("fences and no-break spaces inside a string are accepted", async () => {
  const lines =
    '    command: |\n      ```\n      \u00a0a:\u00a0b\n    environment:\n      - A=5\u00a0km\n      - "B=\u00a0"';
  expect((await read(composeFileWith(lines))).problem).toBeUndefined();
});

test("a scheduled command gets no traffic, and is as isolated as its service", async () => {
  const lines = "    ports: [80]\n    networks: [back]\nnetworks: {back: {internal: true}}";
  const schedules = { "web/tidy": "TZ=Europe/Berlin 0 3 * * *  echo $(date)" };
  const objects = (await read(composeFileWith(lines), { schedules })).objects.map(({ object }) => object);
  const cronJob = objects.find(({ kind }) => kind === "CronJob") ?? {};
  expect(cronJob.spec).toMatchObject({ schedule: "0 3 * * *", timeZone: "Europe/Berlin" });
  expect(podTemplateOf(cronJob)?.spec.containers).toMatchObject([{ command: ["/bin/sh", "-c", "echo $$(date)"] }]);
  expect(objects.filter((one) => selects(one, cronJob))).toMatchObject([
    { kind: "NetworkPolicy", spec: { policyTypes: ["Ingress", "Egress"] } },
  ]);
});

test.each(["postgres", "mariadb", "redis"])(
  "the Compose file of an app with %s gives the same objects",
  async (name) => {
    const settings = {
      databases: { [name]: "" },
      releaseCommand: "migrate $A",
      schedules: { tidy: "@daily tidy $A" },
      volumes: { "/a": "named", "/b": "./b", "/c": "" },
      buildArgs: { B: "$1" },
    };
    const password = "generated-password";
    const variables = {
      A: "$a",
      SERVICE_URL_PAYMENTS: "http://a.example",
      [`SERVICE_PASSWORD_${name.toUpperCase()}`]: password,
    };
    const text = "FROM base\nEXPOSE 80";
    const app = { ...settings, variables, name: "shop", root: "/a", dockerfile: { path: "/a/Dockerfile", text } };
    const file = stringify(dockerfileComposeFile(app));
    const short = await read({ Dockerfile: text }, { ...settings, variables });
    const long = await read({ Dockerfile: text, "compose.yaml": file }, { variables });
    expect([short.problem, long.problem]).toEqual([undefined, undefined]);
    expect(long.objects.map(({ object }) => object)).toEqual(short.objects.map(({ object }) => object));
    const services = short.services?.map(({ isDockerfileService: _, ...service }) => service);
    expect([long.services, long.builds]).toEqual([services, short.builds]);
    expect(short.builds).toMatchObject([{ build: { args: { B: "$1" } } }]);
    expect(file + JSON.stringify(short.objects)).not.toContain(password);
  },
);
