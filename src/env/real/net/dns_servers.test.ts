import { afterEach, beforeEach, expect, test } from "bun:test";
import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { VirtualClock } from "../../../sim/clock.ts";
import { hostDnsServers, nameserversBehindStub } from "./dns_servers.ts";

let directory = "";
beforeEach(() => {
  directory = mkdtempSync(join(tmpdir(), "wherry-resolv-"));
});
afterEach(() => rmSync(directory, { recursive: true, force: true }));

test("DNS servers follow changes to resolv.conf", async () => {
  const resolvConfPath = join(directory, "resolv.conf");
  const clock = new VirtualClock();
  const serversFor = hostDnsServers(clock, [resolvConfPath]);
  const servers = () => serversFor("example.com", new Set());
  expect(servers()).toEqual([]);
  writeFileSync(
    resolvConfPath,
    "search lan\nnameserver 192.0.2.1\n  nameserver 2001:db8::1 # home\nnameserver 127.0.0.1\n",
  );
  // The empty list is still cached, because the files are checked at most once a second.
  expect(servers()).toEqual([]);
  await clock.advance(1000);
  expect(servers()).toEqual(["192.0.2.1:53", "2001:db8::1:53", "127.0.0.1:53"]);
});

test.each([
  ["a VPN's name", "git.corp.example", "192.0.2.2", ["127.0.0.53"]],
  ["a name in .local", "git.corp.local", "192.0.2.2", ["127.0.0.53", "192.0.2.2"]],
  ["a single label", "nas", "192.0.2.2", ["192.0.2.2"]],
  ["a name that the host maps to itself", "shop.example.com", "192.0.2.2", ["192.0.2.2"]],
  ["any name, if the stub forwards to the cluster", "example.com", "10.43.0.10 192.0.2.2", ["10.43.0.10", "192.0.2.2"]],
])("with systemd-resolved, the servers for %s", (_, name, upstream, expected) => {
  const texts = [
    "nameserver 127.0.0.53\noptions edns0 trust-ad\n",
    upstream.replace(/(\S+) ?/g, "nameserver $1\n"),
    "127.0.1.1\tShop.example.com shop # git.corp.example\n192.0.2.9 git.corp.example\n",
  ];
  const paths = texts.map((_, at) => join(directory, String(at)));
  for (const [at, path] of paths.entries()) writeFileSync(path, texts[at] ?? "");
  const servers = hostDnsServers(new VirtualClock(), paths)(name, new Set(["10.43.0.10:53"]));
  expect(servers).toEqual(expected.map((address) => `${address}:53`));
});

test.each([
  ["the host's own name", "127.0.0.53", "shop.example.com", ["192.0.2.2", "2001:db8::2"]],
  ["a name below it", "127.0.0.53", "www.shop.example.com", ["192.0.2.2", "2001:db8::2"]],
  ["a name that only ends like it", "127.0.0.53", "workshop.example.com", []],
  ["a name below its short name", "127.0.0.53", "corner.shop", []],
  ["the host's own name, without the stub", "192.0.2.9", "shop.example.com", []],
])("the servers behind systemd-resolved's stub for %s", (_, configured, name, expected) => {
  const texts = [
    `nameserver ${configured}\n`,
    "nameserver 192.0.2.2\nnameserver 2001:db8::2\nnameserver fe80::1%2\n",
    "127.0.1.1 shop.example.com shop\n",
  ];
  const paths = texts.map((_, at) => join(directory, String(at)));
  for (const [at, path] of paths.entries()) writeFileSync(path, texts[at] ?? "");
  expect(nameserversBehindStub(name, paths)).toEqual(expected);
});
