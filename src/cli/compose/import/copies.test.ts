import { expect, test } from "bun:test";
import { projectToObjects } from "../../../apps/compose/objects.ts";
import { readProject } from "../../../apps/compose/project/project.ts";
import { isComposeWorkloadKind } from "../../../apps/model/objects/workloads.ts";
import { planCopies } from "./copies.ts";

const files = { readText: async () => undefined };
const directories = { read: async () => ({ kind: "directory", files: [] }) as const, nodeName: async () => "boat" };
const firstVolumeId = "a".repeat(64);
const secondVolumeId = "b".repeat(64);

/**
 * Plans the volume copies for the Compose file `text`. Each of `containerLines` describes an existing container and its
 * mount as "SERVICE REPLICA SOURCE TARGET". A source that starts with a slash is a bind mount.
 */
async function plan(text: string, ...containerLines: string[]) {
  const project = await readProject([{ path: "/shop/compose.yaml", text }], { environment: {}, profiles: [], files });
  const { objects } = await projectToObjects(project, { files, directories });
  const containers = containerLines.map((line) => {
    const [service = "", number, source = "", target = ""] = line.split(" ");
    const mount = {
      Type: source.startsWith("/") ? "bind" : "volume",
      Name: source,
      Source: source,
      Destination: target,
    };
    return { name: `${service}-${number}`, service, number: Number(number), mounts: [mount] };
  });
  return planCopies(containers, objects.filter(isComposeWorkloadKind), []);
}

test("copies a shared volume once, and does not copy a bind mount", async () => {
  const text =
    "services: {a: {image: x, volumes: ['d:/d/', './b:/b']}, b: {image: x, volumes: ['d:/e']}}\nvolumes: {d: }";
  expect(await plan(text, "a 1 shop_d /d", "a 1 /shop/b /b", "b 1 shop_d /e")).toEqual({
    copies: [{ volume: "shop_d", to: { claim: "d" } }],
    usedInPlace: ["/shop/b"],
    problems: [],
  });
});

test("copies each replica's anonymous volume, even if the service runs in another service's pod", async () => {
  const text = "services: {my_db: {image: x}, side: {image: x, network_mode: 'service:my_db'}}";
  const { copies } = await plan(text, `my_db 2 ${firstVolumeId} /db`, `side 2 ${secondVolumeId} /db`);
  expect(copies.map(({ to }) => to)).toEqual([
    { workload: "my-db", path: "/db", replica: 2 },
    { workload: "my-db", path: "side:/db", replica: 2 },
  ]);
});

test.each([
  ["a named volume that the file no longer mounts", "{image: x}", ["a 1 shop_d /d"], "has the volume shop_d at /d"],
  ["a bind mount from another directory", "{image: x, volumes: ['./new:/d']}", ["a 1 /old /d"], "has /old at /d"],
  [
    "a volume that became a bind mount",
    "{image: x, volumes: ['./d:/d']}",
    [`a 1 ${firstVolumeId} /d`],
    "has the volume",
  ],
  [
    "replicas that would share a claim",
    "{image: x, volumes: [/d]}",
    [`a 1 ${firstVolumeId} /d`, `a 2 ${secondVolumeId} /d`],
    "one volume",
  ],
])("reports a problem for %s, because data would be lost", async (_, service, containers, text) => {
  expect((await plan(`services: {a: ${service}}`, ...containers)).problems).toEqual([expect.stringContaining(text)]);
});
