/** The parts of the release check, the shortest first. test/README.md describes them. */
import { earlierReleases, previousRelease } from "../../earlier_releases.ts";
import { longParts } from "../options.ts";
import type { Tool } from "./tools.ts";

export interface ReleasePart {
  readonly name: string;
  readonly command: readonly string[];
  readonly tools: readonly Tool[];
  /** Needs Docker, the test images and dist/wherry. The runner's own parts prepare these themselves. */
  readonly needsServer: boolean;
  /** Prints Bun's test report, which has the skips. Other commands must fail on an unexpected skip themselves. */
  readonly isBunTest: boolean;
}

const runner = (name: string, ...tools: Tool[]): ReleasePart => ({
  name,
  command: ["bun", "scripts/test.ts", name, "--strict"],
  tools,
  needsServer: false,
  isBunTest: false,
});

const tests = (name: string, paths: readonly string[], tools: readonly Tool[], ...env: string[]): ReleasePart => ({
  name,
  command: ["env", ...env, "bun", "test", "--timeout", "120000", ...paths.map((path) => `./${path}.test.ts`)],
  tools,
  needsServer: paths.some((path) => path.startsWith("test/e2e/")),
  isBunTest: true,
});

const script = (name: string, tools: readonly Tool[], args: readonly string[] = [name]): ReleasePart => ({
  name,
  command: ["bun", "run", ...args],
  tools,
  needsServer: true,
  isBunTest: false,
});

const upgrade = (commit: string) =>
  commit === previousRelease
    ? tests(`upgrade-${commit}`, ["test/e2e/upgrade"], [], "UPGRADE_TEST=full")
    : tests(`upgrade-${commit}`, ["test/e2e/older_upgrade"], [], `UPGRADE_FROM=${commit}`);

const acme = "src/control/ingress/acme";
const imageTools = ["micromamba", "image builders"] as const;

export const releaseParts: readonly ReleasePart[] = [
  runner("check"),
  tests("coredns", ["src/dns/custom_rules"], ["coredns"]),
  tests("traefik", ["test/integration/traefik/comparison"], ["traefik"]),
  tests("pebble", [`${acme}/pebble`, `${acme}/real/lego_pebble`], ["pebble"]),
  tests("console-data", ["test/e2e/console_data"], ["micromamba", "chromium"], "CONSOLE_DATA_TEST=full"),
  {
    ...tests("mariadb", ["src/data/databases/mariadb"], ["image builders"], "MARIADB_IMAGE=localhost:5000/mariadb:10"),
    needsServer: true,
  },
  ...earlierReleases.map(upgrade),
  runner("unit", "go"),
  runner("sim"),
  runner("e2e", "micromamba"),
  runner("slow", "micromamba"),
  script("relay-journey", []),
  script("failover", imageTools),
  script("gateway-conformance", ["go"]),
  script("three-servers", ["chromium", ...imageTools]),
  script("year", imageTools),
  script("kubernetes-conformance", ["go", "image builders"]),
  runner("release", "traefik", ...imageTools),
  script("real-apps", imageTools, ["real-apps", "apps"]),
  script("real-apps-load", imageTools, ["real-apps", "load"]),
  script("real-apps-journeys", ["chromium", ...imageTools], ["real-apps", "journeys"]),
  script("real-apps-frameworks", [...imageTools, "go"], ["real-apps", "frameworks"]),
  script("real-apps-database", imageTools, ["real-apps", "database"]),
  script("real-apps-clients", imageTools, ["real-apps", "clients"]),
  ...longParts.map((name) => runner(name)),
];
