/** Changes one variable of the README's app: Wagtail with PostgreSQL, a volume and a migration. */
import { cp, rm } from "node:fs/promises";
import { join } from "node:path";
import { eventually } from "../../test/e2e/support/command.ts";
import { type HttpLoad, underHttpLoad } from "../../test/e2e/support/http_load.ts";
import { root } from "../../test/e2e/support/node_under_test.ts";
import type { UserShell } from "../../test/e2e/support/user_shell.ts";
import { wagtail } from "../../test/real_apps/apps/wagtail.ts";
import { loadImages } from "../../test/real_apps/load_images.ts";
import { type Measurement, median } from "../stats.ts";

const domain = "wagtail.home.arpa";
const timeoutMs = 900_000;

/** The wait is the longest time between two successful responses, so it also covers requests that fail at once. */
async function measure(load: HttpLoad, change: () => Promise<unknown>) {
  const responses = await underHttpLoad(load, async (soFar) => {
    const serves = (from: number) =>
      eventually("the app to respond", () => soFar.slice(from).some(({ status }) => status === 200), timeoutMs);
    await serves(0);
    await change();
    await serves(soFar.length + 1);
  });
  const servedMs = responses.flatMap(({ status, startedMs, ms }) => (status === 200 ? startedMs + ms : []));
  const waitMs = Math.max(...servedMs.map((ms, index) => ms - (servedMs[index - 1] ?? ms)));
  return { failed: responses.length - servedMs.length, seconds: waitMs / 1000 };
}

export async function measureReadmeApp(shell: UserShell, compose: string, runs: number): Promise<Measurement[]> {
  const { host } = shell;
  await loadImages(host, wagtail.images);
  const project = async (name: string, port: number) => {
    const cwd = join(host.directory, name);
    await cp(join(root, "test/fixtures/real_apps/wagtail"), cwd, { recursive: true });
    const load = { networkNamespace: host.name, url: `http://192.0.2.10:${port}/`, host: domain, pauseMs: 20 };
    const run = (script: string) => shell.run(script, { cwd, timeoutMs });
    return { cwd, run, measure: (script: string) => measure(load, () => run(script)) };
  };
  const [ours, theirs] = [await project("readme-wherry", 80), await project("readme-compose", 8000)];
  for (const file of ["compose.yaml", ".env"]) await rm(join(ours.cwd, file));
  await ours.run(`wherry deploy --host ${domain} --tls internal --no-https-redirect --with postgres:15 \
    --volume media:/app/media --release-command 'python manage.py migrate --noinput' -e SECRET_KEY=first`);
  await theirs.run(`${compose} up --build --detach`);

  const results: Record<"Wherry" | "Compose" | "restart", Awaited<ReturnType<typeof measure>>>[] = [];
  for (let run = 0; run < runs; run++)
    results.push({
      Wherry: await ours.measure(`wherry deploy -e RUN=${run}`),
      Compose: await theirs.measure(`echo RUN=${run} >>.env && ${compose} up --detach`),
      restart: await theirs.measure("docker restart readme-compose-web-1"),
    });
  const waitOf = (name: keyof (typeof results)[number]) => median(results.map((result) => result[name].seconds));
  return [
    ...(["Wherry", "Compose"] as const).flatMap((tool) => [
      { name: `${tool}: failed`, value: results.reduce((sum, one) => sum + one[tool].failed, 0), unit: "requests" },
      { name: `${tool}: longest wait`, value: waitOf(tool), unit: "s" },
    ]),
    { name: "the app's own stop and start", value: waitOf("restart"), unit: "s" },
    { name: "Wherry's wait beyond that", value: waitOf("Wherry") - waitOf("restart"), unit: "s", against: "aim 1" },
  ];
}
