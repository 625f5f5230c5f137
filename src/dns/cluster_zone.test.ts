import { describe, expect, test } from "bun:test";
import type { RecordType } from "dns-packet";
import type { ClusterRecords } from "./cluster_records.ts";
import { ClusterZone } from "./cluster_zone.ts";
import { formatReply, queryOf } from "./dns.test_support.ts";
import { readQuery, writeReply } from "./message.ts";

const http = { name: "http", protocol: "tcp", port: 80 };
const unnamedEndpoints = {
  ports: [{ ...http, port: 8080 }],
  members: [{ address: "10.42.0.14" }, { address: "10.42.0.15" }],
};
const namedEndpoints = {
  ...unnamedEndpoints,
  members: [{ address: "10.42.0.14", hostname: "front" }, { address: "10.42.0.15" }],
};
const records: ClusterRecords = {
  domain: "cluster.local",
  addresses: ["10.43.0.10"],
  namespaces: ["default", "empty"],
  services: [
    {
      namespace: "default",
      name: "web",
      addresses: ["10.43.0.5"],
      ports: [http, { name: "talk", protocol: "udp", port: 53 }],
      endpoints: [unnamedEndpoints],
    },
    // "head", "portless" and "nobody" are headless Services. "six" has an IPv6 cluster IP.
    { namespace: "default", name: "head", ports: [http], endpoints: [namedEndpoints] },
    { namespace: "default", name: "portless", ports: [], endpoints: [{ ...unnamedEndpoints, ports: [] }] },
    { namespace: "default", name: "nobody", ports: [http], endpoints: [] },
    { namespace: "default", name: "six", addresses: ["fd00::5"], ports: [http], endpoints: [] },
  ],
};

/**
 * Returns the formatted reply, without the namespace and cluster suffix. Returns "elsewhere" if the zone leaves the
 * query to another resolver.
 */
function resolveName(name: string, type: RecordType = "A"): string {
  const zone = new ClusterZone(records, { networks: ["10.42.0.0/16", "10.43.0.0/16"], serial: 1 });
  const query = readQuery(queryOf(name, type));
  if (query === undefined || "code" in query) throw new Error("the query cannot be read");
  const answer = zone.answer(query.name, query.type);
  if (answer === undefined || "alias" in answer) return "elsewhere";
  return formatReply(writeReply(query, answer, 65_535))
    .replaceAll(".svc.cluster.local", "")
    .replaceAll(".default", "");
}

/** The expected answers are those of CoreDNS 1.12 in a Kubernetes 1.34 cluster. */
describe("the cluster zone", () => {
  test("resolves a Service to its cluster IP, ignoring case", () => {
    expect(resolveName("web.default.svc.cluster.local")).toBe("NOERROR, web A 10.43.0.5");
    expect(resolveName("WEB.Default.svc.CLUSTER.local")).toContain("A 10.43.0.5");
    expect(resolveName("six.default.svc.cluster.local", "AAAA")).toBe("NOERROR, six AAAA fd00::5");
  });

  test("resolves a headless Service to its ready endpoints, and resolves each endpoint by name", () => {
    expect(resolveName("head.default.svc.cluster.local")).toBe("NOERROR, head A 10.42.0.14, head A 10.42.0.15");
    expect(resolveName("front.head.default.svc.cluster.local")).toBe("NOERROR, front.head A 10.42.0.14");
    expect(resolveName("10-42-0-15.head.default.svc.cluster.local")).toBe("NOERROR, 10-42-0-15.head A 10.42.0.15");
    expect(resolveName("10-42-0-14.web.default.svc.cluster.local")).toBe("NOERROR, 10-42-0-14.web A 10.42.0.14");
    expect(resolveName("portless.default.svc.cluster.local")).toBe(
      "NOERROR, portless A 10.42.0.14, portless A 10.42.0.15",
    );
  });

  test("has SRV records by port, with addresses in the additional section", () => {
    expect(resolveName("_http._tcp.web.default.svc.cluster.local", "SRV")).toBe(
      "NOERROR, SRV 100 80 web, +web A 10.43.0.5",
    );
    expect(resolveName("web.default.svc.cluster.local", "SRV")).toBe(
      "NOERROR, SRV 50 80 web, SRV 50 53 web, +web A 10.43.0.5",
    );
    expect(resolveName("_http._tcp.head.default.svc.cluster.local", "SRV")).toBe(
      "NOERROR, SRV 50 8080 front.head, SRV 50 8080 10-42-0-15.head, +front.head A 10.42.0.14, +10-42-0-15.head A 10.42.0.15",
    );
    expect(resolveName("_talk._tcp.web.default.svc.cluster.local", "SRV")).toBe("NXDOMAIN, SOA");
    expect(resolveName("portless.default.svc.cluster.local", "SRV")).toBe("NOERROR, SOA");
  });

  test("answers NOERROR if the name exists but has no record of the requested type, and NXDOMAIN if the name does not exist", () => {
    for (const name of ["web.default.svc", "default.svc", "empty.svc", "svc", "pod", "default.pod"])
      expect([name, resolveName(`${name}.cluster.local`, "AAAA")]).toEqual([name, "NOERROR, SOA"]);
    expect(resolveName("cluster.local")).toBe("NOERROR, SOA");
    for (const name of ["nope.default.svc", "nobody.default.svc", "none.svc", "none.pod", "x.y", "a.b.web.default.svc"])
      expect([name, resolveName(`${name}.cluster.local`)]).toEqual([name, "NXDOMAIN, SOA"]);
  });

  test("resolves pod names of the form 1-2-3-4.NAMESPACE.pod", () => {
    expect(resolveName("1-2-3-4.default.pod.cluster.local")).toContain("A 1.2.3.4");
    expect(resolveName("fd00--1.default.pod.cluster.local", "AAAA")).toContain("AAAA fd00::1");
    expect(resolveName("1-2-3.default.pod.cluster.local")).toBe("NXDOMAIN, SOA");
    expect(resolveName("1-2-3-4.none.pod.cluster.local")).toBe("NXDOMAIN, SOA");
  });

  test("answers reverse lookups for Services and endpoints, and leaves other addresses to the upstream servers", () => {
    expect(resolveName("5.0.43.10.in-addr.arpa", "PTR")).toContain("PTR web");
    expect(resolveName("14.0.42.10.in-addr.arpa", "PTR")).toMatch(/^NOERROR, [^ ]+ PTR front.head, /);
    expect(resolveName("99.0.42.10.in-addr.arpa", "PTR")).toBe("NXDOMAIN, SOA");
    expect(resolveName("1.2.0.192.in-addr.arpa", "PTR")).toBe("elsewhere");
    expect(resolveName("example.com")).toBe("elsewhere");
  });

  test("serves its schema version, NS and SOA records, and refuses zone transfers", () => {
    expect(resolveName("dns-version.cluster.local", "TXT")).toBe("NOERROR, dns-version.cluster.local TXT 1.1.0");
    expect(resolveName("cluster.local", "NS")).toContain("ns.dns.cluster.local A 10.43.0.10");
    expect(resolveName("cluster.local", "SOA")).toBe("NOERROR, SOA");
    expect(resolveName("cluster.local", "AXFR")).toBe("REFUSED");
  });
});
