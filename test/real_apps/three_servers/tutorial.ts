/** Follows docs/tutorials/three-servers.md, with a third server or with a witness. */
import assert from "node:assert/strict";
import { previousRelease } from "../../../scripts/earlier_releases.ts";
import { maxHoldMs } from "../../../src/wherry_api/networking/holds.ts";
import { DocPage } from "../../e2e/support/doc_page.ts";
import { earlierExecutable } from "../../e2e/support/earlier_release.ts";
import type { SystemdHost } from "../../e2e/support/systemd_host.ts";
import { password, username } from "../apps/wagtail.ts";
import { buildImages } from "../load_images.ts";
import type { Lab, Stages } from "./lab.ts";
import { describeFailures, longestOutageSeconds, Site, wagtailDomain, whileVisited, wordpressDomain } from "./sites.ts";

const domains = [wagtailDomain, wordpressDomain];
const allSurvive = "all 2 apps survive the loss of any one server\n";
/** A failover may lose the writes of this time before the cut: the copy interval, with room for a busy machine. */
const maxLossMs = 30_000;
/** The names in the first tutorial and in the templates of each release, and the images that stand in for them. */
const images = {
  ...{ "python:3.11-slim": "python:3", "mariadb:10": "mariadb:10" },
  ...{ "postgres:17": "postgres:15", "postgres:17-trixie": "postgres:15" },
  ...{ "wordpress:6": "wordpress:6", "wordpress:7": "wordpress:6", "wordpress:latest": "wordpress:6" },
};

const sitesAt = (lab: Lab, hosts: readonly SystemdHost[]) =>
  domains.map(
    (domain) =>
      new Site(
        lab,
        domain,
        hosts.map(({ address }) => address),
      ),
  );

/**
 * Runs `work` under visits, and resolves to the failed reads of each domain. No write may be lost, unless `work`
 * returns the time of a power cut. Then only those shortly before that time may be.
 */
async function underVisits(lab: Lab, hosts: readonly SystemdHost[], work: () => Promise<number | undefined>) {
  let cutMs: number | undefined;
  const all = await whileVisited(sitesAt(lab, hosts), async () => {
    cutMs = await work();
  });
  for (const visits of all) {
    const { site, writes, reads } = visits;
    // The last stage reads all earlier writes.
    const earlier = lab.notes.writes.filter(({ domain }) => domain === site.domain).slice(-4);
    const lost = await site.missing([...earlier, ...writes]);
    const mayBeLost = (atMs: number) => cutMs !== undefined && atMs <= cutMs && cutMs - atMs <= maxLossMs;
    assert.deepEqual(
      lost.filter(({ atMs }) => !mayBeLost(atMs)),
      [],
      `${site.domain} has lost acknowledged writes`,
    );
    lab.notes.writes = [...lab.notes.writes, ...writes].filter((write) => !lost.includes(write));
    const failures = describeFailures(visits);
    console.log(
      `   ${site.domain}: at most ${longestOutageSeconds(visits)} s between two answers, ${failures.length} of ${reads.length} reads failed, ${lost.length} of ${writes.length} writes lost`,
    );
    if (process.env.VERBOSE) console.log(failures.join("\n"));
  }
  return all.map(describeFailures);
}

async function withoutFailures(lab: Lab, host: SystemdHost, work: () => Promise<undefined>): Promise<void> {
  assert.deepEqual((await underVisits(lab, [host], work)).flat(), [], "reads have failed");
}

async function deploySites(lab: Lab): Promise<void> {
  const [first] = lab.hosts;
  const firstSite = new DocPage("tutorials/first-site");
  for (const domain of domains) await lab.internet.point(domain, [first.address]);
  for (const { before, text } of firstSite.blocks) {
    const file = /\bas `([\w.]+)`:$/.exec(before)?.[1];
    if (file !== undefined) await first.run(`mkdir -p /srv/mysite; cat >/srv/mysite/${file}`, text);
  }
  await lab.run(first, `cd mysite; ${firstSite.script("wherry deploy")}`);
  const unattended = {
    // The earlier release's `exec` does not take an app's name.
    "exec mysite --": `compose -p mysite exec -T web env DJANGO_SUPERUSER_PASSWORD=${password}`,
    createsuperuser: `createsuperuser --noinput --username ${username} --email ada@example.com`,
  };
  await lab.run(first, firstSite.command("createsuperuser", unattended));
  const output = await lab.run(first, new DocPage("guides/templates").command("--template wordpress"));
  lab.notes.wordpressPassword = /^Password: (\S+)/m.exec(output)?.[1] ?? assert.fail(`no password in: ${output}`);
  for (const site of sitesAt(lab, [first])) {
    await site.logIn();
    lab.notes.writes.push(...(await site.publish()));
  }
  await lab.run(first, firstSite.command("backup schedule"));
}

