/** Tests that a service which fails soon after it has answered is down, and not starting. */
import { expect } from "bun:test";
import { composeFile, projectDir, type Shop, scenario, service } from "../shop.test_support.ts";
import { Reports } from "./reports.test_support.ts";

const listen = (status: number) => `listen 0.0.0.0:3000 ${status}`;
const domain = { labels: { "traefik.http.routers.web.rule": "Host(`shop.example.com`)" }, expose: [3000] };

async function up(shop: Shop, script: string, fields: object): Promise<void> {
  await shop.cluster.writeProjectFiles(
    projectDir,
    composeFile(service("web", { command: `sim ${script}`, ...fields })),
  );
  await shop.mustRun("compose up -d");
}

async function healthOf(shop: Shop): Promise<string> {
  const { apps }: { apps: { namespace: string; health: string }[] } = JSON.parse(
    (await shop.run("status -o json")).stdout,
  );
  return apps.flatMap(({ namespace, health }) => (namespace === "shop" ? health : [])).join();
}

const faults = [
  ["stops listening behind its domain", "close 0.0.0.0:3000", domain],
  ["answers its domain with 503", listen(503), domain],
  ["stops listening on its published port", "close 0.0.0.0:3000", { ports: ["8080:3000"] }],
] as const;

for (const [title, fault, fields] of faults)
  scenario(`a young service that ${title} is down from its first failed check`, async (shop, cluster) => {
    const reports = await Reports.subscribe(shop);
    await up(shop, `${listen(200)} sleep 20000 ${fault} sleep 150000 ${listen(200)}`, fields);
    await cluster.sleep(25_000);
    expect(await healthOf(shop)).toBe("down");
    expect((await reports.console()).isGreen).toBe(false);
    if (fault.startsWith("close")) {
      const { stdout } = await shop.run("why shop");
      expect(stdout.replace(/\s+/g, " ")).toContain("It has stopped listening. Restart it, or read its log");
      expect(stdout).not.toContain("--port");
    }
    await cluster.sleep(240_000);
    expect(await healthOf(shop)).toBe("healthy");
    expect(await shop.mustRun("events -n shop --since 1h")).toMatch(/resolved after (2m[2-5]\ds|3m\b|3m\ds)/);
  });
