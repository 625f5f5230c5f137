import { expect, test } from "bun:test";
import { projectToObjects } from "../objects.ts";
import { alignWithRunningTemplate } from "../pods/running_template.ts";
import { type Project, readProject } from "../project/project.ts";
import { withServicesEnabled } from "../project/selection.ts";

/** Describes the host on which the Compose file is converted. */
interface Host {
  readonly directory?: string;
  readonly node?: string;
  /** The contents of the host's files, by path. */
  readonly fileContents?: Readonly<Record<string, string>>;
  /** The paths that are too large to copy into a Secret. */
  readonly oversizedPaths?: Readonly<Record<string, "file" | "directory">>;
  readonly environment?: Readonly<Record<string, string>>;
  readonly profiles?: readonly string[];
  /** Modifies the project before it is converted. */
  readonly editProject?: (project: Project) => Project;
}

async function convert(text: string, host: Host = {}) {
  const {
    directory = "/srv/shop",
    node,
    fileContents = {},
    oversizedPaths = {},
    environment = {},
    profiles = [],
    editProject,
  } = host;
  const files = { readText: async (path: string) => fileContents[path] };
  const read = async (path: string) => {
    const content = fileContents[path];
    const kind = oversizedPaths[path];
    if (kind !== undefined) return { kind, files: "tooLarge" as const };
    if (content === undefined) return undefined;
    return { kind: "file" as const, files: [{ path: "", mode: 0o644, bytes: Buffer.from(content) }] };
  };
  const project = await readProject([{ path: `${directory}/compose.yaml`, text }], { environment, profiles, files });
  const directories = { nodeName: async () => node, read };
  const conversion = await projectToObjects(editProject?.(project) ?? project, { files, directories });
  const workload = conversion.objects.find(({ kind }) => kind === "Deployment") ?? {};
  return { ...conversion, workload, mounts: conversion.services.flatMap(({ mounts }) => mounts) };
}

const composeWithDbMounts = (volumes: string, rest = "") =>
  `{services: {db: {image: a, volumes: [${volumes}]}}, ${rest}}`;
const workloadWithPodSpec = (spec: object) => ({ spec: { template: { spec } } });

test("a volume is identified by its Docker name, not by its key or its PVC name", async () => {
  const volumes = "volumes: {a: {}, b: {name: shop_c}, c_d: {external: true}, e: {external: {name: old}}}";
  const { mounts } = await convert(
    composeWithDbMounts("'a:/a/', 'b:/b:ro', 'c_d:/c', 'e:/e', /f/, /dev/x:/x", volumes),
  );
  expect(mounts).toMatchObject([
    { path: "/a", isWritable: true, identity: { name: "shop_a" }, backing: { type: "claim", name: "a" } },
    { isWritable: false, identity: { name: "shop_c" }, backing: { name: "shop-c" } },
    { identity: { name: "c_d" }, backing: { name: "c-d", isExternal: true } },
    { identity: { name: "old" } },
    { identity: { type: "anonymous", service: "db", path: "/f" }, backing: { name: "db-f" } },
  ]);
});

test("a bind mount has the same identity wherever the project is checked out", async () => {
  const file = composeWithDbMounts("./data/:/a, ../shared:/b, .:/c, /mnt/disk:/d");
  const onNode = await convert(file, { node: "n1" });
  const onLaptop = await convert(file, { directory: "/home/me/x" });
  for (const { mounts } of [onNode, onLaptop])
    expect(mounts.map(({ identity }) => identity)).toEqual(
      ["./data", "../shared", ".", "/mnt/disk"].map((source) => ({ type: "path", source })),
    );
  expect(onNode.mounts[0]?.backing).toEqual({ type: "hostPath", path: "/srv/shop/data", node: "n1" });
  expect(onLaptop.mounts[0]?.backing).toEqual({ type: "claim", name: "db-a" });
});

test("reports which mounts are copied, and which leave out files that are too large", async () => {
  const oversizedPaths = { "/srv/shop/html": "directory", "/srv/shop/big": "file" } as const;
  const { mounts } = await convert(composeWithDbMounts("./conf:/a, ./html:/b, ./big:/c"), {
    fileContents: { "/srv/shop/conf": "x" },
    oversizedPaths,
  });
  expect(mounts.map(({ backing, omitsFiles, isWritable }) => [backing.type, omitsFiles, isWritable])).toEqual([
    ["copy", undefined, false],
    ["claim", true, true],
    ["none", true, false],
  ]);
});

