/** The measurements of one deploy, which are the same for Wherry and for Docker Compose. */
import { randomUUID } from "node:crypto";
import type { GitServer } from "../../test/e2e/support/git_server.ts";
import { type TimedResponse, underHttpLoad } from "../../test/e2e/support/http_load.ts";
import type { Deployer } from "./deployers.ts";

export interface DeployResult {
  /** The time from the end of the push to the first response with the new page. */
  readonly seconds: number;
  readonly pushedAtMs: number;
  readonly failedRequests: number;
  readonly idleP99Ms: number;
  /** The latency of the old version, from the end of the push until the new page appears. */
  readonly busyP99Ms: number;
}

const [pauseMs, deployTimeoutMs] = [5, 120_000];

function p99Of(responses: readonly TimedResponse[]): number {
  const sorted = responses.map(({ ms }) => ms).sort((a, b) => a - b);
  return sorted[Math.ceil(sorted.length * 0.99) - 1] ?? Number.NaN;
}

/** Pushes a new page. The app is idle for `spinSeconds` first, and the build then spins on all cores for as long. */
export async function measureDeploy(
  networkNamespace: string,
  git: GitServer,
  deployer: Deployer,
  spinSeconds: number,
): Promise<DeployResult> {
  const page = randomUUID();
  const spin = `for _ in $(seq $(nproc)); do md5sum /dev/zero & done; sleep ${spinSeconds}`;
  let [idleEnd, busyStart, pushedAtMs, seconds] = [0, 0, 0, 0];
  const all = await underHttpLoad({ networkNamespace, url: deployer.url, pauseMs }, async (responses) => {
    await Bun.sleep(spinSeconds * 1000);
    idleEnd = responses.length;
    const commit = await git.push(deployer.name, { "index.html": page, "step.sh": spinSeconds > 0 ? spin : "" });
    [busyStart, pushedAtMs] = [responses.length, Date.now()];
    const startedMs = performance.now();
    const untilNewPage = async () => {
      while (!responses.some(({ text }) => text === page)) {
        if (performance.now() - startedMs > deployTimeoutMs) throw new Error(`${deployer.url} never had the new page`);
        await Bun.sleep(20);
      }
      seconds = (performance.now() - startedMs) / 1000;
    };
    await Promise.all([deployer.deploy(commit), untilNewPage()]);
    await deployer.settle();
  });
  const busy = all.slice(
    busyStart,
    all.findIndex(({ text }) => text === page),
  );
  return {
    seconds,
    pushedAtMs,
    failedRequests: all.filter(({ status }) => status !== 200).length,
    idleP99Ms: p99Of(all.slice(0, idleEnd)),
    busyP99Ms: p99Of(busy.filter(({ status }) => status === 200)),
  };
}
