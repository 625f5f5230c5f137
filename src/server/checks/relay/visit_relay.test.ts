import { expect, test } from "bun:test";
import type { NodeRpcClient } from "../../../cluster/rpc/operation.ts";
import { realClock } from "../../../env/real/clock.ts";
import { realRandom } from "../../../env/real/random.ts";
import { relayFindings } from "../../../health/diagnosis/findings/relay_findings.ts";
import type { Dialer } from "../../../node/host.ts";
import { tokenHeader } from "../../../wherry_api/networking/checks.ts";
import type { RelayLinkStatus } from "../../../wherry_api/networking/relay.ts";
import { type VisitOptions, visitRelay } from "./visit_relay.ts";

const ip = "203.0.113.9";
const nodeIp = "192.168.1.20";
const relay = { address: "relay.example", ips: [ip], publicKey: "", protocols: [1], version: "", claim: "" };
const linked: RelayLinkStatus = { isConnected: true, closedPorts: [] };
const refused: RelayLinkStatus = { isConnected: false, problem: "the relay refuses the key", closedPorts: [] };

interface World {
  /** A server without a status does not answer. */
  readonly links?: readonly (RelayLinkStatus | undefined)[];
  readonly closedPorts?: readonly number[];
  /** Visits that fail, as "ADDRESS NAME". */
  readonly dropped?: readonly string[];
  readonly isPort80Foreign?: boolean;
  readonly domains?: readonly string[];
  readonly isActive?: boolean;
}

async function visit({ links = [linked], domains = ["a.example", "b.example"], isActive = true, ...world }: World) {
  const connect = async (_address: string, port: number) => {
    if (world.closedPorts?.includes(port)) throw new Error("connection refused");
    return { close() {} };
  };
  const call = async (name: string) => ({ link: links[Number(name.slice(1))] ?? (await Promise.reject("down")) });
  const options: VisitOptions = {
    clock: realClock,
    random: realRandom,
    nodeIp,
    serverNames: () => links.map((_, index) => `n${index}`),
    // Safe casts: the check only closes a connection, and calls one operation.
    dialer: { connect: connect as unknown as Dialer["connect"] },
    nodeRpc: { call: call as NodeRpcClient["call"] },
    http: {
      async fetch(url, init) {
        const { hostname, pathname, protocol } = new URL(url);
        if (world.dropped?.includes(`${hostname} ${init?.tls?.serverName}`)) throw new Error("connection reset");
        if (world.isPort80Foreign && protocol === "http:") return new Response("Welcome to nginx!");
        return new Response("", { headers: { [tokenHeader]: pathname.slice(1) } });
      },
    },
  };
  const published = { domains: domains.map((domain) => ({ domain })), ports: [], isApiPublished: false };
  const report = await visitRelay(options, { relay, isActive, published }, relay);
  return { report, findings: relayFindings(report).map(({ severity, finding }) => `${severity}: ${finding}`) };
}

test("a working relay has no finding, also before anything is published", async () => {
  const { report, findings } = await visit({ domains: [] });
  expect(report.ports).toEqual([{ port: 80 }, { port: 443 }]);
  expect(findings).toEqual([]);
  expect((await visit({})).report.domains).toEqual([{ domain: "a.example" }, { domain: "b.example" }]);
});

test("each fault is one finding, which names its cause", async () => {
  const busyPort = { ...linked, closedPorts: [{ port: 1883, problem: "in use" }] };
  const cases: [World, RegExp][] = [
    [{ links: [refused] }, /^high: no server has a link to the relay relay.example: the relay refuses the key$/],
    [{ links: [refused], domains: [] }, /^medium: no server has a link/],
    [{ links: [refused], closedPorts: [80, 443] }, /^high: no server .* firewall allows TCP port 443$/],
    [{ closedPorts: [443] }, /^high: port 443 of the relay .* connection refused/],
    [{ closedPorts: [80] }, /^medium: port 80 of the relay .* firewall allows TCP port 80$/],
    [{ isPort80Foreign: true }, /^medium: port 80 .* does not come from the cluster/],
    [{ dropped: [`${ip} a.example`, `${ip} b.example`] }, /^high: .* a.example and b.example: connection reset/],
    [{ links: [busyPort] }, /^high: .* cannot open the published port 1883: in use/],
    [{ links: [linked, refused] }, /^medium: .* has no link from n1/],
    [{ isActive: false }, /^medium: this cluster was restored/],
  ];
  for (const [world, text] of cases) expect((await visit(world)).findings).toEqual([expect.stringMatching(text)]);
});

test("a server that is down, and a domain that also fails at home, are not faults of the relay", async () => {
  expect((await visit({ links: [linked, undefined] })).findings).toEqual([]);
  expect((await visit({ dropped: [`${ip} a.example`, `${nodeIp} a.example`] })).findings).toEqual([]);
});