test("services that mount the same directory share a PVC", async () => {
  const shared = await convert("services: {a: {image: a, volumes: [./d:/x]}, b: {image: b, volumes: ['./d:/y:ro']}}");
  expect(shared.mounts.map(({ backing }) => backing)).toEqual(Array(2).fill({ type: "claim", name: "a-x" }));
  const mountedTwice = await convert(composeWithDbMounts("./d:/x, ./d:/y"));
  expect(mountedTwice.mounts).toMatchObject([
    { identity: { type: "path" }, backing: { name: "db-x" } },
    { identity: { type: "anonymous" }, backing: { name: "db-y" } },
  ]);
});

const composeWithBindVolume = (device: string, service = "") =>
  `{services: {db: {image: a, scale: 2, volumes: ['d:/d'], ${service}}}, volumes: {d: {driver_opts: {o: bind, device: ${device}}}}}`;
const hostWithDiskDirectory = { node: "n1", oversizedPaths: { "/srv/shop/disk": "directory" } } as const;
const pinnedToN1 = { nodeSelector: { "kubernetes.io/hostname": "n1" } };

test("a volume with bind options requires an existing directory and pins the pod to its node", async () => {
  const { workload } = await convert(composeWithBindVolume("./disk"), hostWithDiskDirectory);
  const volumes = [{ hostPath: { path: "/srv/shop/disk", type: "Directory" } }];
  expect(workload).toMatchObject({
    spec: { strategy: { type: "Recreate" }, template: { spec: { ...pinnedToN1, volumes } } },
  });
  await expect(convert(composeWithBindVolume("/mnt/gone"), hostWithDiskDirectory)).rejects.toThrow(
    "/mnt/gone does not exist on n1",
  );
  await expect(convert(composeWithBindVolume("./disk"))).rejects.toThrow("is relative");
});

test("an unchanged service whose volume has bind options keeps its pod template and node when it is redeployed", async () => {
  const workloadAfterRedeploy = async (text: string, host: Host, applied: string) => {
    const { workload } = await convert(text, host);
    return alignWithRunningTemplate(workload, JSON.parse(applied));
  };
  const file = composeWithBindVolume("/srv/shop/disk");
  // Simulate a workload from an older Wherry version, which used DirectoryOrCreate and no node selector.
  const earlierWorkload = JSON.stringify((await convert(file)).workload).replace('"Directory"', '"DirectoryOrCreate"');
  expect(
    await workloadAfterRedeploy(
      composeWithBindVolume("/srv/shop/disk", "tty: true"),
      hostWithDiskDirectory,
      earlierWorkload,
    ),
  ).toMatchObject(workloadWithPodSpec({ ...pinnedToN1, volumes: [{ hostPath: { type: "Directory" } }] }));
  const fileWithPlacement = composeWithBindVolume(
    "/srv/shop/disk",
    "deploy: {placement: {constraints: [node.hostname==n1]}}",
  );
  expect(await workloadAfterRedeploy(fileWithPlacement, hostWithDiskDirectory, earlierWorkload)).toMatchObject(
    workloadWithPodSpec(pinnedToN1),
  );
  const current = (await convert(file, hostWithDiskDirectory)).workload;
  expect(await workloadAfterRedeploy(file, {}, JSON.stringify(current))).toEqual(current);
});

test("a service reports the variables from anchors, extends, env files, secrets and configs", async () => {
  const text = `
x-common: &common {environment: {A: $A, PASSED: null}}
services:
  base: {image: 'a:$\{TAG:-1}'}
  web:
    <<: *common
    extends: base
    command: ['$\{DB_PASSWORD:-secret}', $$NOT, $EMPTY]
    env_file: web.env
    secrets: [s]
    configs: [c]
secrets: {s: {environment: S}}
configs: {c: {content: $C}}`;
  const environment = { A: "1", EMPTY: "", S: "1", E: "1" };
  const { services } = await convert(text, { environment, fileContents: { "/srv/shop/web.env": "X=$E" } });
  // `true` means that the variable has a non-empty value. A default value counts (TAG), unless the variable is a
  // credential (DB_PASSWORD).
  expect(services.map(({ variables }) => variables)).toEqual([
    { TAG: true },
    { TAG: true, A: true, PASSED: false, DB_PASSWORD: false, EMPTY: false, S: true, C: false, E: true },
  ]);
});

test("a sidecar service converts to the same objects whether it is enabled by name or by profile", async () => {
  const sidecar = (name: string, more = "") => `${name}: {image: b, network_mode: 'service:app', ${more}}`;
  const text = `services: {${sidecar("my_debug", "profiles: [x]")}, app: {image: a}, ${sidecar("log")}}`;
  expect((await convert(text)).declared).toEqual(["app", "log", "my-debug"]);
  const withSidecarEnabled = await convert(text, {
    editProject: (project) => withServicesEnabled(project, ["my_debug"]),
  });
  expect(withSidecarEnabled.objects).toEqual((await convert(text, { profiles: ["x"] })).objects);
});
