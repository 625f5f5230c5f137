/**
 * Tests `rewrite` and `template` rules. The same cases run against CoreDNS if it is installed (set COREDNS to its
 * path).
 */
import { afterAll, beforeAll, describe, expect, test } from "bun:test";
import { type ChildProcess, spawn } from "node:child_process";
import { createSocket, type Socket } from "node:dgram";
import { once } from "node:events";
import { existsSync, mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { type Answer, decode, encode, type RecordType } from "dns-packet";
import * as fc from "fast-check";
import { freePort } from "../env/real/real.test_support.ts";
import { VirtualClock } from "../sim/clock.ts";
import { SeededRandom } from "../sim/random.ts";
import { parseOverrideDirectives, parseServerBlocks, type StaticRecords } from "./corefile.ts";
import { CustomRules } from "./custom_rules.ts";
import { queryOf } from "./dns.test_support.ts";
import { Forwarder } from "./forwarder.ts";
import { Resolver } from "./resolver.ts";

const rootRules = String.raw`
  rewrite name exact.example a.up.example
  rewrite name prefix old new answer auto
  rewrite name suffix .suffix.example .up.example answer auto
  rewrite name substring middle up answer auto
  rewrite name regex ^(.*)\.auto\.example\.$ {1}.up.example answer auto
  rewrite stop {
    name regex (.*)-(.*)\.block\.example {2}.{1}.up.example
    answer name (.*)\.(.*)\.up\.example {2}-{1}.block.example
  }
  rewrite name regex (.*)\.value\.example {1}.up.example answer name (.*)\.up\.example {1}.value.example answer value (.*)\.up\.example {1}.mapped.example
  rewrite continue name suffix .first.example .second.example answer auto
  rewrite name suffix .second.example .up.example answer auto
  rewrite name regex (.*)\.stop\.example {1}.second.example answer auto
  rewrite name regex (.*)\.templated\.example {1}.wild.example answer auto
  rewrite name regex (.*)\.long\.example {1}{1}.up.example answer auto
  template IN A wild.example {
    answer "{{ .Name }} 60 IN A 192.0.2.7" "{{.Name}} IN A 192.0.2.8"  # two records
  }
  template ANY AAAA wild.example {
    rcode NOERROR
  }
  template IN A ip.example {
    match ^ip-(?P<a>[0-9]*)-(?P<b>[0-9]*)[.]ip[.]example[.]$
    match "^(?P<b>[0-9]+)x(?P<a>[0-9]+)[.]ip[.]example[.]$"
    answer "{{ .Name }} 1m {{ .Class }} {{ .Type }} 10.0.{{ .Group.a }}.{{ index .Group \"b\" }}"
    fallthrough
  }
  template ANY ANY blocked.example {
    rcode NXDOMAIN
    authority "{{ .Zone }} 60 IN SOA ns.{{ .Zone }} hostmaster.{{ .Zone }} (1 60 60 60 60)"
  }
  template IN ANY cname.example {
    match ^([^.]+)\.cname
    answer "{{ .Name }} 60 IN CNAME {{ index .Match 1 }}.up.example"
  }
  template IN MX mail.example {
    answer "{{ .Name }} 60 IN MX 10 mx.{{ .Zone }}"
    additional "mx.{{ .Zone }} 60 IN A 192.0.2.25"
  }
  template IN TXT mail.example {
    answer "{{ .Name }} 60 IN TXT \"v=spf1 # -all\" second"
  }
  template IN SRV mail.example {
    answer "{{ .Name }} 60 IN SRV 1 2 993 mx.mail.example."
  }
  template IN A refused.example {
    rcode REFUSED
  }`;

const corefile = (port: number, upstream: string) => `.:${port} {
  bind 127.0.0.1${rootRules}
  forward . ${upstream}
}
own.wild.example:${port} {
  bind 127.0.0.1
  rewrite name exact a.own.wild.example b.up.example
  forward . ${upstream}
}`;

const cases: [name: string, type: RecordType, expected: string][] = [
  ["exact.example", "A", "NOERROR; exact.example 30 A 192.0.2.12"],
  ["EXACT.example", "A", "NOERROR; exact.example 30 A 192.0.2.12"],
  ["sub.exact.example", "A", "NXDOMAIN"],
  ["old.up.example", "A", "NOERROR; old.up.example 30 A 192.0.2.14"],
  ["oldest.up.example", "A", "NOERROR; oldest.up.example 30 A 192.0.2.17"],
  ["abc.suffix.example", "A", "NOERROR; abc.suffix.example 30 A 192.0.2.14"],
  ["abc.middle.example", "A", "NOERROR; abc.middle.example 30 A 192.0.2.14"],
  ["a.b.auto.example", "A", "NOERROR; a.b.auto.example 30 A 192.0.2.14"],
  ["a.auto.example", "MX", "NOERROR; a.auto.example 30 MX 5 mx.a.auto.example"],
  ["a.auto.example", "TXT", "NOERROR; a.auto.example 30 TXT a.up.example"],
  ["www.auto.example", "A", "NOERROR; www.auto.example 30 CNAME cdn.example; cdn.example 30 A 192.0.2.1"],
  ["a.auto.example.other", "A", "NXDOMAIN"],
  ["one-two.block.example", "TXT", "NOERROR; one-two.block.example 30 TXT two.one.up.example"],
  ["a.value.example", "MX", "NOERROR; a.value.example 30 MX 5 mx.a.mapped.example"],
  ["a.stop.example", "A", "NXDOMAIN"],
  ["a.templated.example", "A", "NOERROR; a.templated.example 60 A 192.0.2.7; a.templated.example 3600 A 192.0.2.8"],
  [`${"x".repeat(40)}.long.example`, "A", "SERVFAIL"],
  ["A.b.wild.example", "A", "NOERROR; a.b.wild.example 60 A 192.0.2.7; a.b.wild.example 3600 A 192.0.2.8"],
  ["a.wild.example", "AAAA", "NOERROR"],
  ["a.wild.example", "TXT", "NXDOMAIN"],
  ["notwild.example", "A", "NXDOMAIN"],
  ["ip-1-2.ip.example", "A", "NOERROR; ip-1-2.ip.example 60 A 10.0.1.2"],
  ["1x2.ip.example", "A", "NOERROR; 1x2.ip.example 60 A 10.0.2.1"],
  ["ip-1-999.ip.example", "A", "SERVFAIL"],
  ["other.ip.example", "A", "NXDOMAIN"],
  [
    "ads.blocked.example",
    "TXT",
    "NXDOMAIN; blocked.example 60 SOA ns.blocked.example hostmaster.blocked.example 1 60 60 60 60",
  ],
  ["a.cname.example", "A", "NOERROR; a.cname.example 60 CNAME a.up.example; a.up.example 30 A 192.0.2.12"],
  ["mail.example", "MX", "NOERROR; mail.example 60 MX 10 mx.mail.example; mx.mail.example 60 A 192.0.2.25"],
  ["mail.example", "TXT", "NOERROR; mail.example 60 TXT v=spf1 # -all second"],
  ["_imaps._tcp.mail.example", "SRV", "NOERROR; _imaps._tcp.mail.example 60 SRV 1 2 993 mx.mail.example"],
  ["refused.example", "A", "REFUSED"],
  ["a.own.wild.example", "TXT", "NOERROR; a.own.wild.example 30 TXT b.up.example"],
  ["b.own.wild.example", "A", "NXDOMAIN"],
];

/**
 * A fake upstream server for all names under up.example. The last byte of each A record is the length of the queried
 * name.
 */
function fakeUpstreamReply(query: Uint8Array): Buffer {
  const { id = 0, questions = [] } = decode(Buffer.from(query));
  const name = questions[0]?.name.toLowerCase() ?? "";
  const records: Answer[] = [
    { name, ttl: 30, type: "A", data: `192.0.2.${name.length}` },
    { name, ttl: 30, type: "MX", data: { preference: 5, exchange: `mx.${name}` } },
    { name, ttl: 30, type: "TXT", data: name },
  ];
  const chain: Answer[] = [
    { name, ttl: 30, type: "CNAME", data: "cdn.example" },
    { name: "cdn.example", ttl: 30, type: "A", data: "192.0.2.1" },
  ];
  if (!name.endsWith(".up.example")) return encode({ type: "response", id, flags: 3, questions });
  const answers = name.startsWith("www.") ? chain : records.filter(({ type }) => type === questions[0]?.type);
  return encode({ type: "response", id, questions, answers });
}

function describeReply(reply: Uint8Array): string {
  const { answers = [], authorities = [], additionals = [], ...head } = decode(Buffer.from(reply));
  const records = [...answers, ...authorities, ...additionals].flatMap((record) => {
    if (record.type === "OPT") return [];
    const data = typeof record.data === "string" ? record.data : Object.values(record.data).join(" ");
    return `${record.name.toLowerCase()} ${record.ttl} ${record.type} ${data}`;
  });
  return ["rcode" in head ? head.rcode : "", ...records].join("; ");
}

function createResolver(records: StaticRecords) {
  const clock = new VirtualClock();
  const queriedServers: string[] = [];
  const exchange = async (server: string, query: Uint8Array) => {
    queriedServers.push(server);
    return fakeUpstreamReply(query);
  };
  const forwarder = new Forwarder({ exchange, clock, random: new SeededRandom(1) });
  const resolver = new Resolver({ clock, forwarder, servers: () => ["192.0.2.53:53"] });
  const ports = [{ name: "", protocol: "tcp", port: 80 }];
  const services = [{ namespace: "default", name: "web", addresses: ["10.43.0.5"], ports, endpoints: [] }];
  resolver.setRecords(
    { domain: "cluster.local", addresses: ["10.43.0.10"], namespaces: ["default"], services, ...records },
    [],
  );
  const resolveName = async (name: string, type: RecordType = "A") =>
    describeReply((await resolver.answer(queryOf(name, type), "udp")) ?? new Uint8Array());
  return { resolveName, queriedServers };
}

describe("Wherry", () => {
  const records = parseServerBlocks(corefile(53, "192.0.2.54"));
  const { resolveName } = createResolver(records);

  test("accepts every rule", () => {
    expect([...records.ignored, ...new CustomRules(records.rules).rejected]).toEqual([]);
  });

  // Each name is resolved three times, so that the caches serve the later queries.
  test.each(cases)("%s %s", async (name, type, expected) => {
    expect(
      [await resolveName(name, type), await resolveName(name, type), await resolveName(name, type)].map(sortedRecords),
    ).toEqual(new Array(3).fill(sortedRecords(expected)));
  });

  test("chains `rewrite continue` rules and restores the original name in the response", async () => {
    expect(await resolveName("a.first.example", "TXT")).toBe("NOERROR; a.first.example 30 TXT a.up.example");
  });

  test("returns SERVFAIL if a name is in a template's zone but matches none of its patterns", async () => {
    expect(await resolveName("cname.example")).toBe("SERVFAIL");
  });
});

const sortedRecords = (text: string) => text.split("; ").sort();

const coredns = process.env.COREDNS ?? "/opt/k8s/bin/coredns";
describe.skipIf(!existsSync(coredns))("CoreDNS (needs coredns at the path in COREDNS)", () => {
  let directory: string;
  let child: ChildProcess;
  let upstreamSocket: Socket;
  let port: number;

  async function bindSocket(): Promise<Socket> {
    const socket = createSocket("udp4").bind(0, "127.0.0.1");
    await once(socket, "listening");
    return socket;
  }

  beforeAll(async () => {
    upstreamSocket = await bindSocket();
    upstreamSocket.on("message", (query, from) =>
      upstreamSocket.send(fakeUpstreamReply(query), from.port, from.address),
    );
    // CoreDNS also listens on TCP, where another test's connection may hold a port that the kernel picks for UDP.
    port = await freePort();
    directory = mkdtempSync(join(tmpdir(), "coredns-"));
    writeFileSync(join(directory, "Corefile"), corefile(port, `127.0.0.1:${upstreamSocket.address().port}`));
    child = spawn(coredns, [], { cwd: directory, stdio: ["ignore", "pipe", "inherit"] });
    await new Promise((resolve, reject) => {
      child.stdout?.on("data", (text: Buffer) => text.includes("CoreDNS-") && resolve(undefined));
      child.on("exit", () => reject(new Error("CoreDNS exited")));
    });
  });

  afterAll(() => {
    child.kill("SIGKILL");
    upstreamSocket.close();
    rmSync(directory, { recursive: true });
  });

  test.each(cases)("%s %s", async (name, type, expected) => {
    // One socket per query, because CoreDNS sends some errors twice.
    const client = await bindSocket();
    client.send(queryOf(name, type), port, "127.0.0.1");
    const [reply] = await once(client, "message").finally(() => client.close());
    expect(describeReply(reply)).toBe(expected);
  });
});

test("a query that is rewritten to a Service is answered under its original name, even without an `answer` option", async () => {
  const { resolveName, queriedServers } = createResolver(
    parseOverrideDirectives(String.raw`rewrite name regex .*\.lan web.default.svc.cluster.local`),
  );
  expect(await resolveName("shop.lan")).toBe("NOERROR; shop.lan 5 A 10.43.0.5");
  expect(await resolveName("shop.lan", "AAAA")).toStartWith("NOERROR; cluster.local 5 SOA");
  expect(queriedServers).toEqual([]);
});

test("a rewritten query is forwarded to the upstream servers of the block that rewrote it", async () => {
  const { resolveName, queriedServers } = createResolver(
    parseServerBlocks(`a.example {
      rewrite name suffix a.example up.example
      forward . 192.0.2.1
    }
    b.example {
      rewrite name regex .* web.default.svc.cluster.local
      forward . 10.43.0.10
    }`),
  );
  expect(await resolveName("x.a.example")).toBe("NOERROR; x.a.example 30 A 192.0.2.12");
  expect(await resolveName("x.up.example")).toBe("NOERROR; x.up.example 30 A 192.0.2.12");
  expect(await resolveName("x.b.example")).toBe("NOERROR; x.b.example 5 A 10.43.0.5");
  expect(queriedServers).toEqual(["192.0.2.1:53", "192.0.2.53:53"]);
});

test("in a zone without `forward`, only names that match no template get NXDOMAIN", async () => {
  const { resolveName } = createResolver(
    parseServerBlocks(`lan {
      template IN A {
        match ^ip(?P<hex>..)[.]
        answer "{{ .Name }} 60 IN A 10.0.0.{{ parseInt .Group.hex 16 8 }}"
        fallthrough
      }
    }`),
  );
  expect(await resolveName("ipff.lan")).toBe("NOERROR; ipff.lan 60 A 10.0.0.255");
  expect([
    await resolveName("ipff.lan", "AAAA"),
    await resolveName("ipfg.lan"),
    await resolveName("other.lan"),
  ]).toEqual(["NOERROR", "SERVFAIL", "NXDOMAIN"]);
});

test("a template's CNAME to itself fails instead of looping", async () => {
  const { resolveName } = createResolver(
    parseOverrideDirectives('template IN A lan {\nanswer "{{ .Name }} 60 IN CNAME a.lan"\n}'),
  );
  expect(await resolveName("b.lan")).toBe("SERVFAIL");
});

test("a pattern that would cause catastrophic backtracking is evaluated quickly", async () => {
  const { resolveName } = createResolver(parseOverrideDirectives("rewrite name regex ^(([a.]+)+)+b$ a.up.example"));
  expect(await resolveName(new Array(4).fill("a".repeat(60)).join("."))).toBe("NXDOMAIN");
});

test.each([
  ["rewrite type ANY HINFO", 'only "rewrite name"'],
  ["rewrite name a.example", "are required"],
  ["rewrite name glob a b", "is not one of"],
  ["rewrite name a..example b", "not a domain name"],
  ["rewrite name regex (?=a) b", "error parsing regexp"],
  ["rewrite name regex (a) {2}.b", "no group {2}"],
  ["rewrite name regex a b answer ttl 5", '"answer" takes'],
  ["rewrite name regex a b auto", 'expected "answer"'],
  [`rewrite name regex ${"[a-z]{1000}".repeat(11)} b`, "too large"],
  ["template CH TXT", "class must be"],
  ["template IN LOC", '"LOC" is not supported'],
  ["template IN A {\nederror 21\n}", '"ederror" is not supported'],
  ["template IN A {\nrcode NOPE\n}", '"rcode" takes'],
  ['template IN A {\nanswer "{{ .Name }} 60 IN A {{ .Remote }}"\n}', "{{ .Remote }} is not supported"],
  ['template IN A {\nanswer "{{ .Name }} 60 IN A 192.0.2"\n}', "not an IPv4 address"],
  ['template IN A {\nanswer "{{ .Name }} 60 IN A {{ .Group.a }}"\n}', "has a group a"],
  ['template IN A {\nanswer "{{ .Name 60 IN A 192.0.2.1"\n}', "is not closed"],
  ['template IN CAA {\nanswer "{{ .Name }} 60 IN CAA 0 issue x"\n}', "one of the types"],
])("%j is rejected with its reason, and other rules still apply", async (text, reason) => {
  const records = parseOverrideDirectives(`${text}\nrewrite name suffix .lan .up.example`);
  expect(new CustomRules(records.rules).rejected.map((one) => one.reason)).toEqual([expect.stringContaining(reason)]);
  expect(await createResolver(records).resolveName("a.lan")).toBe("NOERROR; a.lan 30 A 192.0.2.12");
});

test("the server responds even with a corrupted configuration", async () => {
  const valid = corefile(53, "192.0.2.54");
  const piece = fc.oneof(fc.string({ maxLength: 3, unit: "binary" }), fc.constantFrom(...'{}"\\\n .(#', "{{", "{9}"));
  const edits = fc.array(fc.tuple(fc.nat(valid.length), fc.nat(8), piece), { minLength: 1, maxLength: 20 });
  await fc.assert(
    fc.asyncProperty(edits, async (changes) => {
      const text = changes.reduce(
        (all, [at, deletedCount, insertion]) => all.slice(0, at) + insertion + all.slice(at + deletedCount),
        valid,
      );
      const { resolveName } = createResolver(parseServerBlocks(text));
      for (const [name, type] of cases) expect(await resolveName(name, type)).toMatch(/^[A-Z]+(;|$)/);
    }),
    { seed: 21, numRuns: 40 },
  );
});
