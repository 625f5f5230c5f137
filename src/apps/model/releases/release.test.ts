import { expect, test } from "bun:test";
import { imageList } from "../../apply/releases/publish_images.ts";
import {
  asReplaced,
  defaultRollbackTarget,
  keptImages,
  parseReleases,
  type Release,
  withoutOldReleases,
  withShownOutcome,
} from "./release.ts";

/**
 * Builds a release history from a string with one character per release, oldest first: "d" is a successful deploy, "f"
 * is a failed deploy, "b" is a failed build, and a digit is a rollback to the release with that number. Returns the
 * releases newest first.
 */
function history(text: string): Release[] {
  const releases = [...text].map(
    (letter, index): Release => ({
      number: index + 1,
      at: "",
      user: "ada",
      via: "cli",
      changes: [],
      outcome: "fb".includes(letter) ? "failed" : "deployed",
      isFailedBuild: letter === "b",
      restores: Number(letter) || undefined,
      images: [{ workload: "Deployment/web", container: "web", image: `web:${index + 1}` }],
    }),
  );
  return releases.reverse();
}

test.each([
  ["d", undefined],
  ["dd", 1],
  ["db", undefined],
  ["ddb", 1],
  ["ddfb", 2],
  ["ddff", 2],
  ["dfd", 1],
  ["ddd2", 1],
  ["ddf2", 1],
  ["dd1", undefined],
  ["dd1d", 3],
  ["dd1f", 3],
])("after the history %s, a rollback restores release %p", (text, number) => {
  expect(defaultRollbackTarget(history(text))?.number).toBe(number);
});

test("deployed releases and their images are kept even after many failed releases", () => {
  const kept = withoutOldReleases(history("d".repeat(8) + "f".repeat(20)));
  expect(kept.map(({ number }) => number).slice(9)).toEqual([19, 8, 7, 6, 5, 4, 3]);
  expect(keptImages(kept)).toEqual([28, 8, 7, 6, 5, 4, 3].map((number) => `web:${number}`));
});

test("failures and their rollbacks push out no working release, and each release that the list names stays", () => {
  const kept = withoutOldReleases(history(`dddddd${"f6".repeat(12)}`));
  expect(kept.map(({ number }) => number).slice(9)).toEqual([21, 6, 5, 4, 3, 2, 1]);
  expect(parseReleases(JSON.stringify(kept))).toHaveLength(kept.length);
  expect(withoutOldReleases(history("dddddddddddd1")).at(-1)?.number).toBe(1);
});

const onTrial = [{ apiVersion: "apps/v1", kind: "Deployment", name: "web" }];
const baseline = { domains: {}, ports: {} };
test.each<[Partial<Release>, Release["outcome"]]>([
  [{ outcome: "deployed" }, "deployed"],
  [{ outcome: "deployed", onTrial }, "unfinished"],
  [{ outcome: "deployed", onTrial, baseline }, "deployed"],
  [{ outcome: "unfinished" }, "unfinished"],
  [{ outcome: "unfinished", isApplied: true, onTrial }, "unfinished"],
  [{ outcome: "unfinished", isApplied: true, onTrial, baseline }, "deployed"],
  [{ outcome: "failed", isApplied: true, onTrial, baseline }, "failed"],
])("a release with %j is %s, also after it is replaced", (fields, outcome) => {
  const releases = history("d").map((one) => ({ ...one, ...fields }));
  expect(releases.map(withShownOutcome)).toMatchObject([{ outcome }]);
  expect(releases.map(asReplaced).map(withShownOutcome)).toMatchObject([{ outcome }]);
});

test("only the newest failed builds are kept, and they do not push other releases out of the history", () => {
  const kept = withoutOldReleases(history(`df${"b".repeat(20)}`));
  expect(kept.map(({ number }) => number)).toEqual([22, 21, 20, 19, 18, 2, 1]);
  expect(keptImages(kept)).toEqual(["web:2", "web:1"]);
});

test("damaged entries are dropped", () => {
  const [valid] = history("d");
  const badNode = { ...valid, images: [{ workload: "", container: "", image: "", node: ".." }] };
  expect(parseReleases(JSON.stringify([null, { number: "1" }, badNode, valid]))).toHaveLength(1);
  for (const stored of [undefined, "{", "{}"]) expect(parseReleases(stored)).toEqual([]);
});

test("one namespace with many images cannot push another namespace's images off the list of kept images", () => {
  const record = (namespace: string, names: readonly string[]) => {
    const images = names.map((image) => ({ workload: "", container: "", image }));
    const data = { "releases.json": JSON.stringify([{ ...history("d")[0], images }]) };
    return { metadata: { namespace, name: "", uid: "", resourceVersion: "", creationTimestamp: "" }, data };
  };
  const manyImages = Array.from({ length: 3000 }, (_, index) => String(index).padEnd(500, "a"));
  const list = imageList([record("greedy", manyImages), record("shop", ["web:1"])]);
  expect([list.length <= 900_000, list.split("\n").includes("web:1")]).toEqual([true, true]);
});

test("releases with the same images do not push out the images of an earlier version", () => {
  const [newest, ...older] = history("dddddddd");
  const sameImages = older.map((one) => (one.number === 1 ? one : { ...one, images: newest?.images ?? [] }));
  expect(keptImages([...history("dddddddd").slice(0, 1), ...sameImages])).toEqual(["web:8", "web:1"]);
});
