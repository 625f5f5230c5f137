import { beforeEach, describe, expect, test } from "bun:test";
import { type Answer, decode, encode, type RecordType } from "dns-packet";
import { assert as assertProperty, constant, oneof, property, uint8Array } from "fast-check";
import { VirtualClock } from "../sim/clock.ts";
import { SeededRandom } from "../sim/random.ts";
import type { ClusterRecords, DnsService } from "./cluster_records.ts";
import { formatReply, queryOf } from "./dns.test_support.ts";
import { Forwarder } from "./forwarder.ts";
import { Resolver } from "./resolver.ts";

const ports = [{ name: "", protocol: "tcp", port: 80 }];
const externalNameService = (name: string, target: string): DnsService => ({
  namespace: "default",
  name,
  alias: target,
  ports: [],
  endpoints: [],
});
const manyEndpoints = Array.from({ length: 100 }, (_, n) => ({ address: `10.42.0.${n + 1}` }));
const records: ClusterRecords = {
  domain: "cluster.local",
  addresses: ["10.43.0.10"],
  namespaces: ["default"],
  services: [
    { namespace: "default", name: "web", addresses: ["10.43.0.5"], ports, endpoints: [] },
    { namespace: "default", name: "crowd", ports, endpoints: [{ ports, members: manyEndpoints }] },
    { namespace: "default", name: "few", ports, endpoints: [{ ports, members: manyEndpoints.slice(0, 3) }] },
    externalNameService("inner", "web.default.svc.cluster.local"),
    externalNameService("outer", "www.example.com"),
    externalNameService("one", "other.default.svc.cluster.local"),
    externalNameService("other", "one.default.svc.cluster.local"),
  ],
};

/** The upstream server's records. Other names get NXDOMAIN with a negative TTL of 60 s. */
const upstreamRecords: Answer[] = [
  { name: "www.example.com", type: "CNAME", ttl: 300, data: "host.example.com" },
  { name: "host.example.com", type: "A", ttl: 100, data: "192.0.2.80" },
  { name: "text.example.com", type: "TXT", ttl: 100, data: "x".repeat(250) },
  { name: "text.example.com", type: "TXT", ttl: 100, data: "y".repeat(250) },
  { name: "text.example.com", type: "TXT", ttl: 100, data: "z".repeat(250) },
];
const negativeSoa: Answer = {
  name: "example.com",
  type: "SOA",
  ttl: 3600,
  data: { mname: "ns", rname: "who", serial: 1, refresh: 1, retry: 1, expire: 1, minimum: 60 },
};

function fakeUpstreamReply(query: Uint8Array): Uint8Array {
  const { id = 0, questions = [] } = decode(Buffer.from(query));
  const name = questions[0]?.name.toLowerCase() ?? "";
  const matching = upstreamRecords.filter((record) => record.name === name);
  const answers =
    matching[0]?.type === "CNAME"
      ? upstreamRecords.slice(0, 2)
      : matching.filter(({ type }) => type === questions[0]?.type);
  const flags = matching.length > 0 ? 0 : 3;
  return encode({
    type: "response",
    id,
    flags,
    questions,
    answers,
    authorities: answers.length > 0 ? [] : [negativeSoa],
  });
}

