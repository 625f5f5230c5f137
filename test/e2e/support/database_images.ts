/**
 * Builds PostgreSQL and Redis test images from the distribution's packages. `postgres:test` runs /bin/start-database,
 * which initialises $PGDATA if it has no database. `redis:test` runs redis-server.
 */
import { existsSync, readdirSync, readFileSync, statSync } from "node:fs";
import { join } from "node:path";
import Docker from "dockerode";
import {
  base,
  busyboxLayer,
  libraries,
  load,
  program,
  text,
  unpack,
  withParentDirectories,
} from "../../../scripts/test_images.ts";
import type { TarEntry } from "../../../src/node/docker/image_archive.ts";

const startScript = `#!/bin/sh
set -e
if [ ! -d "$PGDATA" ]; then
  rm -rf "$PGDATA.new"; printf %s "$POSTGRES_PASSWORD" >/tmp/password
  [ -z "$POSTGRES_INITDB_WALDIR" ] || { rm -rf "$POSTGRES_INITDB_WALDIR"; set -- --waldir="$POSTGRES_INITDB_WALDIR"; }
  initdb "$@" -D "$PGDATA.new" -U "$POSTGRES_USER" --pwfile=/tmp/password --auth=scram-sha-256 --locale=C -E UTF8
  echo "host all all all scram-sha-256" >>"$PGDATA.new/pg_hba.conf"
  mv "$PGDATA.new" "$PGDATA"
fi
exec postgres -D "$PGDATA" -c listen_addresses='*' -c unix_socket_directories=/tmp -c jit=off
`;

/** Returns the files under `directory`, with paths relative to `root`. */
function tree(root: string, directory: string, filter: (path: string) => boolean = () => true): TarEntry[] {
  return readdirSync(join(root, directory), { recursive: true, encoding: "utf8" })
    .map((name) => join(directory, name))
    .filter((path) => filter(path) && statSync(join(root, path)).isFile())
    .map((path) => ({ path, type: "file", mode: 0o755, content: readFileSync(join(root, path)) }) as const);
}

/** Finds or unpacks the distribution's PostgreSQL, and returns its root directory and version. */
function postgres(): { readonly root: string; readonly version: string } {
  const directory = "usr/lib/postgresql";
  const versions = (root: string) =>
    existsSync(join(root, directory)) ? readdirSync(join(root, directory)).sort() : [];
  const installed = versions("/").findLast((version) => existsSync(join("/", directory, version, "bin", "postgres")));
  if (installed !== undefined) return { root: "/", version: installed };
  const root = unpack("postgresql");
  const [version] = versions(root);
  if (version === undefined) throw new Error("Cannot find PostgreSQL in the distribution's package");
  return { root, version };
}

function postgresLayer(): TarEntry[] {
  const { root, version } = postgres();
  const bin = `usr/lib/postgresql/${version}/bin`;
  const programs = ["postgres", "initdb", "psql", "pg_dump", "pg_isready", "pgbench", "pg_amcheck"];
  const linked = programs.flatMap((name) => libraries(join(root, bin, name), root));
  const zone = readFileSync("/usr/share/zoneinfo/UTC");
  const entries: TarEntry[] = [
    ...busyboxLayer().filter(({ path }) => path !== "etc/passwd"),
    ...new Map(linked.map((entry) => [entry.path, entry])).values(),
    ...programs.map((name): TarEntry => {
      return { path: `${bin}/${name}`, type: "file", mode: 0o755, content: readFileSync(join(root, bin, name)) };
    }),
    ...programs.map((name): TarEntry => ({ path: `bin/${name}`, type: "symlink", target: `/${bin}/${name}` })),
    ...tree(root, `usr/lib/postgresql/${version}/lib`, (path) => /(plpgsql|dict_snowball|amcheck)\.so$/.test(path)),
    ...tree(
      root,
      `usr/share/postgresql/${version}`,
      (path) => !/\/(man|locale|extension\/(?!plpgsql|amcheck))/.test(path),
    ),
    { path: "usr/share/zoneinfo/UTC", type: "file", mode: 0o644, content: zone },
    { path: "usr/share/zoneinfo/Etc/UTC", type: "file", mode: 0o644, content: zone },
    text("etc/passwd", "root:x:0:0:root:/root:/bin/sh\npostgres:x:999:999::/tmp:/bin/sh\n"),
    { path: "bin/start-database", type: "file", mode: 0o755, content: new TextEncoder().encode(startScript) },
  ];
  return withParentDirectories(entries);
}

function redisLayer(): TarEntry[] {
  const { path, root } = program("/usr/bin/redis-server", "redis-server");
  const server: TarEntry = { path: "bin/redis-server", type: "file", mode: 0o755, content: readFileSync(path) };
  return withParentDirectories([...base, server, ...libraries(path, root)]);
}

/** Loads both images into Docker. */
export async function loadDatabaseImages(docker: Docker = new Docker()): Promise<void> {
  await loadPostgresImage(docker);
  const { Arch: architecture } = await docker.version();
  await load(docker, { tags: ["redis:test"], architecture, command: ["/bin/redis-server"] }, redisLayer());
}

let builtLayer: TarEntry[] | undefined;

/** Loads only `postgres:test`. Its layer is built once, also for several daemons. */
export async function loadPostgresImage(docker: Docker): Promise<void> {
  const { Arch: architecture } = await docker.version();
  builtLayer ??= postgresLayer();
  await load(docker, { tags: ["postgres:test"], architecture, command: ["/bin/start-database"] }, builtLayer);
}

if (import.meta.main) await loadDatabaseImages();
