import { expect, test } from "bun:test";
import { appendFileSync, mkdtempSync, readdirSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import type { Log } from "../../env/log.ts";
import { proxyState } from "../state.test_support.ts";
import type { Listener, ProxyState } from "../state.ts";
import { changeBetween } from "./control/state_change.ts";
import { ProxyDirectory } from "./directory.ts";

const silentLog: Log = { debug() {}, info() {}, warn() {}, error() {}, with: () => silentLog };

test("reads back the last state and its changes, ignoring partial lines and stale change logs", () => {
  const path = mkdtempSync(join(tmpdir(), "wherry-directory-"));
  const listener = (port: number): Listener => ({
    key: `s${port}`,
    protocol: "TCP",
    frontend: { type: "nodePort", port },
    exposure: "outside",
    endpoints: [],
  });
  const state = (generation: number, ...ports: number[]) => proxyState({ generation, listeners: ports.map(listener) });
  const read = () => new ProxyDirectory(path).readState(silentLog);
  let directory = new ProxyDirectory(path);
  const writeChange = (from: ProxyState, to: ProxyState) => {
    const difference = changeBetween(from, to);
    if (difference === undefined) throw new Error("expected an incremental change");
    directory.writeChange(difference, to);
    return to;
  };
  try {
    directory.writeState(state(1, 1));
    let last = writeChange(state(1, 1), state(2, 1, 2));
    last = writeChange(last, state(3, 2));
    expect(read()).toEqual(last);
    // Simulate a partially written line. Such a change was never acknowledged.
    for (const name of readdirSync(path).filter((file) => file.startsWith("changes")))
      appendFileSync(join(path, name), '{"from":3,"to"');
    expect(read()).toEqual(last);
    // A restarted control plane counts generations from 1 again. The old change log also starts at generation 1, but it
    // must not be applied to the new state.
    directory = new ProxyDirectory(path);
    directory.readState(silentLog);
    directory.writeState(state(1, 7));
    expect(read()).toEqual(state(1, 7));
    expect(readdirSync(path)).toEqual(["state.json"]);
  } finally {
    rmSync(path, { recursive: true, force: true });
  }
});
