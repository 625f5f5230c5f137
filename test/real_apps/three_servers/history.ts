/** Causes two outages of WordPress, buries them under deploys, a reboot and a failover, and then looks for them. */
import assert from "node:assert/strict";
import { z } from "zod";
import { minuteMs, slackMs } from "../../../src/health/diagnosis/past.ts";
import { eventually } from "../../e2e/support/command.ts";
import { DocPage } from "../../e2e/support/doc_page.ts";
import { buildImages } from "../load_images.ts";
import type { Visitor } from "../visitor.ts";
import { findInBrowser } from "./history_browser.ts";
import { installServers } from "./install_servers.ts";
import type { Lab, Stages } from "./lab.ts";
import { wordpressDomain } from "./sites.ts";

const images = { "mariadb:10": "mariadb:10", "wordpress:latest": "wordpress:6" };
const survives = "the loss of any one server\n";
const noBackup = ["backup"];
const failedComments = 57;
const plugin = "/var/www/html/wp-content/mu-plugins/broken.php";

const Past = z.object({
  troubles: z.object({ endMs: z.number() }).array(),
  incidents: z
    .object({ id: z.string(), text: z.string(), isOutage: z.boolean(), endMs: z.number().optional() })
    .array(),
});

const readPast = async (lab: Lab, host = lab.hosts[0]) =>
  Past.parse(JSON.parse(await host.run("wherry why wordpress --since 6h -o json")).past);
const isDown = async (lab: Lab) =>
  (await readPast(lab)).incidents.some(({ isOutage, endMs }) => isOutage && endMs === undefined);

const sql = (statements: string) =>
  `wherry exec wordpress/db -- sh -c 'MYSQL_PWD=$MARIADB_ROOT_PASSWORD mariadb -u root wordpress -e "${statements}"'`;

/** The visitors come through all servers, so that each has a part of the request log. */
const visitorsOf = (lab: Lab) => lab.hosts.map(({ address }) => lab.visitor(wordpressDomain, address));

async function holderOf(lab: Lab) {
  const node = await lab.hosts[0].run("wherry get pods -n wordpress -o jsonpath={.items[0].spec.nodeName}");
  const holder = lab.hosts.find(({ name }) => name === node.trim()) ?? assert.fail(`no host is named ${node}`);
  return { holder, other: lab.hosts[holder === lab.hosts[0] ? 1 : 0] };
}

async function untilSiteAnswers(lab: Lab, address: string): Promise<void> {
  const visitor = lab.visitor(wordpressDomain, address);
  const answers = () => Bun.sleep(3000).then(async () => (await visitor.request("/")).status === 200);
  await eventually("the site to answer", answers, 600_000);
}

