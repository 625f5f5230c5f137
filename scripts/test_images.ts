/**
 * Builds test images from the distribution's packages, without a registry. `bun scripts/test_images.ts` loads
 * busybox:latest, busybox:1.36, nginx:latest and nginx:1.27 into Docker (DOCKER_HOST, or the local socket) and prints
 * their names. They are stand-ins for tests only, and are labelled wherry.test-image.
 * Images are added with `docker load`, which preserves their configuration: like the official image, nginx has
 * STOPSIGNAL SIGQUIT, so it finishes its requests before it exits. An existing image is not replaced if it is identical
 * or came from a registry.
 */
import { execFileSync } from "node:child_process";
import {
  existsSync,
  mkdirSync,
  mkdtempSync,
  readdirSync,
  readFileSync,
  realpathSync,
  renameSync,
  rmSync,
} from "node:fs";
import { basename, join } from "node:path";
import { Readable } from "node:stream";
import Docker from "dockerode";
import { type ImageConfig, imageArchive, type TarEntry } from "../src/node/docker/image_archive.ts";
import { cacheDirectory } from "./cache_directory.ts";

const testLabel = "wherry.test-image";
const encoder = new TextEncoder();

function run(command: string, ...args: string[]): string {
  return execFileSync(command, args, { encoding: "utf8", stdio: ["ignore", "pipe", "pipe"], maxBuffer: 1 << 26 });
}

/** Adds the parent directories of all entries. The result is sorted by path, so that the archive is reproducible. */
export function withParentDirectories(entries: readonly TarEntry[]): TarEntry[] {
  const all = new Map<string, TarEntry>();
  for (const entry of entries) {
    const parts = entry.path.split("/");
    for (let depth = 1; depth < parts.length; depth++) {
      const path = parts.slice(0, depth).join("/");
      if (!all.has(path)) all.set(path, { path, type: "directory", mode: 0o755 });
    }
    all.set(entry.path, entry);
  }
  return [...all.values()].sort((a, b) => (a.path < b.path ? -1 : 1));
}

export const text = (path: string, content: string): TarEntry => ({
  path,
  type: "file",
  mode: 0o644,
  content: encoder.encode(content),
});
export const directory = (path: string, mode = 0o755): TarEntry => ({ path, type: "directory", mode });

/** The users and directories that programs expect in any image. */
export const base: readonly TarEntry[] = [
  directory("tmp", 0o1777),
  directory("var/tmp", 0o1777),
  directory("root", 0o700),
  directory("home"),
  text("etc/passwd", "root:x:0:0:root:/root:/bin/sh\nnobody:x:65534:65534:nobody:/home:/bin/false\n"),
  text("etc/group", "root:x:0:\nnogroup:x:65534:\n"),
];

/**
 * Unpacks a package and its dependencies without installing anything, and returns their root directory. It is cached,
 * because several test files need the same packages.
 */
export function unpack(packageName: string): string {
  const root = join(cacheDirectory, `package-${packageName}`);
  if (existsSync(root)) return root;
  mkdirSync(cacheDirectory, { recursive: true });
  const scratch = mkdtempSync(`${root}-`);
  try {
    const archives = join(scratch, "archives");
    mkdirSync(join(archives, "partial"), { recursive: true });
    console.error(`downloading the package ${packageName}`);
    const settings = ["Debug::NoLocking=1", `Dir::Cache::archives=${archives}`, "APT::Sandbox::User=root"];
    const flags = ["-qq", "-y", "--no-install-recommends", "--reinstall", "--download-only"];
    run("apt-get", ...settings.flatMap((setting) => ["-o", setting]), ...flags, "install", packageName);
    for (const file of readdirSync(archives).filter((name) => name.endsWith(".deb")))
      run("dpkg-deb", "-x", join(archives, file), join(scratch, "root"));
    // Another process may have unpacked the package meanwhile.
    if (!existsSync(root)) renameSync(join(scratch, "root"), root);
    return root;
  } finally {
    rmSync(scratch, { recursive: true, force: true });
  }
}

/** Finds a program on the host, or else unpacks its package. Returns its path and the root of its libraries. */
export function program(path: string, packageName: string): { path: string; root: string } {
  if (existsSync(path)) return { path, root: "/" };
  const root = unpack(packageName);
  for (const candidate of [join(root, path), join(root, "usr", path)])
    if (existsSync(candidate)) return { path: candidate, root };
  throw new Error(`Cannot find ${path} in the package ${packageName}`);
}

export function busyboxLayer(): TarEntry[] {
  let { path } = program("/bin/busybox", "busybox-static");
  // The image has no libraries, so it needs a statically linked busybox.
  if (!/not a dynamic executable|statically linked/.test(lddOutput(path, "/"))) {
    const root = unpack("busybox-static");
    path = [join(root, "bin/busybox"), join(root, "usr/bin/busybox")].find(existsSync) ?? path;
  }
  const applets = run(path, "--list").trim().split("\n");
  return withParentDirectories([
    ...base,
    { path: "bin/busybox", type: "file", mode: 0o755, content: readFileSync(path) },
    ...applets
      .filter((applet) => applet !== "busybox")
      .map((applet): TarEntry => ({ path: `bin/${applet}`, type: "symlink", target: "busybox" })),
  ]);
}

function lddOutput(path: string, root: string): string {
  const searchPath = root === "/" ? [] : libraryDirectories(root);
  try {
    return execFileSync("ldd", [path], {
      encoding: "utf8",
      env: { ...process.env, ...(searchPath.length > 0 ? { LD_LIBRARY_PATH: searchPath.join(":") } : {}) },
      stdio: ["ignore", "pipe", "pipe"],
    });
  } catch (error) {
    return String(error);
  }
}

