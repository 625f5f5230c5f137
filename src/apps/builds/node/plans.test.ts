import { expect, test } from "bun:test";
import { defaultEvictionSettings } from "../../../node/eviction/settings.ts";
import { BuildSpec } from "../protocol.ts";
import { baseImagesToCopy } from "./base_images.ts";
import { buildCommand, firewallRules } from "./builder_commands.ts";
import { cachesToDelete } from "./cache.ts";
import { memoryLimitOf, type NodeResources, outOfMemoryError, resourceShortageError } from "./resources.ts";

const mebibyte = 1024 ** 2;
const disk = { sizeBytes: 20e9, freeBytes: 10e9, availableBytes: 10e9, inodes: 1e6, freeInodes: 1e6 };
const nodeWith = (availableMebibytes: number): NodeResources => ({
  thresholds: defaultEvictionSettings.thresholds,
  memoryBytes: 1024 * mebibyte,
  availableMemoryBytes: availableMebibytes * mebibyte,
  swapRoomBytes: 0,
  nodefs: disk,
  imagefs: disk,
});

test("the memory limit is half of the node's memory, or the free memory if that is less", () => {
  expect(memoryLimitOf(nodeWith(900), undefined)).toMatchObject({ bytes: 512 * mebibyte, isCappedByFreeMemory: false });
  expect(memoryLimitOf(nodeWith(500), 2048 * mebibyte)).toMatchObject({
    bytes: 336 * mebibyte,
    isCappedByFreeMemory: true,
  });
});

test("does not suggest a higher limit if the node has no more memory", () => {
  expect(outOfMemoryError("n1", memoryLimitOf(nodeWith(500), undefined)).message).not.toContain("--build-memory");
});

test("a build stops before the node reaches an eviction threshold", () => {
  const reasonOf = (changes: Partial<NodeResources>) =>
    resourceShortageError("n1", { ...nodeWith(900), ...changes })?.failure.reason;
  expect(reasonOf({})).toBeUndefined();
  expect(reasonOf({ availableMemoryBytes: 120 * mebibyte })).toBe("OutOfMemory");
  expect(reasonOf({ imagefs: { ...disk, availableBytes: 2.3e9 } })).toBe("DiskFull");
  expect(reasonOf({ nodefs: { ...disk, freeInodes: 51_000 } })).toBe("DiskFull");
});

test("deletes the least recently used caches, and any single cache that is larger than the limit", () => {
  const caches = [11, 6, 5, 4].map((bytes, age) => ({ name: `${bytes}`, bytes, lastUsedMs: -age }));
  expect(cachesToDelete(caches, 10)).toEqual(["11", "5"]);
});

test("the base images to copy are those that the build refers to, except for images built in other namespaces", () => {
  const tag = "0".repeat(32);
  const spec = BuildSpec.parse({
    name: "web",
    dockerfile: `ARG BASE=base:1\nFROM --platform=linux/amd64 busybox:1.36\nRUN apk add nginx\nCOPY --from=wherry.invalid/shop-2/db:${tag} / /`,
    args: { OWN: `wherry.invalid/shop/db:${tag}` },
    contexts: [{ name: "other", image: `wherry.invalid/bank/db:${tag}` }],
  });
  expect(baseImagesToCopy(spec, "shop")).toEqual([
    "docker.io/library/base:1",
    "docker.io/library/busybox:1.36",
    `wherry.invalid/shop/db:${tag}`,
  ]);
});

test.each([
  "\uFEFFFROM base:2\r\n",
  'FROM "base:2"',
  "ARG VERSION=1\nFROM base:$VERSION",
  `ARG NAME=base\nARG TAG\nFROM \${NAME}:\${TAG:-2}`,
  "ARG TAG=2\nFROM scratch\nARG TAG=3\nFROM base:$TAG",
])("finds the base image in %j", (dockerfile) => {
  const spec = BuildSpec.parse({ name: "web", dockerfile, args: { VERSION: "2" } });
  expect(baseImagesToCopy(spec, "shop")).toContain("docker.io/library/base:2");
});

test("limits the expansion of a Dockerfile ARG that refers to itself", () => {
  const spec = BuildSpec.parse({ name: "web", dockerfile: `ARG A=a\n${"ARG A=$A$A\n".repeat(100)}FROM $A` });
  expect(baseImagesToCopy(spec, "shop")).toEqual(["docker.io/library/a:latest"]);
});

test("the firewall rules deny link-local addresses, and IPv6 by default", () => {
  expect(firewallRules([])).toContain("elements = { 169.254.0.0/16 }");
  expect(firewallRules([])).toContain("meta nfproto ipv6 reject");
});

test("passes labels, noCache and pull to buildx only if they are set", () => {
  const commandWith = (options: object) => buildCommand(BuildSpec.parse({ name: "web", dockerfile: "", ...options }));
  const plain = commandWith({ noCache: false, pull: false });
  const full = commandWith({ labels: { "example.com/team": "a=b, c" }, noCache: true, pull: true });
  expect(full.filter((flag) => !plain.includes(flag))).toEqual([
    "--label=example.com/team=a=b, c",
    "--no-cache",
    "--pull",
  ]);
  expect(() => commandWith({ labels: { "a=b": "c" } })).toThrow("no '='");
});
