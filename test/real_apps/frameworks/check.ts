/** Deploys each of projects.ts without a Dockerfile, and checks what the manual promises about the result. */
import { existsSync } from "node:fs";
import { cp, mkdir, rename, rm, writeFile } from "node:fs/promises";
import { join } from "node:path";
import { runScenario } from "../../../scripts/test_runner/progress.ts";
import { settingsLabel } from "../../../src/apps/model/settings/saved.ts";
import { describeError } from "../../../src/env/log.ts";
import { must } from "../../e2e/support/command.ts";
import type { DockerInNamespace } from "../../e2e/support/docker_in_namespace.ts";
import { buildImages, loadImages } from "../load_images.ts";
import { Owner } from "../owner.ts";
import type { Framework } from "./projects.ts";
import { createRegistryHost, workDirectory } from "./registry_host.ts";

const toolImages = {
  node: "languages:node-24-slim",
  python: "languages:python-3.13-slim",
  go: "languages:go",
  php: "php-apache:8.4",
};

/** Runs the generator once, in a container of this machine's Docker. Delete the result to get a newer project. */
async function makeProject({ name, language, make }: Framework): Promise<string> {
  const directory = join(workDirectory, "projects", name);
  if (existsSync(directory)) return directory;
  await rm(`${directory}.new`, { recursive: true, force: true });
  await mkdir(`${directory}.new`, { recursive: true });
  const { image = "" } = buildImages({ image: toolImages[language] });
  const options = ["--rm", "-v", `${directory}.new:/shop`, "-w", "/shop", "-e", "DO_NOT_TRACK=1", "-e", "CI=1"];
  const quiet = ["-e", "NEXT_TELEMETRY_DISABLED=1", "-e", "npm_config_audit=false"];
  await must("docker", ["run", ...options, ...quiet, image, "sh", "-ec", make], { timeoutMs: 900_000 });
  await rename(`${directory}.new`, directory);
  return directory;
}

/** Returns the stand-in for each image of the Dockerfile. */
function standInsFor(dockerfile: string): Record<string, string> {
  const standInOf = (image: string) => {
    const [name] = image.split(":");
    if (name === "php" || name === "composer") return `php-apache:${name === "php" ? "8.4" : name}`;
    if (name === "debian") return "debian:12";
    return `languages:${name === "nginx" ? name : name === "golang" ? "go" : image.replace(":", "-")}`;
  };
  return Object.fromEntries((dockerfile.match(/(?<=^FROM )\S+:\S+/gm) ?? []).map((image) => [image, standInOf(image)]));
}

function expectThat(isTrue: boolean, what: string, output: string): void {
  if (!isTrue) throw new Error(`expected that ${what}:\n${output.slice(-3000)}`);
}

/** All projects use one name in turn, because each namespace's builder would load the base images again. */
const app = "shop";

async function checkFramework(host: DockerInNamespace, owner: Owner, framework: Framework): Promise<void> {
  const { name, flags = [], updateFlags = [], prints, pages } = framework;
  const [directory, domain] = [join(host.directory, app), `${name}.home.arpa`];
  const project = await makeProject(framework);
  await rm(directory, { recursive: true, force: true });
  await cp(project, directory, { recursive: true });
  const docker = (...args: string[]) => must("docker", ["-H", `unix://${host.socket}`, ...args], { timeoutMs: 60_000 });
  const loaded = await docker("images", "--format", "{{.Repository}}:{{.Tag}}");
  const standIns = standInsFor(await owner.mustRun("deploy", "--print-dockerfile"));
  const missing = Object.entries({ ...standIns, ...framework.images }).filter(
    ([image]) => !loaded.split("\n").includes(image),
  );
  if (missing.length > 0) await loadImages(host, Object.fromEntries(missing));
  const output = await owner.mustRun("deploy", "--host", domain, "--tls", "internal", "--no-https-redirect", ...flags);
  expectThat(prints.test(output), `the deploy prints ${prints}`, output);
  for (const [path, expected] of Object.entries(pages)) {
    const page = await host.inside("curl", "-si", "--compressed", "-H", `Host: ${domain}`, `http://127.0.0.1${path}`);
    const status = typeof expected === "number" ? expected : 200;
    const isRight = page.split(" ")[1] === `${status}` && (typeof expected === "number" || expected.test(page));
    expectThat(isRight, `${path} gives ${expected}`, page);
  }
  const inside = await owner.mustRun("compose", "exec", "-T", "web", "sh", "-c", "id -u; touch /app/new; ls -A /app");
  // Symfony keeps its defaults in .env.
  const forbidden = name === "symfony" ? /^(0|\.git)$/m : /^(0|\.npmrc|\.env|\.git)$/m;
  expectThat(!forbidden.test(inside), "the app has neither root nor secret files", inside);

  await writeFile(join(directory, "change.txt"), "a change of the code");
  const update = await owner.mustRun("deploy", "--verbose", ...updateFlags);
  const installs = [...update.matchAll(/^(#\d+) \[.*\] RUN .*(install |npm ci|uv sync|mod download)/gm)];
  const repeated = installs.find(([, step]) => !update.includes(`${step} CACHED`));
  expectThat(repeated === undefined, `a change of the code does not repeat ${repeated?.[0]}`, update);
  const ids = await docker(
    "ps",
    "-q",
    "--filter",
    `label=io.kubernetes.pod.namespace=${app}`,
    "--filter",
    "label=io.kubernetes.container.name=web",
  );
  // Docker would kill the app only after the command's own time limit.
  await docker("stop", "-t", "3600", ...ids.trim().split("\n"));
}

async function checkAndRemove(host: DockerInNamespace, owner: Owner, framework: Framework): Promise<boolean> {
  const startMs = performance.now();
  try {
    await checkFramework(host, owner, framework);
    const seconds = Math.round((performance.now() - startMs) / 1000);
    console.log(`ok ${framework.name}: builds, serves, updates and stops (${seconds} s)`);
    return true;
  } catch (error) {
    console.error(`FAILED ${framework.name}\n${describeError(error)}`);
    return false;
  } finally {
    await owner.run("compose", "down", "--volumes");
    await owner.run("delete", "secrets", "-n", app, "-l", settingsLabel);
  }
}

/** The projects share one server, on which a build has the memory that it would have on a host with 2 GB. */
export const frameworksCheck = (chosen: readonly Framework[]) => ({
  images: {},
  createHost: createRegistryHost,
  flags: ["--build-memory", "1Gi"],
  async run(host: DockerInNamespace): Promise<boolean> {
    const owner = new Owner(host, app);
    await mkdir(join(host.directory, app));
    await owner.mustRun("create", "namespace", app);
    let haveAllPassed = true;
    for (const framework of chosen)
      if (!(await runScenario(framework.name, () => checkAndRemove(host, owner, framework)))) haveAllPassed = false;
    return haveAllPassed;
  },
});
