import { expect, test } from "bun:test";
import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import type { UnaryMethod } from "../../../protocols/grpc/grpc.ts";
import { serveGrpc } from "../../../protocols/grpc/server.ts";
import { silentLog } from "../../../store/log.test_support.ts";
import { realClock } from "../clock.ts";
import { until } from "../real.test_support.ts";
import { createPluginSockets } from "./plugin_sockets.ts";

test("sockets are listed and watched, and a re-created socket gets a new ID", async () => {
  const directory = mkdtempSync(join(tmpdir(), "wherry-plugins-"));
  const common = { clock: realClock, log: silentLog };
  const plugins = createPluginSockets(common);
  let changes = 0;
  const stopWatching = plugins.watch(directory, () => changes++);
  const path = join(directory, "a.sock");
  const echo: UnaryMethod = { kind: "unary", handle: (request) => request };
  const serve = () =>
    serveGrpc({ listen: { path }, tls: undefined, methods: new Map([["/t.T/Echo", echo]]), ...common });
  let server = await serve();
  try {
    writeFileSync(join(directory, "file"), "");
    mkdirSync(join(directory, "inner"));
    await until(() => changes > 0, "a directory change event");
    const first = await plugins.listSockets(directory);
    expect(first.map((socket) => socket.path)).toEqual([path]);
    const channel = plugins.connect(path);
    expect(await channel.unary("/t.T/Echo", new Uint8Array([7]))).toEqual(new Uint8Array([7]));
    channel.close();
    await server.close(0);
    rmSync(path, { force: true });
    expect(await plugins.listSockets(directory)).toEqual([]);
    server = await serve();
    const [second] = await plugins.listSockets(directory);
    expect(second?.id).not.toBe(first[0]?.id);
    expect(await plugins.listSockets(join(directory, "none"))).toEqual([]);
  } finally {
    stopWatching();
    await server.close(0);
    rmSync(directory, { recursive: true });
  }
});
