import { expect, test } from "bun:test";
import { unitsOf } from "./units.ts";

const plan = (texts: Readonly<Record<string, string>>) =>
  unitsOf(new Map(Object.entries(texts).map(([path, text]) => [path, { digest: text, bytes: Buffer.from(text) }])));
const empty = (paths: string) => Object.fromEntries(paths.split(" ").map((path) => [path, ""]));
const base = empty("base/kustomization.yaml base/web.yaml");

test.each<[string, Record<string, string>, string]>([
  ["manifests at any depth, by path", empty("z.json a/b/c.yml B.YAML 10.yaml"), "10.yaml B.YAML a/b/c.yml z.json"],
  ["no other or hidden files", empty("a.yaml a.yaml.bak README.md .b.yaml .old/c.yaml"), "a.yaml"],
  ["no skipped file or directory", empty("a.yaml a.yaml.skip d/a.yaml e/a.yaml e.skip"), "d/a.yaml"],
  [
    "a kustomization as a whole",
    empty("k/Kustomization k/a.yaml k/x/kustomization.yml k2.yaml"),
    "k/Kustomization k2.yaml",
  ],
  ["a kustomization at the top", empty("kustomization.yaml a.yaml d/b.yaml"), "kustomization.yaml"],
  ["nothing of a skipped kustomization", { ...base, "base/kustomization.yaml.skip": "" }, ""],
  [
    "an overlay without its base",
    { ...base, "o/p/kustomization.yaml": "resources:\r\n- ../../base/\r\n" },
    "o/p/kustomization.yaml",
  ],
  [
    "no base of a malformed overlay",
    { ...base, "o/kustomization.yaml": 'resources: ["../base"' },
    "o/kustomization.yaml",
  ],
  ["no base of a skipped overlay", { ...base, "o/kustomization.yaml": "resources: [../base]", "o.skip": "" }, ""],
  [
    "a base that only a comment names",
    { ...base, "o/kustomization.yaml": "# ../base" },
    "base/kustomization.yaml o/kustomization.yaml",
  ],
  ["no component", { "c/kustomization.yaml": "kind: Component", "c/patch.yaml": "" }, ""],
])("the directory applies %s", (_, files, expected) => {
  expect(
    plan(files)
      .map(({ path }) => path)
      .join(" "),
  ).toBe(expected);
});

test("a kustomization changes with every file that it can read, and with no other", () => {
  const files = {
    ...empty("common/kustomization.yaml common/a.yaml prod/.env other.yaml"),
    "base/kustomization.yaml": "resources: [../common]",
    "prod/kustomization.yaml": "resources: [../base]",
  };
  const fingerprint = (changes: object) => plan({ ...files, ...changes }).at(-1)?.fingerprint;
  for (const path of ["common/a.yaml", "prod/.env", "base/new.yaml"])
    expect(fingerprint({ [path]: "x" })).not.toBe(fingerprint({}));
  expect(fingerprint({ "other.yaml": "x" })).toBe(fingerprint({}));
});
