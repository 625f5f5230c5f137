/** Twenty good updates, eight at a time, with all cores busy. NO_LOAD=1 is for a host that is busy already. */
import { availableParallelism, loadavg } from "node:os";
import type { DockerInNamespace } from "../../e2e/support/docker_in_namespace.ts";
import { Guestbook, goodUpdate, report, shapes } from "./guestbook.ts";

const updateCount = 20;

export function withBusyCores<T>(work: () => Promise<T>): Promise<T> {
  const length = process.env.NO_LOAD ? 0 : availableParallelism();
  const burners = Array.from({ length }, () => Bun.spawn(["sh", "-c", "while kill -0 $PPID; do :; done"]));
  return work().finally(() => {
    for (const burner of burners) burner.kill();
  });
}

export const busyDeploys = {
  name: "busy-deploys",
  images: { "postgres:15": "postgres:15" },
  async run(host: DockerInNamespace): Promise<boolean> {
    await host.importImage("busybox:1.36");
    const apps = shapes.map((shape) => new Guestbook(host, shape));
    let [started, passed] = [0, 0];
    const keepUpdating = async (app: Guestbook) => {
      while (started < updateCount) {
        const word = `update${++started}`;
        const command = started % 3 === 0 ? () => app.deploy(word) : () => app.set("-e", `GREETING=${word}`);
        if (await report(`${app.name}, ${word}`, () => goodUpdate(app, word, command))) passed++;
      }
    };
    await withBusyCores(async () => {
      const created = await Promise.all(apps.map((app) => report(`${app.name}, first deploy`, () => app.create())));
      if (created.every(Boolean)) await Promise.all(apps.map(keepUpdating));
    });
    console.log(`busy-deploys: ${passed} of ${updateCount} passed, at a load average of ${loadavg()[0]?.toFixed(1)}`);
    return passed === updateCount;
  },
};
