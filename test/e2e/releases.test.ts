/**
 * Tests that data from earlier releases is read intact. Each fixture has a data directory from a `wherry up` that was
 * killed during writes, a backup of the same cluster, and every object as its API returned it.
 */
import { expect, test } from "bun:test";
import { mkdir, readdir, rm } from "node:fs/promises";
import { join } from "node:path";
import { type EarlierRelease, earlierReleases } from "../../scripts/earlier_releases.ts";
import { must } from "./support/command.ts";
import { executable, NodeUnderTest } from "./support/node_under_test.ts";
import { fixtures, idleNode, passphraseEnv, readAll, recordedObjects, type Stored } from "./support/release_fixture.ts";

async function expectUnchanged(release: EarlierRelease, prepare: (node: NodeUnderTest) => Promise<void>) {
  const expected = await recordedObjects(release);
  const node = await NodeUnderTest.start({ ...idleNode, prepare });
  try {
    const actual = await readAll(node);
    const keyOf = ({ kind, metadata }: Stored) => `${kind}/${metadata.name}`;
    expect(actual.map(keyOf)).toEqual(expected.map(keyOf));
    for (const [at, object] of expected.entries()) expect(actual[at]).toEqual(object);
    expect(actual.length).toBeGreaterThan(700);
  } finally {
    // Without a kubelet and a proxy, the node has changed nothing outside its directory.
    await node.stop("SIGTERM");
    await rm(node.directory, { recursive: true });
  }
}

for (const release of earlierReleases)
  test(`a data directory of ${release} opens, and all its objects are unchanged`, () =>
    expectUnchanged(release, async ({ dataDir }) => {
      await mkdir(dataDir);
      await must("tar", ["-C", dataDir, "-xzf", join(fixtures, `${release}.tar.gz`)]);
    }));

/** The first release had no backups. */
const releasesWithBackups = earlierReleases.slice(1);

for (const release of releasesWithBackups)
  test(`a backup of ${release} is restored, and all its objects are unchanged`, () =>
    expectUnchanged(release, async ({ dataDir }) => {
      const backup = join(fixtures, `${release}.tar.gz.age`);
      await must(executable, ["restore", backup, "--data-dir", dataDir], { env: passphraseEnv });
    }));

test("every fixture has a test", async () => {
  const tested = [
    ...earlierReleases.flatMap((release) => [`${release}.jsonl.gz`, `${release}.tar.gz`]),
    ...releasesWithBackups.map((release) => `${release}.tar.gz.age`),
  ];
  expect((await readdir(fixtures)).sort()).toEqual(tested.sort());
});
