import { afterEach, describe, expect, test } from "bun:test";
import { existsSync, mkdtempSync, readdirSync, readFileSync, rmdirSync, statSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import type { Log } from "../../env/log.ts";
import { proxyState } from "../state.test_support.ts";
import { ProxyDirectory } from "./directory.ts";
import { TlsKeyStore } from "./tls_key_store.ts";

const silent: Log = { debug() {}, info() {}, warn() {}, error() {}, with: () => silent };

describe("private keys", () => {
  const folder = mkdtempSync(join(tmpdir(), "wherry-keys-"));
  const directory = new ProxyDirectory(folder);
  afterEach(() => directory.remove());

  test("come back with the state, and lie in none of the folder's files", () => {
    const pair = (name: string) => ({ hosts: [name], certificate: `certificate of ${name}`, key: `secret of ${name}` });
    const state = proxyState({ http: { listeners: [], certificates: [pair("a"), pair("b")] } });
    directory.writeState(state);
    for (const name of readdirSync(folder)) expect(readFileSync(join(folder, name), "utf8")).not.toContain("secret");
    expect(directory.readState(silent)).toEqual(state);
    // A state without certificates leaves no key behind.
    directory.writeState({ ...state, http: { listeners: [], certificates: [] } });
    directory.writeState({ ...state, http: { listeners: [], certificates: [] } });
    expect(directory.readState(silent)?.http?.certificates).toEqual([]);
  });

  test("are their owner's alone, and on no disk", () => {
    // The first directory is normally on disk, and the second in memory.
    const memory = new TlsKeyStore("of-this-test", [folder, "/dev/shm"]);
    memory.keep({ listeners: [], certificates: [{ hosts: [], certificate: "c", key: "secret" }] });
    const place = "/dev/shm/wherry-proxy/of-this-test";
    expect([place, join(place, "keys.json")].map((path) => statSync(path).mode & 0o777)).toEqual([0o700, 0o600]);
    memory.remove();
    expect(existsSync(place)).toBe(false);
  });

  test("leave no folder behind when the last proxy's are removed", () => {
    const memoryFolder = mkdtempSync("/dev/shm/wherry-keys-");
    const memories = ["one", "other"].map((place) => new TlsKeyStore(place, [memoryFolder]));
    for (const memory of memories)
      memory.keep({ listeners: [], certificates: [{ hosts: [], certificate: "c", key: "secret" }] });
    memories[0]?.remove();
    expect(readdirSync(join(memoryFolder, "wherry-proxy"))).toEqual(["other"]);
    memories[1]?.remove();
    expect(readdirSync(memoryFolder)).toEqual([]);
    rmdirSync(memoryFolder);
  });
});