export function tutorialStages(third: "server" | "witness"): Stages {
  const serversOf = ({ hosts }: Lab) => hosts.slice(0, third === "server" ? 3 : 2);
  const lose = (index: 0 | 1 | 2) => async (lab: Lab) => {
    const lost = lab.hosts[index];
    const survivor = lab.hosts[index === 0 ? 1 : 0];
    await lab.untilStatus(survivor, allSurvive);
    // The visitors start at the server that is about to be lost.
    const servers = serversOf(lab).toSorted((a, b) => Number(b === lost) - Number(a === lost));
    await underVisits(lab, servers, async () => {
      await lost.cutPower(lab.network);
      return Date.now();
    });
    assert.match((await survivor.attempt("wherry status")).stdout, new RegExp(`^Unreachable: +${lost.name}`, "m"));
    await withoutFailures(lab, survivor, async () => {
      await lost.create(lab.network);
      await lab.untilStatus(survivor, allSurvive);
    });
  };
  return {
    async install(lab) {
      const [first] = lab.hosts;
      const earlier = process.env.FROM ?? (await earlierExecutable(previousRelease));
      await lab.create();
      await lab.loadImages([first], buildImages(images));
      const script = new DocPage("tutorials/first-site").script("apt install");
      await lab.install(first, lab.sharePackage("earlier", earlier), script);
      await lab.untilStatus(first, "single server");
    },

    deploy: deploySites,

    async upgrade(lab) {
      const [first] = lab.hosts;
      const directory = lab.sharePackage("current");
      await lab.untilStatus(first, "last taken");
      await withoutFailures(lab, first, async () => {
        await lab.install(first, directory, lab.tutorial.script("systemctl restart"));
        await lab.untilStatus(first, "single server");
      });
    },

    async join(lab) {
      const [first, second, last] = lab.hosts;
      for (const host of [second, last])
        await lab.install(host, "/shared/current", lab.tutorial.command("apt install"));
      await withoutFailures(lab, first, async () => {
        await lab.join(second, "server");
        await lab.join(last, third);
        await lab.untilStatus(first, "tolerates the loss of 1 more");
      });
      const status = await lab.run(first, lab.tutorial.command("wherry status"));
      for (const app of ["mysite", "wordpress"]) {
        assert.match(
          status,
          new RegExp(`${app}: the data in .* is only on ${first.name}\n +wherry deploy --name ${app} --failover\n`),
        );
        assert.match(status, new RegExp(`${app}: DNS names only ${first.name}`));
      }
    },

    async failover(lab) {
      const [first] = lab.hosts;
      let output = "";
      const failures = await underVisits(lab, [first], async () => {
        output = await lab.run(first, lab.tutorial.script("--failover"));
      });
      const outcomes = output.match(/the volumes are replicated\b.*/g) ?? [];
      console.log(outcomes.map((outcome) => `   ${outcome}`).join("\n"));
      assert.equal(outcomes.length, domains.length, output);
      // The tutorial converts the apps in the order of `domains`.
      for (const [index, outcome] of outcomes.entries()) {
        // A busy machine can exceed the conversion's wait, and a hold's time limit.
        if (outcome.includes("not ready yet")) continue;
        const seconds = /after a stop of (\d+) s/.exec(outcome)?.[1] ?? assert.fail(`no app was stopped: ${output}`);
        if (Number(seconds) * 1000 < maxHoldMs) assert.deepEqual(failures[index], [], "reads have failed");
      }
      for (const domain of domains)
        await lab.internet.point(
          domain,
          serversOf(lab).map(({ address }) => address),
        );
      await lab.untilStatus(first, allSurvive);
      for (const server of serversOf(lab))
        for (const site of sitesAt(lab, [server])) assert((await site.read()).isOk, `${site.domain} at ${server.name}`);
    },

    "lose-1": lose(0),
    "lose-2": lose(1),
    "lose-3": lose(2),

    async backup(lab) {
      const [first] = lab.hosts;
      assert.doesNotMatch(await lab.run(first, lab.tutorial.script("backup now")), /warning/i);
      await lab.untilStatus(first, allSurvive);
      for (const site of sitesAt(lab, [first])) assert.deepEqual(await site.missing(lab.notes.writes), []);
    },
  };
}
