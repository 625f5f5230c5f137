import { describeError } from "../../../src/env/log.ts";
import type { RealApp } from "../real_app.ts";
import { FreshServer } from "./fresh_server.ts";

/** The way from an installed package to a site with backups, and to its restore on a new host. */
export interface Journey extends Pick<RealApp, "name" | "images"> {
  readonly domain: string;
  /** They run in order, after the installation. */
  readonly steps: Readonly<Record<string, (server: FreshServer) => Promise<void>>>;
}

/** Prints each step's result, and resolves to whether all have passed. */
export async function runJourney({ name, domain, images, steps }: Journey): Promise<boolean> {
  const server = await FreshServer.create(domain);
  const interrupt = () => void server.destroy().finally(() => process.exit(130));
  process.once("SIGINT", interrupt);
  try {
    const allSteps: Journey["steps"] = { install: () => server.install(images), ...steps };
    for (const [title, step] of Object.entries(allSteps)) {
      const startMs = performance.now();
      try {
        await step(server);
      } catch (error) {
        console.error(`FAILED ${name}: ${title}\n${describeError(error)}\n\n${await server.describe()}`);
        return false;
      }
      console.log(`ok ${name}: ${title} (${Math.round((performance.now() - startMs) / 1000)} s)`);
    }
    return true;
  } finally {
    await server.destroy();
    process.off("SIGINT", interrupt);
  }
}