function libraryDirectories(root: string): string[] {
  return ["lib", "usr/lib"]
    .map((parent) => join(root, parent))
    .filter(existsSync)
    .flatMap((parent) => [parent, ...readdirSync(parent).map((name) => join(parent, name))])
    .filter((parent) => parent.endsWith("-linux-gnu"));
}

/** The shared libraries of a program, at the paths where the dynamic loader searches for them. */
export function libraries(path: string, root: string): TarEntry[] {
  return [...lddOutput(path, root).matchAll(/(?:=> )?(\/\S+) \(0x/g)].map((match): TarEntry => {
    const file = match[1] ?? "";
    // A library from an unpacked package goes to its standard path, so that LD_LIBRARY_PATH is not needed.
    const inside = file.startsWith(`${root}/`) ? file.slice(root.length + 1) : file.slice(1);
    // An image has no ld.so.cache, through which the host may find a library elsewhere, such as in /opt.
    const searched = /^(usr\/)?lib(64)?\//.test(inside) ? inside : `usr/lib/${basename(inside)}`;
    return { path: searched, type: "file", mode: 0o755, content: readFileSync(realpathSync(file)) };
  });
}

const nginxConfiguration = (tag: string) => `worker_processes 1;
daemon off;
pid /run/nginx.pid;
error_log /dev/stderr notice;
events { worker_connections 1024; }
http {
  default_type application/octet-stream;
  types { text/html html; text/plain txt; text/css css; application/javascript js; application/json json; }
  access_log /dev/stdout;
  keepalive_timeout 65;
  server {
    listen 80;
    root /usr/share/nginx/html;
    index index.html;
    add_header X-Test-Image ${tag};
  }
}
user root;
`;

const nginxPage = (tag: string) => `<!DOCTYPE html>
<html>
<head><title>Welcome to nginx!</title></head>
<body>
<h1>Welcome to nginx!</h1>
<p>This page is served by the test image ${tag}.</p>
</body>
</html>
`;

function nginxLayer(tag: string): TarEntry[] {
  const { path, root } = program("/usr/sbin/nginx", "nginx");
  return withParentDirectories([
    ...base,
    { path: "usr/sbin/nginx", type: "file", mode: 0o755, content: readFileSync(path) },
    ...libraries(path, root),
    text("etc/nginx/nginx.conf", nginxConfiguration(tag)),
    text("usr/share/nginx/html/index.html", nginxPage(tag)),
    directory("run"),
    directory("var/log/nginx"),
    directory("var/lib/nginx"),
    { path: "var/run", type: "symlink", target: "/run" },
  ]);
}

export interface TestImage {
  readonly config: ImageConfig;
  layer(): TarEntry[];
}

function testImages(architecture: string): TestImage[] {
  const busybox: TestImage = {
    config: { tags: ["busybox:latest", "busybox:1.36"], architecture, command: ["sh"] },
    layer: busyboxLayer,
  };
  const nginx = (tag: string): TestImage => ({
    config: {
      tags: [tag],
      architecture,
      command: ["/usr/sbin/nginx"],
      exposedPorts: ["80/tcp"],
      stopSignal: "SIGQUIT",
    },
    layer: () => nginxLayer(tag),
  });
  return [busybox, nginx("nginx:latest"), nginx("nginx:1.27")];
}

/** Whether `tag` already names this exact image, or an image that was pulled from a registry. */
async function isLoaded(docker: Docker, tag: string, id: string): Promise<boolean> {
  try {
    const found = await docker.getImage(tag).inspect();
    if (found.Id === `sha256:${id}`) return true;
    return (found.RepoDigests ?? []).length > 0 && found.Config.Labels?.[testLabel] === undefined;
  } catch {
    return false;
  }
}

export async function load(docker: Docker, config: ImageConfig, layer: readonly TarEntry[]): Promise<void> {
  const { id, bytes } = imageArchive({ ...config, labels: { [testLabel]: "1" } }, layer);
  const loaded = await Promise.all(config.tags.map((tag) => isLoaded(docker, tag, id)));
  if (loaded.every(Boolean)) return;
  // Send the archive in chunks, because the HTTP client copies each buffer that it is given.
  const chunks = function* () {
    for (let at = 0; at < bytes.length; at += 1 << 20) yield Buffer.from(bytes.subarray(at, at + (1 << 20)));
  };
  const response = await docker.loadImage(Readable.from(chunks()), { quiet: true });
  let output = "";
  for await (const chunk of response) output += String(chunk);
  if (/"error"/.test(output)) throw new Error(`Cannot load ${config.tags.join(", ")}: ${output.trim()}`);
}

/** Loads any missing test images into Docker. Returns the names of all test images. */
export async function loadTestImages(docker: Docker = new Docker()): Promise<string[]> {
  const { Arch: architecture } = await docker.version();
  const images = testImages(architecture);
  for (const image of images) await load(docker, image.config, image.layer());
  return images.flatMap(({ config }) => config.tags);
}

/** Builds the image `tag`, which runs the host's program at `path` and contains its shared libraries. */
export async function buildProgramImage(tag: string, path: string, docker: Docker = new Docker()): Promise<void> {
  const { Arch: architecture } = await docker.version();
  const program: TarEntry = { path: "bin/program", type: "file", mode: 0o755, content: readFileSync(path) };
  await load(
    docker,
    { tags: [tag], architecture, entrypoint: ["/bin/program"] },
    withParentDirectories([...base, program, ...libraries(path, "/")]),
  );
}

if (import.meta.main) {
  for (const name of await loadTestImages()) console.log(name);
}
