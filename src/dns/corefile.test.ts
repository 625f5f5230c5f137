import { expect, test } from "bun:test";
import { hostServersPlaceholder } from "./cluster_records.ts";
import { noRecords, parseHostsFile, parseOverrideDirectives, parseServerBlocks } from "./corefile.ts";

test("hosts, forward and rewrite directives are parsed, and unsupported lines are reported", () => {
  const records = parseOverrideDirectives(`
    log
    hosts /etc/coredns/more {   # comes first
      192.0.2.7 NAS.lan. nas   # in the cellar
      2001:db8::7 nas.lan
      ttl 60
      fallthrough
    }
    forward corp.example 192.0.2.53 192.0.2.54:5353 { max_fails 2 }
    rewrite name exact shop.example.com web.default.svc.cluster.local
    rewrite stop name old.example. new.example.
    rewrite name regex (.*)\\.x {1}.y
    forward . /etc/resolv.conf
    template IN A lan { answer "x" }
  `);
  expect(records).toEqual({
    hosts: [
      { address: "192.0.2.7", names: ["nas.lan", "nas"] },
      { address: "2001:db8::7", names: ["nas.lan"] },
    ],
    forwards: [{ zone: "corp.example", servers: ["192.0.2.53:53", "192.0.2.54:5353"] }],
    aliases: [
      { name: "shop.example.com", target: "web.default.svc.cluster.local" },
      { name: "old.example", target: "new.example" },
    ],
    rules: [{ zones: ["."], directives: expect.any(Array) }],
    ignored: [{ line: "hosts /etc/coredns/more", reason: expect.stringContaining("files cannot be read") }],
  });
  expect(records.rules[0]?.directives.slice(2)).toEqual([
    { words: ["rewrite", "name", "regex", "(.*)\\.x", "{1}.y"], block: [] },
    { words: ["template", "IN", "A", "lan"], block: [{ words: ["answer", "x"], block: [] }] },
  ]);
});

test("a server block applies to its zones, and a zone without `forward` has no upstream servers", () => {
  const { forwards, hosts } = parseServerBlocks(`
    one.example:53, two.example { errors
      forward . 192.0.2.53
    }
    closed.example {
      hosts { 192.0.2.1 a.closed.example }
    }
    closed.example { hosts {
        192.0.2.1 a.closed.example
      }
    }`);
  expect(forwards).toEqual([
    { zone: "one.example", servers: ["192.0.2.53:53"] },
    { zone: "two.example", servers: ["192.0.2.53:53"] },
    { zone: "closed.example", servers: [] },
    { zone: "closed.example", servers: [] },
  ]);
  expect(hosts).toHaveLength(2);
});

test("kubeadm's default Corefile adds no records or rules", () => {
  const corefile = `.:53 {
    errors
    health {
       lameduck 5s
    }
    ready
    kubernetes cluster.local in-addr.arpa ip6.arpa {
       pods insecure
       fallthrough in-addr.arpa ip6.arpa
       ttl 30
    }
    prometheus :9153
    forward . /etc/resolv.conf {
       max_concurrent 1000
    }
    cache 30 {
       disable success cluster.local
       disable denial cluster.local
    }
    loop
    reload
    loadbalance
}`;
  expect(parseServerBlocks(corefile)).toEqual(noRecords);
});

test("k3s's default Corefile adds no records or rules", () => {
  const corefile = `.:53 {
    hosts /etc/coredns/NodeHosts {
      ttl 60
      reload 15s
      fallthrough
    }
    import /etc/coredns/custom/*.override
    forward . /etc/resolv.conf
}
import /etc/coredns/custom/*.server`;
  expect(parseServerBlocks(corefile)).toEqual(noRecords);
});

test("accepts a BOM, CRLF, tabs, a brace on its own line, and CIDRs as zones", () => {
  const { forwards, ignored } = parseServerBlocks(
    "\uFEFFa.example 10.1.0.0/16\r\n{\r\n\tforward . /etc/resolv.conf\r\n}\r\n",
  );
  expect(ignored).toEqual([]);
  expect(forwards).toEqual(
    ["a.example", "1.10.in-addr.arpa"].map((zone) => ({ zone, servers: [hostServersPlaceholder] })),
  );
});

test.each([
  [". {\n forward . 192.0.2.1 tls://192.0.2.2\n}", "tls://192.0.2.2"],
  [". {\n forward . 192.0.2.1 {\n except a.example\n}\n}", "except a.example"],
  [". {\n forward . 192.0.2.1 {\n force_tcp\n}\n}", "force_tcp"],
  [". {\n hosts {\n 192.0.2.300 a.example\n}\n}", "192.0.2.300"],
  [". {\n import common\n}", "cannot be imported"],
  ["(common) {\n log\n}", "not a domain name"],
  ["10.0.0.0/12 {\n log\n}", "reverse zones"],
  ["forward . 192.0.2.1", "expected a server block"],
  ["a.example {\n log", "is not closed"],
])("reports an ignored line in %j", (text, expectedMessage) => {
  expect(parseServerBlocks(text).ignored.map(({ line, reason }) => `${line}: ${reason}`)).toEqual([
    expect.stringContaining(expectedMessage),
  ]);
});

test("comments and invalid lines in a hosts file are skipped", () => {
  expect(parseHostsFile("# nodes\n192.0.2.1 boat\n\nno address\n192.0.2.2\n")).toEqual([
    { address: "192.0.2.1", names: ["boat"] },
  ]);
});
