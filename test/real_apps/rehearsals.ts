/** Wagtail's migrations, tried on a copy of its rows, and undone with them. */
import assert from "node:assert/strict";
import { migration } from "./apps/wagtail.ts";
import { checkSite, type Journey, publish, steps } from "./steps.ts";

async function sql({ owner }: Journey, statement: string): Promise<string> {
  return (await owner.mustRun("compose", "exec", "-T", "db", "psql", "-U", "wagtail", "-Atc", statement)).trim();
}

/** Requests the front page until `work` has ended, and returns the statuses other than 200. */
async function failedRequestsDuring({ visitor }: Journey, work: () => Promise<void>): Promise<number[]> {
  const statuses: number[] = [];
  let isDone = false;
  const visit = async () => {
    for (; !isDone; await Bun.sleep(250)) statuses.push((await visitor.request("/")).status);
  };
  await Promise.all([visit(), work().finally(() => (isDone = true))]);
  assert(statuses.length > 0);
  return statuses.filter((status) => status !== 200);
}

export const rehearsalSteps: typeof steps = {
  ...Object.fromEntries(Object.entries(steps).filter(([title]) => title === "deploy" || title === "use")),

  async "add rows and a backup schedule"(journey) {
    await sql(journey, "INSERT INTO news_story (title) VALUES ('Same'), ('Same')");
    await journey.owner.mustRun("backup", "schedule", "@daily", "--to", journey.owner.backups, "--volumes");
  },

  async "a migration that fails on the real rows is stopped"(journey) {
    const { app, owner } = journey;
    const pods = await owner.runningPods();
    const unique = 'AlterField("Story", "title", models.TextField(unique=True))';
    await owner.write("news/migrations/0002.py", migration("0001_initial", unique));
    const failed = await failedRequestsDuring(journey, async () => {
      const { code, output } = await owner.run("deploy", "--rehearse");
      assert.equal(code, 1, output);
      assert.match(output, /Key \(title\)=\(Same\) is duplicated/);
    });
    assert.deepEqual(failed, []);
    assert.equal(await owner.runningPods(), pods);
    await checkSite(journey, app.firstVersion);
  },

  async "a migration that drops a column is undone"(journey) {
    const { app, owner, visitor, content } = journey;
    await owner.resetFiles();
    await owner.replace("news/views.py", "First edition", "Second edition");
    await owner.replace("news/models.py", "title = models.TextField()", "pass");
    await owner.write("news/migrations/0002.py", migration("0001_initial", 'RemoveField("Story", "title")'));
    assert.match(await owner.mustRun("deploy", "--rehearse"), /rehearsal has passed/);
    await checkSite(journey, "Second");
    assert.doesNotMatch(await sql(journey, "SELECT * FROM news_story"), /Same/);
    const newerPaths = await publish(journey, "second");
    for (const path of newerPaths) content.delete(path);

    assert.match(await owner.mustRun("rollback", app.name, "--with-data"), /every write since then is lost/);
    await checkSite(journey, app.firstVersion);
    assert.equal(await sql(journey, "SELECT title FROM news_story"), "Same\nSame");
    for (const path of newerPaths) assert.equal((await visitor.request(path)).status, 404);
    assert.doesNotMatch(await owner.mustRun("get", "namespaces"), /rehearsal/);
  },
};
