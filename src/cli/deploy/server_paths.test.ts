import { expect, test } from "bun:test";
import type { MountSource } from "../../apps/compose/service/context.ts";
import type { RecordedMount } from "../../apps/model/record/record.ts";
import { StatusError } from "../../kinds/meta/status_error.ts";
import { withServerPaths } from "./server_paths.ts";

const path = "/mnt/nas/photos";
const copy: MountSource = { kind: "directory", files: [{ path: "a", mode: 0o644, bytes: new Uint8Array(1) }] };
const mounted = (backing: object) =>
  [{ identity: { type: "path", source: path }, path: "/photos", backing, isWritable: true }] as RecordedMount[];

interface Case {
  has?: string[];
  own?: MountSource;
  mounts?: RecordedMount[];
  placed?: string;
  refusal?: number;
  down?: string;
  localNode?: string;
}

function read({ has = [], own, mounts = [], placed, refusal, down, localNode }: Case) {
  const directories = withServerPaths(
    { nodeName: async () => localNode, read: async () => own },
    {
      deployedMounts: async () => mounts,
      nodeNames: async () => ["n1", "n2"],
      kindOf: async (node) => {
        if (refusal !== undefined) throw new StatusError(refusal, "Forbidden", "refused");
        if (node === down) throw new StatusError(503, "ServiceUnavailable", "down");
        return has.includes(node) ? "directory" : undefined;
      },
    },
  );
  return directories.read(path, { node: placed });
}

test.each<[string, Case, string]>([
  ["only one server has it", { has: ["n2"] }, "n2"],
  ["this computer has an empty mount point", { has: ["n2"], own: { kind: "directory", files: [] } }, "n2"],
  ["this computer has the same share", { has: ["n2"], own: { kind: "directory", files: "tooLarge" } }, "n2"],
  ["a placement chooses", { has: ["n1", "n2"], placed: "n2" }, "n2"],
  [
    "the app mounts it there",
    { has: ["n1", "n2"], own: copy, mounts: mounted({ type: "hostPath", node: "n2" }) },
    "n2",
  ],
  ["its disk is missing for now", { has: ["n1"], mounts: mounted({ type: "hostPath", node: "n2" }) }, "n2"],
  ["it has appeared since a volume stood in for it", { has: ["n1"], mounts: mounted({ type: "claim" }) }, "n1"],
  ["another node is down", { has: ["n1"], down: "n2" }, "n1"],
])("a path is the server's if %s", async (_, facts, node) => {
  expect((await read(facts))?.keptAs).toEqual({ node, path });
});

test.each<[string, Case]>([
  ["no server has it", {}],
  ["this computer has files to copy", { has: ["n1"], own: copy }],
  ["a volume stands in for it, and a node is down", { down: "n1", mounts: mounted({ type: "claim" }) }],
  ["the user is no admin", { has: ["n1"], refusal: 403 }],
  ["the deploy runs on a server", { has: ["n2"], localNode: "n1" }],
])("a path stays this computer's if %s", async (_, facts) => {
  expect(await read(facts)).toBe(facts.own);
});

test("a path is never guessed: several servers have it, or one cannot be asked", async () => {
  await expect(read({ has: ["n1", "n2"] })).rejects.toThrow("several servers have it (n1, n2)");
  await expect(read({ down: "n2" })).rejects.toThrow(
    "/mnt/nas/photos is a path of a server, because n2 cannot be reached",
  );
});
