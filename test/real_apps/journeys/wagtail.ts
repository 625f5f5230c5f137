/** Follows docs/tutorials/first-site.md: Wagtail from a Dockerfile, in two commands, and its restore. */
import assert from "node:assert/strict";
import { eventually } from "../../e2e/support/command.ts";
import { csrfToken, password, username, wagtail } from "../apps/wagtail.ts";
import type { Visitor } from "../visitor.ts";
import type { FreshServer } from "./fresh_server.ts";
import type { Journey } from "./journey.ts";

const text = `written-${crypto.randomUUID()}`;
/** The paths that must show `text`. */
const paths: string[] = [];

/** The front page is page 3 of a new project. */
async function publishPage(visitor: Visitor): Promise<string> {
  const form = "/admin/pages/add/home/homepage/3/";
  const comments = { "comments-TOTAL_FORMS": "0", "comments-INITIAL_FORMS": "0" };
  const fields = { title: text, slug: "news", "action-publish": "action-publish", ...comments };
  await visitor.submit(form, { csrfmiddlewaretoken: await csrfToken(visitor, form), ...fields });
  return "/news/";
}

async function checkSite(server: FreshServer): Promise<void> {
  const { visitor } = server;
  await server.checkHttps();
  await visitor.forgetCookies();
  for (const path of paths) assert((await visitor.read(path)).includes(text), `${path} has lost its content`);
  await wagtail.logIn?.(visitor);
  const admin = await visitor.read("/admin/account/");
  assert(admin.includes("ada@example.com"), "the user cannot sign in");
  await visitor.read(/\/static\/[^"]+\.css/.exec(admin)?.[0] ?? "/no-style-sheet");
}

export const wagtailJourney: Journey = {
  name: "wagtail-journey",
  domain: "www.example.com",
  // Debian 12 packages only PostgreSQL 15.
  images: { "python:3.11-slim": "python:3", "postgres:17-trixie": "postgres:15" },
  steps: {
    async "deploy, the first command"(server) {
      for (const { before, text } of server.tutorial.blocks) {
        const file = /\bas `([\w.]+)`:$/.exec(before)?.[1];
        if (file !== undefined) await server.write(`mysite/${file}`, text);
      }
      const deploy = server.tutorial.script("wherry deploy", { "--host": "--tls internal --host" });
      assert.match(await server.run(`cd mysite; ${deploy}`), /^https:\/\/www\.example\.com$/m);
      assert.match(await server.visitor.read("/"), /Welcome to your new Wagtail site/);
      await eventually("HTTPS", () => server.checkHttps().then(() => true));
    },

    async "back up every night, the second command"(server) {
      await server.run(server.tutorial.command("backup schedule"));
      await server.awaitNightlyBackup();
    },

    async "publish a page and a document"(server) {
      const { tutorial, visitor } = server;
      const unattended = {
        "mysite --": `mysite -- env DJANGO_SUPERUSER_PASSWORD=${password}`,
        createsuperuser: `createsuperuser --noinput --username ${username} --email ada@example.com`,
      };
      await server.run(tutorial.command("createsuperuser", unattended));
      await wagtail.logIn?.(visitor);
      paths.push(await publishPage(visitor), ...(await wagtail.publish(visitor, "first", text)));
      await checkSite(server);
      await server.run(tutorial.script("wherry status"));
    },

    async "restore on a new host"(server) {
      await server.restoreOnNewHost();
      await checkSite(server);
      const dump = `wherry restore /mnt/backups -n mysite --dump postgres >dump.sql; grep -c ${text} dump.sql`;
      await server.run(dump);
      assert.deepEqual(server.tutorial.unusedCommands(), []);
    },
  },
};
