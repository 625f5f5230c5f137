/** Twenty good deploys on a busy host, some of which crash until their database is there. Each must pass its trial. */
import assert from "node:assert/strict";
import { mkdir } from "node:fs/promises";
import { loadavg } from "node:os";
import { join } from "node:path";
import type { DockerInNamespace } from "../../e2e/support/docker_in_namespace.ts";
import { Owner } from "../owner.ts";
import { withBusyCores } from "./busy_deploys.ts";
import { Guestbook, report } from "./guestbook.ts";

const rounds = 4;
const serve = "echo ok >/tmp/index.html; exec httpd -f -p 8080 -h /tmp";

const service = (script: string, more: object = {}) => ({
  ...{ image: "busybox:1.36", init: true, restart: "always", stop_grace_period: "1s" },
  ...{ command: ["sh", "-ec", script], environment: { VERSION: "$VERSION" }, ...more },
});

/** The database restarts in every deploy, and has no health check. */
const slowDatabase = {
  db: service(`sleep 30; ${serve}`, { expose: [8080], volumes: ["/data"] }),
  web: service(`sleep 0.5; timeout 5 wget -qO- db:8080; ${serve}`, { expose: [8080], depends_on: ["db"] }),
  worker: service("sleep 0.5; timeout 5 wget -qO- db:8080; exec sleep 9999", {
    depends_on: ["db"],
    deploy: { replicas: 2 },
  }),
};

/** It fails a version's requests for ten seconds after the first one. "$$" is Compose's "$". */
const outsideScript = `#!/bin/sh
since=/tmp/since-$$QUERY_STRING; [ -e $$since ] || date +%s >$$since
[ $$(($$(date +%s) - $$(cat $$since))) -ge 10 ] && status=200 || status=503
printf 'Status: %s Status\\r\\n\\r\\n' $$status`;
const outside = {
  db: service(`mkdir -p /tmp/cgi-bin; echo "$$SCRIPT" >/tmp/cgi-bin/up; chmod +x /tmp/cgi-bin/up; ${serve}`, {
    ports: ["5432:8080"],
    environment: { SCRIPT: outsideScript },
  }),
};
const awayDatabase = {
  web: service(`timeout 5 wget -qO- http://192.0.2.10:5432/cgi-bin/up?$$VERSION; ${serve}`, { expose: [8080] }),
};

async function composeApp(host: DockerInNamespace, name: string, services: object) {
  await mkdir(join(host.directory, name));
  const owner = new Owner(host, name);
  await owner.write("compose.yaml", JSON.stringify({ services }));
  const domain = "web" in services ? ["--host", `web=${name}.home.arpa`, "--tls", "internal"] : [];
  return { name, owner, create: () => owner.mustRun("deploy", "-e", "VERSION=0", ...domain) };
}

export const goodDeploys = {
  name: "good-deploys",
  images: {},
  async run(host: DockerInNamespace): Promise<boolean> {
    await host.importImage("busybox:1.36");
    await (await composeApp(host, "outside", outside)).create();
    const apps = [
      await composeApp(host, "slow-database", slowDatabase),
      await composeApp(host, "away-database", awayDatabase),
      ...([[], ["volume"], ["release"]] as const).map((features) => new Guestbook(host, features)),
    ];
    let passed = 0;
    const keepDeploying = async ({ name, owner }: Pick<Guestbook, "name" | "owner">) => {
      for (let round = 1; round <= rounds; round++) {
        const deploy = async () => {
          const output = await owner.mustRun("deploy", "--wait", "-e", `VERSION=${round}`);
          assert.doesNotMatch(await owner.mustRun("releases", name), /failed|rollback/, output);
          const restarts = (await owner.runningPods()).match(/\d+$/gm) ?? [];
          return `${restarts.reduce((sum, count) => sum + Number(count), 0)} crashes`;
        };
        if (await report(`${name}, deploy ${round}`, deploy)) passed++;
      }
    };
    await withBusyCores(() => Promise.all(apps.map((app) => app.create().then(() => keepDeploying(app)))));
    const total = rounds * apps.length;
    console.log(`good-deploys: ${passed} of ${total} passed, at a load average of ${loadavg()[0]?.toFixed(1)}`);
    return passed === total;
  },
};
