import { expect, test } from "bun:test";
import { DeterministicRandom, TestCluster, valueAt } from "../cluster.test_support.ts";
import { deriveClusterKey, EncryptionError, ValueCipher } from "./encryption.ts";
import { keyBytes } from "./keys.ts";

const prefix = "/registry/core/secrets/";
const firstKey = deriveClusterKey("one");
const secondKey = deriveClusterKey("two");
const bytes = (text: string) => new TextEncoder().encode(text);

test("another server can decrypt a value, unless it was modified or moved to another store key", () => {
  const value = new ValueCipher(new DeterministicRandom(), [firstKey], [prefix]).encrypt(`${prefix}a`, bytes("word"));
  const otherServerCipher = new ValueCipher(new DeterministicRandom(), [secondKey, firstKey], [prefix]);
  expect(otherServerCipher.decrypt(`${prefix}a`, value)).toEqual(bytes("word"));
  expect(() => otherServerCipher.decrypt(`${prefix}b`, value)).toThrow(/was copied from another store key/);
  for (let at = 1; at < value.length; at++) {
    const changed = value.slice();
    changed[at] = (changed[at] ?? 0) ^ 1;
    expect(() => otherServerCipher.decrypt(`${prefix}a`, changed)).toThrow(EncryptionError);
  }
  for (let length = 1; length < value.length; length++)
    expect(() => otherServerCipher.decrypt(`${prefix}a`, value.slice(0, length))).toThrow(EncryptionError);
  expect(() => new ValueCipher(new DeterministicRandom(), [secondKey], [prefix]).decrypt(`${prefix}a`, value)).toThrow(
    /not in .*keys/,
  );
});

test("reencrypt encrypts plaintext Secrets once, and leaves other kinds unchanged", async () => {
  const plaintextCluster = await TestCluster.started();
  const { store } = plaintextCluster;
  await plaintextCluster.create("secrets", { metadata: { name: "old" }, stringData: { word: "sesame" } });
  await plaintextCluster.create("configmaps", { metadata: { name: "old" }, data: { word: "sesame" } });
  const cipher = new ValueCipher(new DeterministicRandom(), [firstKey], [prefix]);
  const cluster = new TestCluster({ store, cipher });
  // The first byte of a stored value is its format version: 1 for plaintext, and 2 for an encrypted value.
  const formatVersionOf = async (key: string) => (await store.range({ key: keyBytes(key) })).kvs[0]?.value[0];
  expect(await formatVersionOf(`${prefix}default/old`)).toBe(1);
  expect(valueAt(await cluster.get("secrets", "old"), "data.word")).toBe(btoa("sesame"));
  expect([await cluster.core.reencrypt(), await cluster.core.reencrypt()]).toEqual([1, 0]);
  expect(await formatVersionOf(`${prefix}default/old`)).toBe(2);
  expect(await formatVersionOf("/registry/core/configmaps/default/old")).toBe(1);
  const restartedCluster = new TestCluster({ store, cipher });
  expect(valueAt(await restartedCluster.get("secrets", "old"), "data.word")).toBe(btoa("sesame"));
});

test("an empty patch rewrites a Secret only if it is encrypted with an outdated key", async () => {
  const cipher = new ValueCipher(new DeterministicRandom(), [firstKey], [prefix]);
  const cluster = await TestCluster.started({ cipher });
  const created = await cluster.create("secrets", { metadata: { name: "a" }, stringData: { word: "sesame" } });
  const patch = () => cluster.patch("secrets", "a", "application/merge-patch+json", {});
  expect(await patch()).toEqual(created);
  cipher.setKeys([secondKey, firstKey]);
  const rewritten = await patch();
  expect(await patch()).toEqual(rewritten);
  expect(await cluster.core.reencrypt()).toBe(0);
});
