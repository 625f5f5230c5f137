import { afterEach, describe, expect, test } from "bun:test";
import { existsSync, mkdtempSync, readdirSync, readFileSync, rmdirSync, statSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import type { Log } from "../../env/log.ts";
import { proxyState } from "../state.test_support.ts";
import { ProxyDirectory } from "./directory.ts";
import { TlsKeyStore } from "./tls_key_store.ts";

const silentLog: Log = { debug() {}, info() {}, warn() {}, error() {}, with: () => silentLog };

describe("private keys", () => {
  const proxyPath = mkdtempSync(join(tmpdir(), "wherry-keys-"));
  const directory = new ProxyDirectory(proxyPath);
  afterEach(() => directory.remove());

  test("are never written to the proxy's directory, but are restored when the state is read", () => {
    const certificateWithKey = (name: string) => ({
      hosts: [name],
      certificate: `certificate of ${name}`,
      key: `secret of ${name}`,
    });
    const state = proxyState({
      http: { listeners: [], certificates: [certificateWithKey("a"), certificateWithKey("b")] },
    });
    directory.writeState(state);
    for (const name of readdirSync(proxyPath))
      expect(readFileSync(join(proxyPath, name), "utf8")).not.toContain("secret");
    expect(directory.readState(silentLog)).toEqual(state);
    // A state without certificates leaves no key behind.
    directory.writeState({ ...state, http: { listeners: [], certificates: [] } });
    directory.writeState({ ...state, http: { listeners: [], certificates: [] } });
    expect(directory.readState(silentLog)?.http?.certificates).toEqual([]);
  });

  test("include the cluster's key for its relay, which is removed with the relay", () => {
    directory.create();
    const roster = { claim: "c", revision: 1, servers: ["n1"] };
    const ports = [{ port: 1883, target: { address: "10.43.0.9", port: 1883 }, allowLists: [["2001:db8::/32"]] }];
    const publicRelay = {
      address: "r",
      relayKey: "k",
      clusterKey: "secret",
      server: "n1",
      roster,
      list: { revision: 1, domains: [], ports: [] },
      domains: [],
      ports,
    };
    const state = proxyState({ http: { listeners: [], certificates: [] }, publicRelay });
    directory.writeState(state);
    expect(readFileSync(join(proxyPath, "state.json"), "utf8")).not.toContain("secret");
    expect(directory.readState(silentLog)).toEqual(state);
    const saved = readFileSync(join(proxyPath, "state.json"));
    directory.writeState(proxyState());
    writeFileSync(join(proxyPath, "state.json"), saved);
    expect(directory.readState(silentLog)?.publicRelay?.clusterKey).toBe("");
  });

  test("are stored in an in-memory file system with owner-only permissions", () => {
    // The store should skip the first directory, which is normally on disk, and use /dev/shm.
    const store = new TlsKeyStore("of-this-test", [proxyPath, "/dev/shm"]);
    store.save({ listeners: [], certificates: [{ hosts: [], certificate: "c", key: "secret" }] });
    const keyDirectory = "/dev/shm/wherry-proxy/of-this-test";
    expect([keyDirectory, join(keyDirectory, "keys.json")].map((path) => statSync(path).mode & 0o777)).toEqual([
      0o700, 0o600,
    ]);
    store.remove();
    expect(existsSync(keyDirectory)).toBe(false);
  });

  test("share a parent directory, which is deleted when the last proxy removes its keys", () => {
    const tmpfsDirectory = mkdtempSync("/dev/shm/wherry-keys-");
    const stores = ["one", "other"].map((id) => new TlsKeyStore(id, [tmpfsDirectory]));
    for (const store of stores)
      store.save({ listeners: [], certificates: [{ hosts: [], certificate: "c", key: "secret" }] });
    stores[0]?.remove();
    expect(readdirSync(join(tmpfsDirectory, "wherry-proxy"))).toEqual(["other"]);
    stores[1]?.remove();
    expect(readdirSync(tmpfsDirectory)).toEqual([]);
    rmdirSync(tmpfsDirectory);
  });
});
