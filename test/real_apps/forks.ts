/** Forks apps under load, and checks that the copies can neither harm the originals nor stand in for them. */
import assert from "node:assert/strict";
import { setTimeout as sleep } from "node:timers/promises";
import { eventually } from "../e2e/support/command.ts";
import type { DockerInNamespace } from "../e2e/support/docker_in_namespace.ts";
import { gitea } from "./apps/gitea.ts";
import { wordpress } from "./apps/wordpress.ts";
import type { RealApp } from "./real_app.ts";
import { checkSite, type Journey, publish, type Steps, steps } from "./steps.ts";
import { Visitor } from "./visitor.ts";

interface Forked {
  readonly app: RealApp;
  readonly databasePort: number;
  /** Where each service keeps its data. */
  readonly directories: Readonly<Record<string, string>>;
}

const forkedApps: readonly Forked[] = [
  { app: wordpress, databasePort: 3306, directories: { wordpress: "/var/www/html", db: "/var/lib/mysql" } },
  { app: gitea, databasePort: 5432, directories: { server: "/data/git", db: "/var/lib/postgresql/data" } },
];

const [fork, forkDomain] = ["copy", "copy.home.arpa"];
const firstAddress = "jsonpath={.subsets[0].addresses[0].ip}";
const [nodeAddress, mailPort] = ["192.0.2.10", 2525];

/** Publishes and reads without a pause while `work` runs. A request that a copy answered would miss the newest text. */
async function underLoad(journey: Journey, work: () => Promise<void>): Promise<void> {
  let isDone = false;
  const load = async () => {
    while (!isDone) {
      for (const path of await publish(journey, `load-${journey.content.size}`))
        assert((await journey.visitor.read(path)).includes(journey.content.get(path) ?? ""), `${path} is not served`);
      await sleep(200);
    }
  };
  const results = await Promise.allSettled([
    load(),
    work().finally(() => {
      isDone = true;
    }),
  ]);
  for (const result of results) if (result.status === "rejected") throw result.reason;
}

/** The original must reach each target, so that the fork's failure to do so proves something. */
async function checkIsolated({ app, owner }: Journey, databasePort: number): Promise<void> {
  const address = /^[\d.]+/.exec(
    await owner.mustRun("get", "endpoints", "db", "-n", app.name, "-o", firstAddress),
  )?.[0];
  const reaches = async (namespace: string, target: string) => {
    const connect = ["timeout", "3", "bash", "-c", `</dev/tcp/${target}`];
    return (await owner.run("exec", "-n", namespace, `deploy/${app.webService}`, "--", ...connect)).code === 0;
  };
  await eventually("the fork to reach its own database", () => reaches(fork, `db/${databasePort}`), 180_000);
  const database = [address, `db.${app.name}.svc.cluster.local`].map((one) => `${one}/${databasePort}`);
  for (const target of [...database, ...[443, 6443, mailPort].map((port) => `${nodeAddress}/${port}`)])
    assert.deepEqual(
      { target, original: await reaches(app.name, target), fork: await reaches(fork, target) },
      { target, original: true, fork: false },
    );
}

async function withMailServer(host: DockerInNamespace, work: () => Promise<void>): Promise<void> {
  const listen = `Bun.listen({ hostname: "${nodeAddress}", port: ${mailPort}, socket: { data() {} } })`;
  const server = Bun.spawn(["nsenter", `--net=/var/run/netns/${host.name}`, process.execPath, "-e", listen]);
  await work().finally(() => server.kill());
}

function forkSteps({ databasePort, directories }: Forked): Steps {
  return {
    ...Object.fromEntries(Object.entries(steps).filter(([title]) => title === "deploy" || title === "use")),

    async "fork under load"(journey, host) {
      const { app, owner } = journey;
      const before = [...journey.content];
      await owner.mustRun("backup", "schedule", "@weekly", "--to", owner.backups);
      let output = "";
      await underLoad(journey, async () => {
        output = await owner.mustRun("fork", app.name, fork, "--host", forkDomain, "--timeout", "5m");
      });
      const visitor = new Visitor(host, forkDomain);
      const login = ["--user", `fork:${/^Password: (\S+)/m.exec(output)?.[1]}`];
      // The last path is one that needs no redirect to the address that the app has stored.
      const [path = "", text = ""] = before.at(-1) ?? [];
      const hasData = async () => (await visitor.read(path, login)).includes(text);
      await eventually("the fork to serve the original's data", hasData, 180_000);
      assert.equal((await visitor.request(path)).status, 401);
    },

    "the fork reaches nothing": (journey, host) => withMailServer(host, () => checkIsolated(journey, databasePort)),

    async "the fork reaches nothing after a deploy into it"(journey, host) {
      const { app, owner } = journey;
      await app.update.edit(owner);
      await underLoad(journey, async () => void (await owner.mustRun("deploy", "-n", fork)));
      await withMailServer(host, () => checkIsolated(journey, databasePort));
    },

    async "delete everything in the fork, and then the fork"(journey) {
      const { app, owner } = journey;
      await underLoad(journey, async () => {
        for (const [service, directory] of Object.entries(directories)) {
          // A database may die of this before the command has returned.
          const remove = `test -n "$(ls ${directory})" && echo deleting && rm -rf ${directory}/*`;
          const { output } = await owner.run("exec", "-n", fork, `deploy/${service}`, "--", "sh", "-c", remove);
          assert.match(output, /^deleting$/m);
        }
        await owner.mustRun("fork", "delete", fork);
      });
      await checkSite(journey, app.firstVersion);
    },
  };
}

export const forks = forkedApps.map((one) => ({
  name: `${one.app.name}-fork`,
  app: one.app,
  appSteps: forkSteps(one),
}));
