/** Tests that the command line, the console and a Git source load the same files alike. */
import { expect, test } from "bun:test";
import { existsSync, readdirSync, readFileSync, statSync } from "node:fs";
import { parse } from "yaml";
import { Cluster } from "../../apps/check/cluster.test_support.ts";
import { loadRequest } from "../../apps/deploy/route/load_request.ts";
import { seededRandom } from "../../apps/deploy/route/seed.ts";
import { readInThisProcess } from "../../apps/load/resolve_bundle.ts";
import type { Bundle } from "../../apps/model/bundle.ts";
import { toStoredFile } from "../../apps/model/settings/definition.ts";
import { settingsLabel } from "../../apps/model/settings/saved.ts";
import type { AppSettings, SettingsChange } from "../../apps/model/settings/schema.ts";
import { withCommit } from "../../apps/sources/commit/load_commit.ts";
import type { SourceContext } from "../../apps/sources/definition/context.ts";
import { defaultSettings } from "../../apps/sources/definition/source.ts";
import type { Images } from "../../apps/sources/definition/stored_builds.ts";
import { commitInMemory } from "../../apps/sources/git/commit_in_memory.ts";
import type { Git } from "../../apps/sources/git/git.ts";
import { realClock } from "../../env/real/clock.ts";
import { realDisk } from "../../env/real/fs/disk.ts";
import { realLocalFiles } from "../../env/real/fs/local_files.ts";
import { fieldOf } from "../../lib/record.ts";
import type { Cli } from "../cli.ts";
import { loadServices } from "../compose/deployment.ts";
import { detectAppType } from "./detect.ts";
import { findProject } from "./find_project.ts";

interface App {
  readonly name: string;
  readonly directory: string;
  /** The Compose file or the Dockerfile. */
  readonly file: string;
  readonly settings: AppSettings;
  /** The result of the builds. */
  readonly images: Images;
}

const seed = "0".repeat(64);

const filesIn = (directory: string) =>
  readdirSync(directory, { recursive: true, encoding: "utf8" }).flatMap((path) => {
    const stats = statSync(`${directory}/${path}`);
    return stats.isFile() ? toStoredFile(path, readFileSync(`${directory}/${path}`), (stats.mode & 0o100) !== 0) : [];
  });

const contextOf = ({ api }: Cluster) => ({
  api,
  clock: realClock,
  report: () => {},
  signal: new AbortController().signal,
});

function cliOf({ api }: Cluster, workingDirectory: string): Cli {
  const env = {
    disk: realDisk,
    files: realLocalFiles,
    clock: realClock,
    random: seededRandom(seed),
    workingDirectory,
    environment: {},
    runningNodeDataDir: async () => undefined,
  };
  // Safe cast: loading uses nothing else.
  return { env, flags: {}, session: async () => ({ api }), warn: async () => {} } as unknown as Cli;
}

async function fromCommandLine(
  cluster: Cluster,
  { name, directory, file, settings, images }: App,
  change: SettingsChange = settings,
): Promise<Bundle> {
  const cli = cliOf(cluster, directory);
  const request = { directory, name, files: [file], change, hasEnvFile: false };
  const target = await findProject(cli, request, await detectAppType(cli, directory, request));
  const project = await target.definition.enabledProject();
  return (await loadServices(cli, target, project, Object.keys(project.services), { images })).bundle;
}

async function fromConsole(cluster: Cluster, { name, directory, file, settings, images }: App): Promise<Bundle> {
  const request = { ...settings, name, files: filesIn(directory), paths: [file], buildsNamedImages: true };
  return (await loadRequest(contextOf(cluster), request, { read: readInThisProcess, seed })).bundleWith(images);
}

async function fromGit(cluster: Cluster, { name, directory, file, settings, images }: App): Promise<Bundle> {
  const commit = { id: "c".repeat(40), subject: "", author: "", time: "" };
  const files = Object.fromEntries(filesIn(directory).map(({ path, text = "" }) => [path, text]));
  const git: Pick<Git, "fetch"> = { fetch: (_remote, _ref, _signal, use) => use(commitInMemory(commit, files)) };
  const { variables = {}, ...rest } = settings;
  const draft = {
    version: 1 as const,
    namespace: name,
    user: { name: "ann", groups: [] },
    credentials: {},
    variables,
    spec: {
      ...defaultSettings,
      url: "",
      path: file,
      setsPortVariable: true,
      extendsDotEnv: true,
      ...rest,
      profiles: rest.profiles ?? [],
    },
  };
  // Safe cast: loading uses nothing else.
  const context = { git, random: seededRandom(seed) } as SourceContext;
  const request = { name, draft, ref: { name: "HEAD", commitId: commit.id } };
  const loaded = await withCommit(context, contextOf(cluster), request, (open) => open.convert(images));
  if ("error" in loaded) throw loaded.error;
  return loaded.bundle;
}

