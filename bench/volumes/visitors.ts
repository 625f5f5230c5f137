/** Measures what a site's visitor sees during a conversion to failover, the loss of each server, and a drain. */
import { mkdirSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import type { SurvivalReport } from "../../src/wherry_api/cluster/survival.ts";
import type { DockerInNamespace } from "../../test/e2e/support/docker_in_namespace.ts";
import { type TimedResponse, underHttpLoad } from "../../test/e2e/support/http_load.ts";
import { until, volumeOf, wherry } from "../../test/e2e/support/volume_cluster.ts";
import { median } from "../stats.ts";
import { clear, onFirstServer, type Setup } from "./setup.ts";

const domain = "site.home.arpa";
const page = "the site's data";
const service = (script: string) => ({
  image: "busybox:1.36",
  restart: "always",
  expose: ["80"],
  command: ["sh", "-c", `${script}; trap exit TERM; sleep 86400 & wait`],
});
/** A CGI script, because not every build of busybox has a proxy. Compose turns `$$` into `$`. */
const relay = `#!/bin/sh
page=$$(timeout 5 wget -qO- http://files/) || printf "HTTP/1.0 502 Bad Gateway\\r\\n"
printf "Content-Type: text/plain\\r\\n\\r\\n%s" "$$page"`;
const startRelay = 'mkdir -p /www/cgi-bin; cd /www; printf %s "$$RELAY" >cgi-bin/index.cgi; chmod +x cgi-bin/*; httpd';
/** `web` has no data, and passes each request to `files`, so a page needs both. */
const composeFile = {
  services: {
    web: { ...service(startRelay), environment: { RELAY: relay }, depends_on: ["files"] },
    files: { ...service("touch /data/index.html; httpd -h /data"), volumes: ["data:/data"] },
  },
  volumes: { data: {} },
};

const isAnswer = ({ status, text }: TimedResponse) => status === 200 && text.includes(page);

/** A visitor requests the page from `server` ten times a second, until it has come back after `work`. */
async function visit({ cluster }: Setup, server: DockerInNamespace, work: () => Promise<unknown>) {
  const url = `http://192.0.2.${11 + cluster.hosts.indexOf(server)}/`;
  const load = { networkNamespace: cluster.network.name, url, host: domain, pauseMs: 100 };
  const responses = await underHttpLoad(load, async (responses) => {
    await until("the first answer", async () => responses.some(isAnswer));
    await work();
    const count = responses.length + 1;
    await until(
      "ten answers in a row",
      async () => responses.length > count + 10 && responses.slice(-10).every(isAnswer),
    );
  });
  const times = responses.filter(isAnswer).map(({ startedMs, ms }) => startedMs + ms);
  const pauseMs = Math.max(...times.slice(1).map((atMs, index) => atMs - (times[index] ?? atMs)));
  return { pauseSeconds: pauseMs / 1000, failed: responses.length - times.length };
}

function untilSurviving(host: DockerInNamespace): Promise<boolean> {
  return until("the site to survive the loss of a server", async () => {
    const { survival }: { survival?: SurvivalReport } = JSON.parse((await host.wherry("status", "-o", "json")).stdout);
    if (survival?.apps.some(({ name, survives }) => name === "site" && survives)) return true;
    throw new Error(JSON.stringify(survival));
  });
}

async function deployAndFill(setup: Setup): Promise<void> {
  const { one, megabytes } = setup;
  const cwd = join(one.directory, "site");
  mkdirSync(cwd, { recursive: true });
  writeFileSync(join(cwd, "compose.yaml"), JSON.stringify(composeFile));
  const flags = `--host web=${domain} --tls internal --no-https-redirect`;
  await onFirstServer(setup, () => wherry(one, `deploy ${flags}`, { cwd }));
  const fill = `echo "${page}" >/data/index.html; dd if=/dev/urandom of=/data/filler bs=1000000 count=${megabytes} conv=fsync`;
  await wherry(one, ["exec", "-n", "site", "deployment/files", "--", "sh", "-c", fill]);
}

async function holderAndStandby({ one, two }: Setup) {
  await untilSurviving(one);
  return (await volumeOf(one, "data")).node === one.name ? ([one, two] as const) : ([two, one] as const);
}

export async function benchVisitors(setup: Setup): Promise<void> {
  const { cluster, one, runs, megabytes } = setup;
  await clear(setup);
  const conversions = [];
  for (let run = 0; run < runs; run++) {
    if (run > 0) await wherry(one, "delete namespace site");
    await deployAndFill(setup);
    conversions.push(await visit(setup, one, () => wherry(one, "deploy --name site --saved-files --failover")));
  }
  const drains = [];
  for (let run = 0; run < runs; run++) {
    const [holder, standby] = await holderAndStandby(setup);
    drains.push(await visit(setup, standby, () => wherry(standby, `drain ${holder.name} --ignore-daemonsets`)));
    await wherry(standby, `uncordon ${holder.name}`);
  }
  // The site moves at each loss, so two losses take each server while it has the site.
  const losses = [];
  for (let run = 0; run < 2 * runs; run++) {
    const [holder, standby] = await holderAndStandby(setup);
    losses.push(await visit(setup, standby, () => holder.cutPower()));
    await holder.powerOn();
    await cluster.startServer(holder);
  }
  const rows = (title: string, results: readonly { pauseSeconds: number; failed: number }[], aims: Aims) => {
    const pauses = results.map(({ pauseSeconds }) => pauseSeconds);
    return [
      {
        name: `${title}: time without an answer, median of ${results.length}`,
        value: median(pauses),
        unit: "s",
        ...aims.pause,
      },
      { name: "  longest", value: Math.max(...pauses), unit: "s" },
      {
        name: "  most failed requests",
        value: Math.max(...results.map(({ failed }) => failed)),
        unit: "",
        ...aims.failed,
      },
    ];
  };
  setup.report(`a visitor of a site with ${megabytes} MB`, [
    ...rows("conversion", conversions, { pause: { against: "aim 10" } }),
    ...rows("lost server", losses, { pause: { against: "aim 45" } }),
    ...rows("drain", drains, { failed: { against: "aim 0" } }),
  ]);
}

type Aims = Partial<Record<"pause" | "failed", { readonly against: string }>>;
