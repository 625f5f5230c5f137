import { afterEach, beforeEach, expect, test } from "bun:test";
import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { VirtualClock } from "../../../sim/clock.ts";
import { hostDnsServers } from "./dns_servers.ts";

let directory = "";
beforeEach(() => {
  directory = mkdtempSync(join(tmpdir(), "wherry-resolv-"));
});
afterEach(() => rmSync(directory, { recursive: true, force: true }));

test("DNS servers follow changes to resolv.conf, and systemd-resolved's stub is replaced by its upstreams", async () => {
  const [resolvConfPath, upstreamConfPath] = [join(directory, "resolv.conf"), join(directory, "upstream.conf")];
  const clock = new VirtualClock();
  const servers = hostDnsServers(clock, [resolvConfPath, upstreamConfPath]);
  expect(servers()).toEqual([]);
  writeFileSync(
    resolvConfPath,
    "search lan\nnameserver 192.0.2.1\n  nameserver 2001:db8::1 # home\nnameserver 127.0.0.1\n",
  );
  // The empty list is still cached, because the files are checked at most once a second.
  expect(servers()).toEqual([]);
  await clock.advance(1000);
  expect(servers()).toEqual(["192.0.2.1:53", "2001:db8::1:53", "127.0.0.1:53"]);
  writeFileSync(resolvConfPath, "nameserver 127.0.0.53\noptions edns0 trust-ad\n");
  writeFileSync(upstreamConfPath, "nameserver 192.0.2.2\nnameserver 192.0.2.3\n");
  await clock.advance(1000);
  expect(servers()).toEqual(["192.0.2.2:53", "192.0.2.3:53"]);
});
