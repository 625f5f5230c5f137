/** Builds Flux's controllers and Argo CD from their Go modules, and loads them under their published image names. */
import { cpSync, existsSync, mkdirSync, readFileSync } from "node:fs";
import { join } from "node:path";
import type Docker from "dockerode";
import { cacheDirectory } from "../../../scripts/cache_directory.ts";
import { busyboxLayer, libraries, load, program, text, withParentDirectories } from "../../../scripts/test_images.ts";
import type { TarEntry } from "../../../src/node/docker/image_archive.ts";
import { must } from "../../e2e/support/command.ts";

export const versions = { "source-controller": "v1.9.0", "kustomize-controller": "v1.9.6", argocd: "v3.2.0" };
type Program = keyof typeof versions;

const directory = join(cacheDirectory, "gitops");
const goOptions = { timeoutMs: 3_600_000, env: { CGO_ENABLED: "0" } };

/** A copy of the program's module, which also has its manifests. */
export const sourceOf = (name: Program): string => join(directory, `${name}@${versions[name]}`);

export async function build(name: Program): Promise<string> {
  const [source, executable] = [sourceOf(name), join(sourceOf(name), "program")];
  if (existsSync(executable)) return executable;
  const isFlux = name !== "argocd";
  const module = isFlux ? `github.com/fluxcd/${name}` : "github.com/argoproj/argo-cd/v3";
  console.log(`Building ${module} ${versions[name]}`);
  mkdirSync(directory, { recursive: true });
  await must("go", ["-C", directory, "mod", "download", `${module}@${versions[name]}`], goOptions);
  const modules = (await must("go", ["env", "GOMODCACHE"])).trim();
  cpSync(join(modules, `${module}@${versions[name]}`), source, { recursive: true });
  // A module's archive omits the nested `api` module that go.mod points to, so the published one is used.
  if (isFlux) await must("go", ["-C", source, "mod", "edit", "-dropreplace", `${module}/api`]);
  // Without optimisation, the build takes about half as long.
  const flags = ["-mod=mod", "-gcflags=all=-N -l", "-ldflags=-s -w", "-o", executable];
  await must("go", ["-C", source, "build", ...flags, isFlux ? "." : "./cmd"], goOptions);
  return executable;
}

const executableAt = (path: string, from: string): TarEntry => ({
  path,
  type: "file",
  mode: 0o755,
  content: readFileSync(from),
});

function gitLayer(): TarEntry[] {
  const tools = ["git", "git-remote-http", "git-http-backend"].map((name) => `/usr/lib/git-core/${name}`);
  return [
    ...busyboxLayer(),
    ...tools.flatMap((path) => [executableAt(path.slice(1), path), ...libraries(path, "/")]),
    { path: "bin/git", type: "symlink", target: "/usr/lib/git-core/git" },
  ];
}

export async function loadGitImage(docker: Docker): Promise<void> {
  const { Arch: architecture } = await docker.version();
  await load(docker, { tags: ["git:test"], architecture }, withParentDirectories(gitLayer()));
}

export async function loadFluxImages(docker: Docker): Promise<void> {
  const { Arch: architecture } = await docker.version();
  for (const name of ["source-controller", "kustomize-controller"] as const) {
    const config = {
      tags: [`fluxcd/${name}:${versions[name]}`],
      architecture,
      entrypoint: [`/${name}`],
      user: "65534",
    };
    const layer = [...busyboxLayer(), executableAt(name, await build(name))];
    await load(docker, config, withParentDirectories(layer));
  }
}

export async function loadArgoImages(docker: Docker): Promise<void> {
  const { Arch: architecture } = await docker.version();
  const roles = ["application-controller", "applicationset-controller", "repo-server"];
  const layer: TarEntry[] = [
    ...gitLayer(),
    text("etc/passwd", "argocd:x:999:999::/tmp:/bin/sh\n"),
    executableAt("usr/local/bin/argocd", await build("argocd")),
    ...roles.map((role): TarEntry => ({ path: `usr/local/bin/argocd-${role}`, type: "symlink", target: "argocd" })),
  ];
  // The image has no GnuPG.
  const config = { architecture, user: "999", environment: ["PATH=/usr/local/bin:/bin", "ARGOCD_GPG_ENABLED=false"] };
  await load(docker, { ...config, tags: [`quay.io/argoproj/argocd:${versions.argocd}`] }, withParentDirectories(layer));

  const manifest = readFileSync(join(sourceOf("argocd"), "manifests/core-install.yaml"), "utf8");
  const tags = manifest.match(/(?<=image: )\S+\/redis:\S+/) ?? [];
  const { path, root } = program("/usr/bin/redis-server", "redis-server");
  const redis = withParentDirectories([executableAt("bin/redis-server", path), ...libraries(path, root)]);
  await load(docker, { tags: [...tags], architecture, entrypoint: ["/bin/redis-server"] }, redis);
}
