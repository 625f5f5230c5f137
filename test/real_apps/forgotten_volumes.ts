/** Django and Express run without a volume, are killed and rebooted, and keep every file when they get one. */
import { Database } from "bun:sqlite";
import assert from "node:assert/strict";
import { readdir, readFile, writeFile } from "node:fs/promises";
import { basename, join } from "node:path";
import { dockerdCommand, pathForBuilds } from "../../scripts/docker_releases.ts";
import { eventually, must } from "../e2e/support/command.ts";
import type { DockerInNamespace } from "../e2e/support/docker_in_namespace.ts";
import { executable } from "../e2e/support/node_under_test.ts";
import { createRegistryHost } from "./frameworks/registry_host.ts";
import { Owner } from "./owner.ts";

const waitMs = 180_000;
const pngStart = Buffer.from("89504e470d0a1a0a0000000d49484452", "hex");

class Site {
  readonly owner: Owner;
  /** By path on the site, the oldest first. Each container adds one. */
  readonly photos = new Map<string, Buffer>();
  readonly name: string;
  readonly #host: DockerInNamespace;

  constructor(host: DockerInNamespace, name: string) {
    this.owner = new Owner(host, name);
    this.name = name;
    this.#host = host;
  }

  curl(path: string, ...args: string[]): Promise<string> {
    return this.#host.inside("curl", "-fsS", "-H", `Host: ${this.name}.home.arpa`, ...args, `http://127.0.0.1/${path}`);
  }

  async upload(): Promise<void> {
    await eventually(`${this.name} to serve`, () => this.curl("").then(() => true), waitMs);
    const file = join(this.#host.directory, `${crypto.randomUUID()}.png`);
    const photo = Buffer.concat([pngStart, crypto.getRandomValues(new Uint8Array(60_000))]);
    await writeFile(file, photo);
    this.photos.set((await this.curl("", "-F", `photo=@${file}`)).split("\n").at(-1) ?? "", photo);
  }

  async kill(): Promise<void> {
    const docker = (...args: string[]) => must("docker", ["-H", `unix://${this.#host.socket}`, ...args]);
    const labels = [`pod.namespace=${this.name}`, "container.name=web"].map((one) => `-f=label=io.kubernetes.${one}`);
    await docker("kill", (await docker("ps", "-q", ...labels)).trim());
  }

  /** Returns the paths of the copied files. */
  async download(): Promise<string[]> {
    const directory = join(this.#host.directory, `${this.name}-files`);
    await this.owner.mustRun("files", this.name, "--to", directory);
    const paths = (await readdir(directory, { recursive: true })).map((path) => join(directory, path));
    for (const [name, photo] of this.photos) {
      const path = paths.find((one) => basename(one) === basename(name));
      assert(path !== undefined && photo.equals(await readFile(path)), `--to has lost ${name}`);
    }
    return paths;
  }

  async checkPhotos(): Promise<void> {
    const file = join(this.#host.directory, "served");
    for (const [path, photo] of this.photos) {
      await this.curl(path, "-o", file);
      assert(photo.equals(await readFile(file)), `${path} has changed`);
    }
  }
}

function rowsOf(path: string): string {
  using database = new Database(path);
  return database.query("SELECT name FROM photos").values().join();
}

async function run(host: DockerInNamespace, dockerd: readonly string[]): Promise<void> {
  const [django, express] = [new Site(host, "album"), new Site(host, "gallery")];
  for (const site of [django, express]) {
    const { owner, name } = site;
    await owner.resetFiles();
    await owner.mustRun("deploy", "--host", `${name}.home.arpa`, "--tls", "internal", "--no-https-redirect");
    await site.upload();
    const { code, output } = await owner.run("deploy", "-e", "EDITION=2");
    assert.equal(code, 1, output);
    assert.match(output, /--volume \S+:\/app\/(media|uploads)/);
    await site.upload();
    await site.kill();
    await site.upload();
  }
  await host.cutPower();
  await host.powerOn(dockerd);
  await host.startNode({ program: ["env", `PATH=${pathForBuilds()}`, executable], timeoutMs: waitMs });
  for (const site of [django, express]) await site.upload();

  await express.download();
  assert.match(await express.owner.mustRun("deploy", "--volume", "uploads:/app/uploads"), /starts with the files/);
  await express.checkPhotos();

  // Only the write-ahead log of the container that lost its power had the third row.
  const rows = [...django.photos.keys()].join();
  const databases = (await django.download()).filter((path) => basename(path) === "db.sqlite3");
  assert(databases.map(rowsOf).includes(rows), "no copy of the database has every row");
  const volumes = ["--volume", "data:/data", "--volume", "media:/app/media", "-e", "SQLITE_PATH=/data/db.sqlite3"];
  await django.owner.mustRun("deploy", ...volumes, "--allow", "data:web:/app/db.sqlite3");
  await django.owner.mustRun("files", "album", "--restore", "--move", "/app/db.sqlite3=/data/db.sqlite3", "--yes");
  const page = await django.curl("");
  for (const row of django.photos.keys()) assert(page.includes(row), `the database has lost ${row}`);
  await django.checkPhotos();

  for (const site of [django, express]) {
    await site.upload();
    assert.match(await site.owner.mustRun("files", site.name, "--restore"), /nothing is left/);
    await site.checkPhotos();
    assert.doesNotMatch(await site.owner.mustRun("status", site.name), /wherry files|--volume/);
  }
}

export const forgottenVolumes = [false, true].map((classicStore) => {
  const name = `forgotten-volumes${classicStore ? "-classic" : ""}`;
  const dockerd = () => dockerdCommand("newest", { classicStore });
  return {
    name,
    images: { "python:3.13-slim": "languages:python-3.13-slim", "node:24-slim": "languages:node-24-slim" },
    createHost: createRegistryHost,
    dockerd,
    async run(host: DockerInNamespace): Promise<boolean> {
      await run(host, dockerd());
      console.log(`ok ${name}: every file is back after a kill, a power cut and a new volume`);
      return true;
    },
  };
});
