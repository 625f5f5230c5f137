/** The commits from which an upgrade is promised. Each also has stored data in test/fixtures/releases. */

export const previousRelease = "2295afa";
export const earlierReleases = [
  "356f0a1",
  "41dc87e",
  "8bff029",
  "02d5d53",
  "cde1889",
  "7813330",
  "b3c983a",
  previousRelease,
] as const;
/** The releases that cannot share a cluster with this one. */
export const olderReleases = earlierReleases.filter((commit) => commit !== previousRelease);
export const newestOlderRelease = "b3c983a";
export type EarlierRelease = (typeof earlierReleases)[number];