const fixtures = `${import.meta.dir}/../../../test/fixtures`;

function appOf(path: string, file: string): App {
  const directory = `${fixtures}/${path}`;
  const text = readFileSync(`${directory}/${file}`, "utf8");
  const required = Array.from(text.matchAll(/\$\{(\w+):?\?/g), ([, variable]) => [variable, "1234"]);
  const variables = { ...Object.fromEntries(required), EXTRA: "1" };
  const name = /^name: (\S+)/m.exec(text)?.[1] ?? "shop";
  const image = {
    image: "built:1",
    architecture: "amd64",
    sizeBytes: 1,
    volumes: [],
    ports: [{ port: 8000, protocol: "TCP" as const }],
  };
  if (file === "Dockerfile") {
    const settings = { variables, host: "a.test", databases: { postgres: "" }, releaseCommand: "true" };
    return { name, directory, file, settings, images: { web: image } };
  }
  const services = Object.entries(fieldOf(parse(text, { merge: true }), "services") ?? {});
  const built = services.flatMap(([service, spec]) => (fieldOf(spec, "build") ? [[service, image]] : []));
  return { name, directory, file, settings: { variables }, images: Object.fromEntries(built) };
}

/** Omits the saved settings, and the modes of mounted files, which a tree guesses. */
function objectsOf({ manifests }: Bundle): unknown {
  const objects = manifests.flatMap(({ object }) => (object.metadata?.labels?.[settingsLabel] ? [] : object));
  return JSON.parse(JSON.stringify(objects, (key, value: unknown) => (key === "mode" ? undefined : value)));
}

for (const parent of ["compose", "compose/stacks", "real_apps"])
  for (const child of readdirSync(`${fixtures}/${parent}`))
    for (const file of ["compose.yaml", "Dockerfile"])
      if (existsSync(`${fixtures}/${parent}/${child}/${file}`))
        test(`every entry point makes the same objects of ${parent}/${child}/${file}`, async () => {
          const app = appOf(`${parent}/${child}`, file);
          const expected = objectsOf(await fromCommandLine(new Cluster(), app));
          for (const load of [fromConsole, fromGit])
            expect(objectsOf(await load(new Cluster(), app))).toEqual(expected);
        });

test("every entry point makes the same objects of a project without a Dockerfile", async () => {
  const app = {
    ...appOf("real_apps/guestbook", "Dockerfile"),
    directory: `${fixtures}/source_code`,
    file: "requirements.txt",
  };
  const expected = await fromCommandLine(new Cluster(), app);
  expect(expected.declared).toContain("worker");
  for (const load of [fromConsole, fromGit]) {
    const bundle = await load(new Cluster(), app);
    expect(objectsOf(bundle)).toEqual(objectsOf(expected));
  }
});

test("a variable that a Dockerfile app would lose is a hazard, unless it was removed by name", async () => {
  const app = appOf("real_apps/guestbook", "Dockerfile");
  const cluster = new Cluster();
  // The Compose file sets the variable itself, so the saved settings do not have it.
  await cluster.deploy({ services: "web: {image: web, environment: {OLD: value}}" });
  const hazardsOf = async (load: typeof fromConsole, settings: App["settings"]) =>
    (await cluster.plan({}, await load(cluster, { ...app, settings }))).hazards.map(({ id }) => id);
  for (const load of [fromCommandLine, fromConsole]) {
    expect(await hazardsOf(load, {})).toEqual(["blank:web:OLD"]);
    expect(await hazardsOf(load, { variables: { OLD: "value" } })).toEqual([]);
  }
  const bundle = await fromCommandLine(cluster, { ...app, settings: {} }, { variables: { OLD: null } });
  expect((await cluster.plan({}, bundle)).hazards).toEqual([]);
});