export const historyStages: Stages = {
  install: (lab) => installServers(lab, buildImages(images)),

  async deploy(lab) {
    const [first] = lab.hosts;
    await lab.internet.point(
      wordpressDomain,
      lab.hosts.map(({ address }) => address),
    );
    await lab.run(first, `${new DocPage("guides/templates").command("--template wordpress").trim()} --failover`);
    await lab.untilStatus(first, survives, noBackup);
  },

  /** Comments fail, while the home page answers. */
  async "table-lock"(lab) {
    const [first] = lab.hosts;
    await lab.run(first, sql("SET GLOBAL lock_wait_timeout = 1"));
    const lock = first.attempt(sql("LOCK TABLES wp_comments READ; SELECT SLEEP(900)"), { timeoutMs: 1_000_000 });
    const findLock = sql('SELECT id FROM information_schema.processlist WHERE state = \\"User sleep\\"');
    const lockId = await eventually("the lock", async () => /\d+/.exec(await first.run(findLock))?.[0], 60_000);
    const visitors = visitorsOf(lab);
    const comment = async (visitor: Visitor) => {
      for (let number = 0; number < failedComments / visitors.length; number++) {
        const fields = { comment_post_ID: "1", author: "Ada", email: "ada@example.com", comment: `Order ${number}` };
        const flags = ["--data", new URLSearchParams(fields).toString()];
        assert.equal((await visitor.request("/wp-comments-post.php", flags)).status, 500);
      }
    };
    await Promise.all(visitors.map(comment));
    await visitors[0]?.read("/");
    await lab.run(first, sql(`KILL ${lockId}`));
    await lock;
    // Failures that are less far apart would be told as one period.
    const isQuiet = async () =>
      (await readPast(lab)).troubles.every(({ endMs }) => endMs < Date.now() - slackMs - minuteMs);
    await eventually("three quiet minutes", () => Bun.sleep(20_000).then(isQuiet), 900_000);
    const { incidents } = await readPast(lab);
    assert(
      incidents.some(({ id }) => id === "RequestsFail"),
      "the failures raised no finding",
    );
    assert(!incidents.some(({ text }) => text.includes("status 500")), "the table lock counts as an outage");
  },

  async "status-500"(lab) {
    const [first] = lab.hosts;
    const write = `mkdir -p $(dirname ${plugin}); echo "<?php sell_tickets();" >${plugin}`;
    await lab.run(first, `wherry exec wordpress -- sh -c '${write}'`);
    const isRecorded = async () => {
      for (const visitor of visitorsOf(lab)) await visitor.request("/?p=1");
      return Bun.sleep(5000).then(() => isDown(lab));
    };
    await eventually("the outage to be recorded", isRecorded, 300_000);
    await lab.run(first, `wherry exec wordpress -- rm ${plugin}`);
    await eventually("its end", () => Bun.sleep(5000).then(async () => !(await isDown(lab))), 300_000);
  },

  async "deploy-twice"(lab) {
    for (const title of ["Second", "Third"]) await lab.run(lab.hosts[0], `wherry env wordpress SITE_TITLE=${title}`);
    await lab.untilStatus(lab.hosts[0], survives, noBackup);
  },

  async reboot(lab) {
    const { holder, other } = await holderOf(lab);
    await holder.reboot();
    await untilSiteAnswers(lab, other.address);
    await lab.untilStatus(other, survives, [...noBackup, "failed over"]);
  },

  async failover(lab) {
    const { holder, other } = await holderOf(lab);
    await holder.cutPower(lab.network);
    await untilSiteAnswers(lab, other.address);
    assert.match(await lab.run(other, "wherry why wordpress --since 6h"), new RegExp(`server ${holder.name} did not`));
    await holder.create(lab.network);
    await lab.untilStatus(other, survives, [...noBackup, "failed over"]);
  },

  async "command-line"(lab) {
    for (const host of lab.hosts) {
      const text = await lab.run(host, "wherry why wordpress --since 6h");
      if (host === lab.hosts[0]) console.log(text);
      for (const expected of [
        new RegExp(`${failedComments} +POST ${wordpressDomain}/wp-comments-post.php \\(500\\)`),
        /wordpress \| .*Lock wait timeout exceeded/,
        /: down for .*, and \d+ of \d+ requests failed\n/,
        /wordpress \| .*undefined function sell_tickets/,
        /release 3 by/,
        /failed\s+over\s+from/,
        /Uptime: \d\d?(\.\d+)?%/,
      ])
        assert.match(text, expected);
      const command = /wp-comments-post.*?Full log: ([^\n]*)/s.exec(text)?.[1];
      const lines = await lab.run(host, `${command} --grep 'Lock wait timeout exceeded'`);
      // WordPress tries each insert twice.
      assert.equal(lines.match(/INSERT INTO `wp_comments`/g)?.length, 2 * failedComments, lines);
    }
  },

  browser: (lab) => findInBrowser(lab, failedComments),

  async "no-quorum"(lab) {
    const [first, ...others] = lab.hosts;
    for (const host of others) await host.run("systemctl stop wherry");
    const logs = await first.attempt("wherry logs wordpress --status 500 --grep wp-comments-post");
    assert.equal(logs.stdout.match(/POST/g)?.length, failedComments / lab.hosts.length, logs.stderr);
    assert.match(logs.stderr, /cannot search the logs on/);
    const why = await first.attempt("wherry why wordpress --since 6h");
    assert.match(why.stdout + why.stderr, /wp-comments-post.*has no quorum/s);
    assert.deepEqual([logs.code, why.code], [1, 1]);
  },
};
