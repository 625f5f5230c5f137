import { afterEach, beforeEach, expect, test } from "bun:test";
import { chownSync, mkdtempSync, readdirSync, rmSync, statSync, symlinkSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { RelayDataDirectory } from "./data_directory.ts";

const firstKey = "MCowBQYDK2VwAyEAGb9ECWmEzf6FQbrBZ9w7lshQhqowtrbLDFw4rXAxZuE=";
const secondKey = "MCowBQYDK2VwAyEA11qYAYKxCrfVS/7TyWQHOg7hcvPapiMlrwIaaPcHURo=";
let path: string;
let directory: RelayDataDirectory;

beforeEach(() => {
  path = mkdtempSync(join(tmpdir(), "wherry-relay-"));
  directory = new RelayDataDirectory(path);
});
afterEach(() => rmSync(path, { recursive: true }));

test("the key is created once, and only another cluster's key resets the claims", () => {
  expect(directory.ensureKeyPair(0)).toEqual(directory.ensureKeyPair(0));
  directory.trust(firstKey);
  const membership = {
    clusterKey: firstKey,
    roster: { claim: "b", revision: 1, servers: [] },
    list: { revision: 2, domains: ["a.test"], ports: [1883] },
    replacedClaims: ["a"],
  };
  directory.writeMembership(membership);
  directory.trust(firstKey);
  expect(directory.readMembership()).toEqual(membership);
  directory.trust(secondKey);
  expect(directory.readClusterKey()).toBe(secondKey);
  expect(readdirSync(path).sort()).toEqual(["cluster.json", "identity.json"]);
});

test("a damaged file or a symbolic link is an error, and is not replaced", () => {
  writeFileSync(join(path, "membership.json"), "{");
  expect(() => directory.readMembership()).toThrow("the file is damaged");
  symlinkSync("membership.json", join(path, "identity.json"));
  expect(() => directory.ensureKeyPair(0)).toThrow("ELOOP");
});

test.skipIf(process.getuid?.() !== 0)("root's files get the owner of the directory (needs root)", () => {
  chownSync(path, 61_234, 61_234);
  directory.ensureKeyPair(0);
  directory.trust(firstKey);
  for (const name of ["cluster.json", "identity.json"])
    expect(statSync(join(path, name))).toMatchObject({ uid: 61_234, gid: 61_234, mode: 0o100600 });
});
