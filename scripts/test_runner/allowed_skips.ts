/** The only tests that a strict run or the release check may skip. Each of them runs somewhere else. */
import { newestOlderRelease, previousRelease } from "../earlier_releases.ts";

interface AllowedSkip {
  readonly test: RegExp;
  /** The part of the release check that runs the test, and so must not skip it. */
  readonly runsIn?: string;
}

export const allowedSkips: readonly AllowedSkip[] = [
  // The file runs its tests in both of the proxy's modes, and these apply to only one.
  { test: /network\.test\.ts: .* in the kernel .*\(needs the userspace proxy\)/ },
  { test: /network\.test\.ts: .* in the userspace proxy .*\(needs in-kernel forwarding/ },
  { test: /mariadb\.test\.ts: .*\(needs MARIADB_IMAGE\)/, runsIn: "mariadb" },
  { test: /pebble\.test\.ts: .*\(needs Pebble/, runsIn: "pebble" },
  { test: /traefik\/comparison\.test\.ts: .*\(needs traefik\)/, runsIn: "traefik" },
  { test: /custom_rules\.test\.ts: .*\(needs coredns/, runsIn: "coredns" },
  { test: /console_data\.test\.ts: .*\(needs CONSOLE_DATA_TEST=full\)/, runsIn: "console-data" },
  { test: /upgrade\.test\.ts: .*\(needs UPGRADE_TEST=full\)/, runsIn: `upgrade-${previousRelease}` },
  { test: /older_upgrade\.test\.ts: .*\(needs UPGRADE_FROM\)/, runsIn: `upgrade-${newestOlderRelease}` },
];

/** One failure for each skip that is not allowed. `part` is the part of the release check that skipped the tests. */
export function skipFailures(skipped: readonly string[], part?: string): string[] {
  const allowed = allowedSkips.filter(({ runsIn }) => part === undefined || runsIn !== part);
  return skipped.filter((name) => !allowed.some(({ test }) => test.test(name))).map((name) => `skipped: ${name}`);
}
