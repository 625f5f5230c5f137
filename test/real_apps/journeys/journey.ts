import { describeError } from "../../../src/env/log.ts";
import { cleanUpOnInterrupt } from "../interrupt.ts";
import type { RealApp } from "../real_app.ts";
import { FreshServer } from "./fresh_server.ts";

/** The way from an installed package to a site with backups, and to its restore on a new host. */
export interface Journey extends Pick<RealApp, "name" | "images"> {
  readonly domain: string;
  /** If true, the hosts have no IPv4, pull their images, and get their certificate from a CA. */
  readonly hasOnlyIpv6?: boolean;
  /** They run in order, after the installation. */
  readonly steps: Readonly<Record<string, (server: FreshServer) => Promise<void>>>;
}

/** Prints each step's result, and resolves to whether all have passed. */
export async function runJourney({ name, domain, images, steps, hasOnlyIpv6 }: Journey): Promise<boolean> {
  const server = await FreshServer.create(domain, hasOnlyIpv6);
  const destroy = cleanUpOnInterrupt(() => server.destroy());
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
    await destroy();
  }
}