describe("the resolver", () => {
  let clock: VirtualClock;
  let resolver: Resolver;
  let upstreamQueries: string[];

  beforeEach(() => {
    clock = new VirtualClock();
    upstreamQueries = [];
    const exchange = async (server: string, query: Uint8Array) => {
      upstreamQueries.push(`${server} ${decode(Buffer.from(query)).questions?.[0]?.name}`);
      return fakeUpstreamReply(query);
    };
    const forwarder = new Forwarder({ exchange, clock, random: new SeededRandom(1) });
    resolver = new Resolver({ clock, forwarder, servers: () => ["10.43.0.10:53", "192.0.2.53:53"] });
    resolver.setRecords(records, ["10.42.0.0/16", "10.43.0.0/16"]);
  });

  describe("for a Compose service", () => {
    const composeService = (namespace: string, name: string, lastOctet: number, ...networks: string[]): DnsService => ({
      namespace,
      name,
      otherNames: [`${name}.example.com`],
      networks,
      pods: [{ name: `${name}-pod`, address: `10.42.0.${lastOctet}` }],
      addresses: [`10.43.0.${lastOctet}`],
      ports: [],
      endpoints: [],
    });
    // A Compose network with the prefix "shared:" spans namespaces.
    const proxy = composeService("edge", "proxy", 1, "shared:front");
    const otherServices = [
      composeService("shop", "app", 2, "shared:front", "shop_default"),
      composeService("shop", "db", 3, "shop_default"),
      composeService("staging", "db", 4, "shop_default"),
    ];
    const useServices = (services: DnsService[]) =>
      resolver.setRecords({ ...records, namespaces: ["edge", "shop", "staging"], services }, []);
    // Sends a query from the pod at 10.42.0.`lastOctet`. Returns the resolved address, or "SOA" for a negative answer.
    const resolveFromPod = async (name: string, lastOctet: number) => {
      const reply = Promise.resolve(resolver.answer(queryOf(name, "A"), "udp", `10.42.0.${lastOctet}`));
      return formatReply((await clock.complete(reply, 5000)) ?? new Uint8Array())
        .split(/[ ,]+/)
        .at(-1);
    };

    test("resolves short names only within the client's networks", async () => {
      useServices([proxy, ...otherServices]);
      expect([await resolveFromPod("db", 2), await resolveFromPod("db", 4), await resolveFromPod("db", 1)]).toEqual([
        "10.43.0.3",
        "10.43.0.4",
        "SOA",
      ]);
      expect([await resolveFromPod("app", 1), await resolveFromPod("app.edge.svc.cluster.local", 1)]).toEqual([
        "10.43.0.2",
        "10.43.0.2",
      ]);
      expect([
        await resolveFromPod("app", 4),
        await resolveFromPod("app", 99),
        await resolveFromPod("db-pod", 2),
      ]).toEqual(["SOA", "SOA", "10.42.0.3"]);
      expect([await resolveFromPod("app.example.com", 3), await resolveFromPod("app.example.com", 1)]).toEqual([
        "10.43.0.2",
        "SOA",
      ]);
    });

    test("delays the query of a new pod until the pod's address is in the records", async () => {
      useServices([{ ...proxy, pods: [] }, ...otherServices]);
      expect(await resolveFromPod("app.edge.svc.cluster.local", 1)).toBe("SOA");
      clock.schedule(300, () => useServices([proxy, ...otherServices]));
      expect(await resolveFromPod("app.edge.svc.cluster.local", 1)).toBe("10.43.0.2");
    });
  });

  async function resolveName(
    name: string,
    type: RecordType = "A",
    { over: transport = "udp", ...query }: { over?: "udp" | "tcp"; udpBytes?: number; id?: number } = {},
  ): Promise<Uint8Array> {
    const reply = await resolver.answer(queryOf(name, type, query), transport);
    if (reply === undefined) throw new Error("there is no answer");
    return reply.slice();
  }
  const replyText = async (...question: Parameters<typeof resolveName>) =>
    formatReply(await resolveName(...question)).replaceAll(".default.svc.cluster.local", "");

  test("echoes each query's ID and letter case, even from the cache", async () => {
    for (const [id, name] of [
      [1, "Web.default.svc.cluster.local"],
      [2, "Web.default.svc.cluster.local"],
      [3, "web.default.svc.cluster.local"],
      [4, "WWW.example.com"],
      [5, "www.EXAMPLE.com"],
    ] as const) {
      const reply = decode(Buffer.from(await resolveName(name, "A", { id })));
      expect([reply.id, reply.questions?.[0]?.name, reply.answers?.length]).toEqual([id, name, id < 4 ? 1 : 2]);
    }
    expect(upstreamQueries).toEqual(["192.0.2.53:53 WWW.example.com"]);
  });

  test("truncates a response to the UDP size limit, and sends all records over TCP", async () => {
    const name = "crowd.default.svc.cluster.local";
    for (const [options, count, isComplete] of [
      [{}, 28, false],
      [{ udpBytes: 100 }, 28, false],
      [{ udpBytes: 65_000 }, 73, false],
      [{ over: "tcp" }, 100, true],
    ] as const) {
      const reply = await resolveName(name, "A", options);
      const { answers = [], flag_tc: isTruncated } = decode(Buffer.from(reply));
      expect([answers.length, !isTruncated]).toEqual([count, isComplete]);
      if (!isComplete) expect(reply.length).toBeLessThanOrEqual(count < 50 ? 512 : 1232);
    }
    expect(decode(Buffer.from(await resolveName("text.example.com", "TXT")))).toMatchObject({
      flag_tc: true,
      answers: [{ ttl: 100 }],
    });
    expect(await replyText("text.example.com", "TXT", { udpBytes: 1232 })).toMatch(
      /^NOERROR(, [^,]* TXT [^,]*){3}, \+OPT$/,
    );
  });

  test("rotates the endpoints of a headless Service", async () => {
    const addressOrder = async () =>
      (await replyText("few.default.svc.cluster.local"))
        .match(/10\.42\.0\.\d/g)
        ?.join(" ")
        .replaceAll("10.42.0.", "");
    expect([await addressOrder(), await addressOrder(), await addressOrder(), await addressOrder()]).toEqual([
      "1 2 3",
      "2 3 1",
      "3 1 2",
      "1 2 3",
    ]);
  });

  test("applies record changes immediately", async () => {
    expect(await replyText("web.default.svc.cluster.local")).toBe("NOERROR, web A 10.43.0.5");
    expect(await replyText("web.default.svc.cluster.local")).toBe("NOERROR, web A 10.43.0.5");
    resolver.setRecords({ ...records, services: [] }, []);
    expect(await replyText("web.default.svc.cluster.local")).toBe("NXDOMAIN, SOA");
  });

  test("follows an ExternalName inside and outside the cluster, but fails on a loop", async () => {
    expect(await replyText("inner.default.svc.cluster.local")).toBe("NOERROR, inner CNAME web, web A 10.43.0.5");
    const outer = "outer CNAME www.example.com";
    const expectedReply = `NOERROR, ${outer}, www.example.com CNAME host.example.com, host.example.com A 192.0.2.80`;
    expect(await replyText("outer.default.svc.cluster.local")).toBe(expectedReply);
    expect(await replyText("outer.default.svc.cluster.local")).toBe(expectedReply);
    expect(await replyText("outer.default.svc.cluster.local", "CNAME")).toBe(`NOERROR, ${outer}`);
    expect(await replyText("one.default.svc.cluster.local")).toBe("SERVFAIL");
    expect(upstreamQueries).toHaveLength(1);
  });

  test("caches positive and negative upstream responses for their TTL, and counts the TTL down", async () => {
    const ttlsOf = async (name: string) => {
      const { answers = [], authorities = [] } = decode(Buffer.from(await resolveName(name)));
      return [...answers, ...authorities].map((record) => ("ttl" in record ? record.ttl : undefined));
    };
    expect([await ttlsOf("www.example.com"), await ttlsOf("no.example.com")]).toEqual([[300, 100], [3600]]);
    await clock.advance(59_000);
    expect([await ttlsOf("www.example.com"), await ttlsOf("no.example.com")]).toEqual([[241, 41], [3541]]);
    expect(upstreamQueries).toHaveLength(2);
    await clock.advance(2000);
    expect([await ttlsOf("www.example.com"), await ttlsOf("no.example.com")]).toEqual([[239, 39], [3600]]);
    await clock.advance(40_000);
    expect(await ttlsOf("www.example.com")).toEqual([300, 100]);
    expect(upstreamQueries).toHaveLength(4);
  });

  test("forwards each zone to its configured servers, and never forwards a zone without servers", async () => {
    const forwards = [
      { zone: "example.com", servers: ["192.0.2.1:53"] },
      { zone: "deep.example.com", servers: ["192.0.2.2:5353"] },
      { zone: "closed.example", servers: [] },
    ];
    const hosts = [{ address: "192.0.2.9", names: ["nas.closed.example", "nas"] }];
    const aliases = [{ name: "shop.example.com", target: "web.default.svc.cluster.local" }];
    resolver.setRecords({ ...records, forwards, hosts, aliases }, []);
    for (const name of ["a.example.com", "b.deep.example.com", "example.org", "notexample.com"])
      await resolveName(name);
    expect(upstreamQueries).toEqual([
      "192.0.2.1:53 a.example.com",
      "192.0.2.2:5353 b.deep.example.com",
      "192.0.2.53:53 example.org",
      "192.0.2.53:53 notexample.com",
    ]);
    expect(await replyText("nas.closed.example")).toBe("NOERROR, nas.closed.example A 192.0.2.9");
    expect(await replyText("nas", "AAAA")).toBe("NOERROR");
    expect(await replyText("9.2.0.192.in-addr.arpa", "PTR")).toEndWith("PTR nas.closed.example");
    expect(await replyText("other.closed.example")).toBe("NXDOMAIN");
    expect(await replyText("shop.example.com")).toBe("NOERROR, shop.example.com A 10.43.0.5");
    expect(upstreamQueries).toHaveLength(4);
  });

  test("serves a cluster domain under .arpa, and still answers reverse lookups", async () => {
    resolver.setRecords({ ...records, domain: "k8s.home.arpa" }, ["10.43.0.0/16"]);
    expect(await replyText("web.default.svc.k8s.home.arpa")).toEndWith("A 10.43.0.5");
    expect(await replyText("no.default.svc.k8s.home.arpa")).toBe("NXDOMAIN, SOA");
    expect(await replyText("5.0.43.10.in-addr.arpa", "PTR")).toEndWith("PTR web.default.svc.k8s.home.arpa");
    await resolveName("nas.home.arpa");
    expect(upstreamQueries).toEqual(["192.0.2.53:53 nas.home.arpa"]);
  });

  test("follows an ExternalName for any record type, and fails if the target is invalid", async () => {
    const services = [
      externalNameService("text", "text.example.com"),
      externalNameService("long", `${"x".repeat(64)}.example.com`),
    ];
    resolver.setRecords({ ...records, services }, []);
    expect(await replyText("text.default.svc.cluster.local", "TXT", { over: "tcp" })).toMatch(/CNAME(.* TXT ){3}/);
    for (const type of ["A", "CNAME"] as const)
      expect(await replyText("long.default.svc.cluster.local", type)).toBe("SERVFAIL");
  });

  test("copies the DO bit into authoritative, forwarded and cached responses", async () => {
    for (const name of ["web.default.svc.cluster.local", "www.example.com", "www.example.com"])
      for (const isSet of [true, false]) {
        const query = queryOf(name, "A", { udpBytes: 1232 });
        query[query.length - 4] = isSet ? 0x80 : 0;
        const reply = decode(Buffer.from((await resolver.answer(query, "udp")) ?? []));
        expect(reply.additionals).toMatchObject([{ type: "OPT", flag_do: isSet }]);
      }
  });

  test("looks up addresses with and without cluster records", async () => {
    expect(await resolver.lookup("Inner.default.svc.cluster.local.")).toEqual({
      addresses: ["10.43.0.5"],
      ttlSeconds: 5,
    });
    const exchange = async (_: string, query: Uint8Array) => fakeUpstreamReply(query);
    const forwarder = new Forwarder({ exchange, clock, random: new SeededRandom(1) });
    const resolverWithoutRecords = new Resolver({ clock, forwarder, servers: () => ["192.0.2.53:53"] });
    expect(await resolverWithoutRecords.lookup("www.example.com")).toEqual({
      addresses: ["192.0.2.80"],
      ttlSeconds: 100,
    });
    for (const name of ["no.example.com", "a..b"])
      expect(await resolverWithoutRecords.lookup(name)).toEqual({ addresses: [], ttlSeconds: 0 });
  });

  test("returns error codes for invalid queries, and ignores messages that are not queries", async () => {
    const replyToModified = (change: (bytes: Uint8Array) => void, udpBytes?: number) => {
      const query = queryOf("web.default.svc.cluster.local", "A", udpBytes === undefined ? {} : { udpBytes });
      change(query);
      const reply = resolver.answer(query, "udp");
      if (reply instanceof Promise) throw new Error("the query was unexpectedly forwarded");
      return reply && formatReply(reply);
    };
    const setByte = (index: number, value: number) => (bytes: Uint8Array) => void bytes.set([value], index);
    expect(replyToModified(setByte(2, 0x81))).toBeUndefined();
    expect(replyToModified(setByte(2, 0x20))).toBe("NOTIMP");
    expect(replyToModified(setByte(5, 2))).toBe("FORMERR");
    expect(replyToModified(setByte(12, 0xff))).toBe("FORMERR");
    // The CHAOS class, which is used for version queries.
    expect(replyToModified((bytes) => setByte(bytes.length - 1, 3)(bytes))).toBe("REFUSED");
    // An unknown EDNS version gets BADVERS (16). This prints as NOERROR, because the header holds only the low four
    // bits of the code. The upper bits are in the OPT record.
    expect(replyToModified((bytes) => setByte(bytes.length - 5, 1)(bytes), 1232)).toBe("NOERROR, +OPT");
  });

  test("survives arbitrary bytes from clients and upstream servers", async () => {
    const query = queryOf("www.example.com", "A", { udpBytes: 1232 });
    const corruptionsOf = (intact: Uint8Array) =>
      uint8Array({ minLength: 3, maxLength: 3 }).map(([offset = 0, value = 0, length = 0]) => {
        const bytes = intact.slice(0, intact.length - (length > 200 ? length % intact.length : 0));
        if (bytes.length > 0) bytes[offset % bytes.length] = value;
        return bytes;
      });
    const replies: Uint8Array[] = [];
    const forwarder = new Forwarder({
      exchange: async () => replies.pop() ?? query,
      clock,
      random: new SeededRandom(1),
    });
    const fuzzed = new Resolver({ clock, forwarder, servers: () => ["192.0.2.53:53"] });
    fuzzed.setRecords(records, []);
    const anyMessage = oneof(uint8Array({ maxLength: 80 }), corruptionsOf(query), constant(query));
    await assertProperty(
      property(
        anyMessage,
        oneof(uint8Array({ maxLength: 80 }), corruptionsOf(fakeUpstreamReply(query))),
        (message, reply) => {
          replies.push(reply);
          const response = fuzzed.answer(message, "udp");
          if (response instanceof Uint8Array) expect(response.length).toBeLessThanOrEqual(1232);
        },
      ),
      { numRuns: 2000 },
    );
    await clock.advance(5000);
  });
});
