/** Tests the three ways of docs/guides/high-availability.md for visitors to reach a server that is up. */
import assert from "node:assert/strict";
import { eventually } from "../../e2e/support/command.ts";
import { DocPage } from "../../e2e/support/doc_page.ts";
import type { SystemdHost } from "../../e2e/support/systemd_host.ts";
import type { Visitor } from "../visitor.ts";
import { installServers } from "./install_servers.ts";
import { loadBalancerAddress } from "./internet.ts";
import type { Lab, Stages } from "./lab.ts";

const floatingAddress = "192.0.2.10";
const [floating, records, balanced] = ["floating.example.com", "records.example.com", "balanced.example.com"];
/** A certificate is renewed after half of this time. */
const certificateSeconds = 90;
const allAreUp = "3 of 3 voting members connected";
const addressesOf = (hosts: readonly SystemdHost[]) => hosts.map(({ address }) => address);

/** A request that is on its way to a server when that is lost gets no answer, so the visitor soon tries again. */
const visitorOf = (lab: Lab, domain: string, address: string): Visitor =>
  Object.assign(lab.visitor(domain, address), { timeoutSeconds: 5 });

/** curl tries the addresses of `records` in the order of `hosts`. */
function visitorsOf(lab: Lab, hosts: readonly SystemdHost[] = lab.hosts): Visitor[] {
  const addresses = {
    [floating]: floatingAddress,
    [records]: addressesOf(hosts).join(),
    [balanced]: loadBalancerAddress,
  };
  return Object.entries(addresses).map(([domain, address]) => visitorOf(lab, domain, address));
}

/** Resolves to the time of the first of ten answers in a row, which have passed through every server in use. */
function untilSteady(visitor: Visitor): Promise<number> {
  const answersTenTimes = async () => {
    await visitor.read("/");
    const firstMs = Date.now();
    for (let count = 1; count < 10; count++) await visitor.read("/");
    return firstMs;
  };
  return eventually(`${visitor.origin} to answer`, answersTenTimes, 45_000);
}

async function untilIssuedAfter(visitor: Visitor, sinceMs: number): Promise<void> {
  const isNew = async () => {
    const { fromMs, untilMs } = await visitor.certificateDates();
    return fromMs > sinceMs && untilMs - fromMs <= certificateSeconds * 1000;
  };
  await eventually(`a new certificate for ${visitor.origin}`, isNew, 2 * certificateSeconds * 1000);
}

/** A validation that has met the lost server, in any of the three ways, is retried by hand, as the TLS guide says. */
async function setRecords(lab: Lab, hosts: readonly SystemdHost[]): Promise<void> {
  await lab.internet.point(records, addressesOf(hosts));
  await lab.run(
    hosts[0] ?? assert.fail(),
    "wherry annotate ingress records balanced floating wherry.io/tls-retry=$(date +%s) --overwrite",
  );
}

const lose = (index: 0 | 1 | 2) => async (lab: Lab) => {
  const lost = lab.hosts[index];
  const others = lab.hosts.filter((host) => host !== lost);
  const heldAddress = (await lost.run("ip -o address")).includes(`${floatingAddress}/`);
  const cutMs = Date.now();
  await lost.cutPower(lab.network);
  const offMs = Date.now();
  const measure = async (visitor: Visitor) =>
    console.log(
      `   ${visitor.origin} answers ${Math.round(((await untilSteady(visitor)) - cutMs) / 1000)} s after the loss`,
    );
  await Promise.all(visitorsOf(lab, [lost, ...others]).map(measure));
  await setRecords(lab, others);
  await Promise.all(visitorsOf(lab, others).map((visitor) => untilIssuedAfter(visitor, offMs + 5000)));
  console.log(
    `   every certificate was renewed without ${lost.name}${heldAddress ? ", which held the floating address" : ""}`,
  );
  await lost.create(lab.network);
  await lab.untilStatus(others[0] ?? assert.fail(), allAreUp);
  await setRecords(lab, lab.hosts);
};

export const visitorStages: Stages = {
  install: (lab) => installServers(lab, { "nginx:1.27": "nginx:1.27" }),

  async "set-up"(lab) {
    const guide = new DocPage("guides/high-availability");
    const proxyProtocol = guide.inline("PROXY_PROTOCOL_FROM", { ADDRESS: loadBalancerAddress });
    await lab.internet.startCa(certificateSeconds);
    await lab.internet.startLoadBalancer(new DocPage("reference/high-availability").block("httpchk"));
    for (const host of lab.hosts) {
      const settings = `WHERRY_API_ADDRESS=${floatingAddress} ${proxyProtocol}`;
      await lab.run(host, `printf '%s\\n' ${settings} >>/etc/default/wherry; systemctl restart wherry`);
      await lab.untilStatus(host, allAreUp);
    }
  },

  async serve(lab) {
    const [first] = lab.hosts;
    await lab.run(first, "wherry create deployment web --image=nginx:1.27 --port=80 --replicas=3");
    const startMs = Date.now();
    for (const { origin, address } of visitorsOf(lab)) {
      const { host } = new URL(origin);
      await lab.internet.point(host, address.split(","));
      await lab.run(first, `wherry expose web --name ${host.split(".")[0]} --host ${host} --tls auto`);
    }
    await Promise.all(visitorsOf(lab).map((visitor) => untilIssuedAfter(visitor, startMs - 1000)));
    await lab.untilStatus(first, `, if ${loadBalancerAddress} leads to a server that is up`);
    // Only the PROXY header tells a server that the visitor is not the load balancer.
    await lab.run(
      first,
      "wherry annotate ingress balanced nginx.ingress.kubernetes.io/denylist-source-range=192.0.2.9",
    );
    await Promise.all(visitorsOf(lab).map(untilSteady));
  },

  async "cut-off"(lab) {
    const [first, , last] = lab.hosts;
    const statusOf = (port: number, path: string) =>
      lab.network.inside(
        "curl",
        "-s",
        "--noproxy",
        "*",
        "-o",
        "/dev/null",
        "-w",
        "%{http_code}",
        `http://${last.address}:${port}${path}`,
      );
    await lab.internet.whileCutOff(last.address, async () => {
      await eventually("the health check to fail", async () => (await statusOf(10256, "/readyz")) === "503");
      assert.equal(await statusOf(10256, "/healthz"), "200");
      await untilSteady(visitorOf(lab, balanced, loadBalancerAddress));
    });
    await eventually("the health check to pass", async () => (await statusOf(10256, "/readyz")) === "200");
    await lab.untilStatus(first, allAreUp);
  },

  "lose-1": lose(0),
  "lose-2": lose(1),
  "lose-3": lose(2),
};
