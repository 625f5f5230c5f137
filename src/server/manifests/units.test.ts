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
    "no nested overlay, and not its base",
    { ...base, "o/p/kustomization.yaml": "resources:\r\n- ../../base/\r\n" },
    "!o/p/kustomization.yaml",
  ],
  [
    "no base of a malformed overlay",
    { ...base, "o/kustomization.yaml": 'resources: ["../base"' },
    "o/kustomization.yaml",
  ],
  ["no base of a skipped overlay", { ...base, "o/kustomization.yaml": "resources: [../base]", "o.skip": "" }, ""],
  [
    "a kustomization that only a comment names",
    { "app/kustomization.yaml": "", "o/kustomization.yaml": "# ../app" },
    "app/kustomization.yaml o/kustomization.yaml",
  ],
  ["no base without an overlay", base, "!base/kustomization.yaml"],
  ["no file of a base that is still being copied", empty("k/base/web.yaml"), "!k/base/web.yaml"],
  [
    "no base of an overlay with a mistyped reference",
    { "k/base/kustomization.yaml": "", "k/o/p/kustomization.yaml": "resources: [../../bse]" },
    "!k/base/kustomization.yaml !k/o/p/kustomization.yaml",
  ],
  ["a standalone kustomization at any depth", empty("a/b/kustomization.yaml a/b/c.yaml"), "a/b/kustomization.yaml"],
  [
    "no overlay whose nested base could be built alone",
    { "a/b/kustomization.yaml": "", "o/kustomization.yaml": "resources: [../a/b]" },
    "!o/kustomization.yaml",
  ],
  [
    "an overlay that the top of its tree names",
    empty("k/kustomization.yaml k/base/kustomization.yaml k/o/p/kustomization.yaml"),
    "k/kustomization.yaml",
  ],
  [
    "no overlay whose base could be built alone",
    { "app/kustomization.yaml": "", "o/kustomization.yaml": "resources: [../app]" },
    "!o/kustomization.yaml",
  ],
  ["no component", { "c/kustomization.yaml": "kind: Component", "c/patch.yaml": "" }, ""],
])("the directory applies %s", (_, files, expected) => {
  // "!" marks a unit that is only reported.
  expect(
    plan(files)
      .map(({ path, file }) => (file.bytes ? path : `!${path}`))
      .join(" "),
  ).toBe(expected);
});

test("a kustomization changes with every file that it can read, and with no other", () => {
  const files = {
    ...empty("common/kustomization.yaml common/a.yaml common.skip prod/.env other.yaml"),
    "base/kustomization.yaml": "resources: [../common]",
    "prod/kustomization.yaml": "resources: [../base]",
  };
  const fingerprint = (changes: object) => plan({ ...files, ...changes }).at(-1)?.fingerprint;
  for (const path of ["common/a.yaml", "prod/.env", "base/new.yaml"])
    expect(fingerprint({ [path]: "x" })).not.toBe(fingerprint({}));
  expect(fingerprint({ "other.yaml": "x" })).toBe(fingerprint({}));
});

test.each([
  ["base/cm.yaml", "", "named base are", "base-app/kustomization.yaml"],
  ["a/b/bases/c/kustomization.yaml", "", "named bases,", "a/b/kustomization.yaml"],
  ["a/overlays/prod/kustomization.yaml", "", "named overlays,", "a/kustomization.yaml"],
  ["components/c/kustomization.yaml", "", "named components,", "components-c-app/kustomization.yaml"],
  ["a/prod/kustomization.yaml", "resources: [../common]", "refers to a/common", "a-prod-app/kustomization.yaml"],
])("the refusal of %s names its cause, and the files that end it", (path, text, cause, added) => {
  const problem = plan({ [path]: text })[0]?.file.problem ?? "";
  expect(problem).toContain(cause);
  const advised = [...problem.matchAll(/(\S+\/kustomization\.yaml) (?:with "(.*?)")?/g)];
  const files = Object.fromEntries(advised.map(([, file = "", content = ""]) => [file, content]));
  expect(plan({ [path]: text, ...files }).map((unit) => unit.file.problem ?? unit.path)).toEqual([added]);
});
