/** What `wherry why` tells after the outages are over, on three servers without alerts. */

import { expect, setDefaultTimeout, test } from "bun:test";
import type { NodeLogs } from "../../../health/logs/node_logs.ts";
import { kubernetesTermsIn } from "../../../lib/kubernetes_terms.test_support.ts";
import { simulationTimeoutMs } from "../../limits.test_support.ts";
import { onSite, type Site, service } from "./site.test_support.ts";

setDefaultTimeout(simulationTimeoutMs);

const minuteMs = 60_000;
const labels = { "traefik.enable": "true", "traefik.http.routers.web.rule": "Host(`shop.example.com`)" };
const why = async (site: Site, flags = "") => (await site.mustRun(`why shop ${flags}`.trim())).replace(/\s+/g, " ");

function setStatus(site: Site, status: number): void {
  for (const { proxy } of site.nodes) proxy.statusAt = () => status;
}

function visit(site: Site, requests: number, serverErrors: number): void {
  const counts = { requests, serverErrors, clientErrors: 0, durations: { 30: requests } };
  site.api.proxy.requests.push({ namespace: "shop", app: "shop", name: "web", atMs: site.sim.clock.now(), ...counts });
}

test("outages are told afterwards, although the leader changed during one and all servers lost power", () =>
  onSite(async (site) => {
    const [n1, , n3] = site.nodes;
    await site.writeCompose({ web: service({ labels, environment: { LEVEL: "$LEVEL" } }) });
    await site.only(n3, () => site.mustRun("deploy -e LEVEL=1"));
    expect(await why(site)).toBe("shop: healthy No problems found. ");
    await site.sleep(40_000);
    expect(await why(site, "--since 1h")).toContain("Uptime: 100%");

    visit(site, 800, 57);
    await site.sleep(4 * minuteMs);
    await site.only(n3, () => site.mustRun("env shop LEVEL=2"));
    await site.sleep(2 * minuteMs);
    setStatus(site, 500);
    await site.sleep(2 * minuteMs);
    site.powerOff(n1);
    await site.sleep(3 * minuteMs);
    expect(await why(site, "--since 1h")).toContain("the server n1 did not report its requests");
    setStatus(site, 200);
    await site.powerOn();
    await site.sleep(4 * minuteMs);

    const text = await why(site);
    expect(text).toMatch(
      /: 57 of 800 requests failed .*: down for [45] min What happened .*release 2 by \S+ \(changed \w+\)/,
    );
    expect(text).toMatch(/answers with status 500 .*the server n1 .*Uptime: \d\d(\.\d+)?% .*\(1 outage, [45] min\)/);
    expect(kubernetesTermsIn(text)).toEqual([]);
    const events = await site.mustRun("events -n shop --since 1h");
    expect(events.match(/AppUnreachable|resolved after \dm.*is down/g)).toEqual([
      "AppUnreachable",
      expect.stringMatching(/after [45]m/),
    ]);

    for (const node of site.nodes) site.powerOff(node);
    await site.sleep(30 * minuteMs);
    await site.powerOn();
    await site.sleep(2 * minuteMs);
    expect(await why(site, "--since 2h")).toMatch(/down for [45] min .*down for 3\d min .*all servers were off/);

    await site.mustRun("remove shop --volumes --yes");
    await site.writeCompose({
      migrate: { image: "nginx:1", command: "sim sleep 40000 exit 0" },
      web: service({ labels, depends_on: { migrate: { condition: "service_completed_successfully" } } }),
    });
    await site.mustRun("deploy");
    expect(await why(site, "--since 2h")).not.toMatch(/down for|failed$|release 2/);
    // The changes that a slow deploy makes late belong to its release too.
    const [release] = JSON.parse(await site.mustRun("why shop --since 2h -o json")).past.incidents;
    expect(release.endMs - release.startMs).toBeGreaterThan(40_000);
  }));

/** The web service has printed one line. */
const oneLine = (text: string): NodeLogs => ({
  add: async () => {},
  save: async () => {},
  run: async () => {},
  free: async () => {},
  async search({ sinceUs, untilUs, app = "", stream, order, distinct }) {
    const lines =
      stream === "requests" || (order === "newest" && distinct) ? [] : [{ app, service: "web", atUs: sinceUs, text }];
    return { lines, hasMore: false, groups: [], gaps: [], untilUs };
  },
});

test("a stop, a start and each kill of a crash loop are told, and so is the past without a quorum", () =>
  onSite(async (site) => {
    const [n1, n2, n3] = site.nodes;
    await n3.stop();
    n3.nodeLogs = oneLine("error: the table is locked");
    await n3.start();
    await site.writeCompose({ web: service({ labels, mem_limit: "64m" }) });
    await site.only(n3, async () => {
      await site.mustRun("deploy");
      await site.sleep(minuteMs);
      await site.mustRun("stop shop");
      visit(site, 98, 43);
      await site.sleep(12_000);
      await site.mustRun("start shop");
    });
    await site.sleep(4 * minuteMs);
    expect(await why(site)).toMatch(
      /43 of 98 requests failed .* stopped web \S+ \S+ started web \S+ web got a new container on the server n3/,
    );

    for (let kills = 0; kills < 6; kills++) {
      n3.docker.kill(site.running("web")[0]?.id ?? "", 137, true);
      await site.until("the restart", () => site.running("web").length > 0);
      await site.sleep(15_000);
    }
    expect(await why(site)).toMatch(/killed 6 times.*down for .*lack of memory \(at least 6 times\) .*Full log/);

    for (const node of [n1, n2]) site.powerOff(node);
    await site.sleep(20_000);
    for (const target of ["shop", "shop/web"]) {
      const { code, text } = await site.run(`logs ${target} --grep locked`);
      expect(text).toMatch(/the table is locked\n.*cannot search the logs on n[12]/s);
      expect(code).toBe(1);
    }
    const { code, text } = await site.run("why shop");
    expect(text).toMatch(/43 of 98 requests failed.*web \| error: the table is locked.*has no quorum/s);
    expect(code).toBe(1);
  }));
