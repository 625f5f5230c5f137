import { expect, test } from "bun:test";
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { earlierReleases, previousRelease } from "../scripts/earlier_releases.ts";
import { oldestPeerRelease } from "../src/lib/peers/oldest_peer.ts";
import { version } from "../src/server/version.ts";

test.each(["package.json", "package-lock.json"])("%s has the executable's version", (file) => {
  expect(JSON.parse(readFileSync(join(import.meta.dirname, "..", file), "utf8")).version).toBe(version);
});

test("upgrades are tested from every earlier release in the changelog, and CI starts from the newest", () => {
  const changelog = readFileSync(join(import.meta.dirname, "..", "CHANGELOG.md"), "utf8");
  const headings = [...changelog.matchAll(/^## (\d\S+)/gm)].map(([, release]) => release);
  const rows = [...changelog.matchAll(/^\| (\d\S+) \| ([0-9a-f]{7,}) \|/gm)];
  expect([version, ...rows.map(([, release]) => release)]).toEqual(headings);
  const commits = rows.map(([, , commit]) => commit);
  expect(commits).toEqual(earlierReleases.toReversed());
  expect(commits[0]).toBe(previousRelease);
});

test.each(["debian/postinst", "install.sh"])(
  "%s gives the steps for a node before the oldest permitted peer",
  (name) => {
    expect(readFileSync(join(import.meta.dirname, name), "utf8")).toContain(
      `needs Wherry ${oldestPeerRelease} or later`,
    );
  },
);
