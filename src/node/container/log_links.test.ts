import { expect, test } from "bun:test";
import { SimPodFiles } from "../../sim/devices/host.ts";
import { silentLog } from "../../store/log.test_support.ts";
import { LogLinks, removeBrokenLogLinks } from "./log_links.ts";
import type { ObservedContainer } from "./runtime.ts";

const container = (id: string, attempt: number): ObservedContainer => ({
  id,
  sandboxId: "s",
  pod: { namespace: "shop", name: "web-1", uid: "u1" },
  name: "app",
  attempt,
  state: "running",
  image: "x",
  imageId: "x",
  createdAtMs: 0,
  labels: {},
});

const podLogDir = "/var/log/pods/shop_web-1_u1";
const linkPath = (id: string) => `/var/log/containers/web-1_shop_app-${id}.log`;

/** Resolves symlinks like stat(2): `kindOf` returns undefined for a dangling symlink. */
class SymlinkResolvingFiles extends SimPodFiles {
  readonly dockerFiles = new Set<string>();
  override async kindOf(path: string): Promise<"file" | "directory" | undefined> {
    const target = this.files.get(path);
    if (target === undefined) return this.directories.has(path) ? "directory" : undefined;
    const next = new TextDecoder().decode(target.content);
    return next.startsWith("/docker/") ? (this.dockerFiles.has(next) ? "file" : undefined) : this.kindOf(next);
  }
}

test("a container has log symlinks under /var/log until the container is removed", async () => {
  const files = new SymlinkResolvingFiles();
  const links = new LogLinks(files, async () => "/docker", silentLog);
  await links.update("u1", [container("a", 0)]);
  expect([...files.files.keys()]).toEqual([`${podLogDir}/app/0.log`, linkPath("a")]);
  expect(new TextDecoder().decode(files.files.get(`${podLogDir}/app/0.log`)?.content)).toBe(
    "/docker/containers/a/a-json.log",
  );
  await links.update("u1", [container("a", 0), { ...container("b", 1), state: "created" }]);
  expect(files.files.size).toBe(2);
  await links.update("u1", [container("b", 1)]);
  expect([...files.files.keys()]).toEqual([`${podLogDir}/app/1.log`, linkPath("b")]);
  await links.update("u1", []);
  expect(files.files.size).toBe(0);
  expect(files.directories.has(podLogDir)).toBe(false);
});

test("only dangling symlinks are removed", async () => {
  const files = new SymlinkResolvingFiles();
  const links = new LogLinks(files, async () => "/docker", silentLog);
  await links.update("u1", [container("a", 0)]);
  await links.update("u2", [{ ...container("b", 0), pod: { namespace: "shop", name: "web-2", uid: "u2" } }]);
  files.dockerFiles.add("/docker/containers/a/a-json.log");
  await removeBrokenLogLinks(files);
  expect([...files.files.keys()]).toEqual([`${podLogDir}/app/0.log`, linkPath("a")]);
  expect(await files.list("/var/log/pods")).toEqual(["shop_web-1_u1"]);
});
