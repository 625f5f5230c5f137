import { expect, test } from "bun:test";
import { archiveArgs } from "../../wherry_api/deploy/databases.ts";
import { TestNode, web } from "../kubelet.test_support.ts";
import type { ContainerConfig } from "./runtime.ts";
import { withSmallSegments } from "./wal_segments.ts";

const small = "--wal-segsize=1 -c max_wal_size=1GB -c min_wal_size=80MB -c wal_buffers=4MB";

test.each<[string, { args?: string[]; major?: number; ofImage?: string; env?: object }, string | undefined]>([
  ["continuous backups", {}, small],
  ["no continuous backups", { args: ["postgres"] }, undefined],
  ["an initdb without -c", { major: 15 }, "--wal-segsize=1"],
  ["the owner's arguments", { env: { POSTGRES_INITDB_ARGS: "-k" }, ofImage: "-E UTF8" }, `${small} -k`],
  ["the image's arguments", { ofImage: "-E UTF8" }, `${small} -E UTF8`],
  ["the owner's size", { env: { POSTGRES_INITDB_ARGS: "--wal-segsize 64" } }, "--wal-segsize 64"],
  ["the image's size", { ofImage: "--wal-segsize=64" }, undefined],
  ["arguments in a file", { env: { POSTGRES_INITDB_ARGS_FILE: "/run/secrets/initdb" } }, undefined],
])(
  "initdb's arguments for a database with %s",
  (_, { args = archiveArgs, major = 17, ofImage, env = {} }, expected) => {
    const config: Pick<ContainerConfig, "args" | "env"> = {
      args,
      env: Object.entries(env).map(([name, value]) => ({ name, value })),
    };
    const image = { id: "a", tags: [], sizeBytes: 1, user: "", initdbArgs: ofImage };
    const result = withSmallSegments(Object(config), Object({ ...image, postgres: { major } }));
    const values = result.env.filter(({ name }) => name === "POSTGRES_INITDB_ARGS").map(({ value }) => value);
    expect(values).toEqual(expected === undefined ? [] : [expected]);
  },
);

test("the node sets the size in the container, and not in the pod", async () => {
  const node = new TestNode();
  node.start();
  try {
    await node.until(() => node.nodeReady(), "a ready node");
    await node.createPod("p", { containers: [{ ...web, args: [...archiveArgs] }] });
    const find = () => [...node.docker.containers.values()].find(({ config }) => config.name === "web");
    await node.until(() => find() !== undefined, "the container");
    expect(find()?.config.env).toContainEqual({ name: "POSTGRES_INITDB_ARGS", value: "--wal-segsize=1" });
  } finally {
    await node.stop();
  }
});
