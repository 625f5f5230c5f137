import { expect, test } from "bun:test";
import { wherry } from "../cluster.test_support.ts";

const configMap = (name: string) => JSON.stringify({ apiVersion: "v1", kind: "ConfigMap", metadata: { name } });
const files = {
  "/m/a.json": configMap("a"),
  "/m/b.json": configMap("b"),
  "/m/c,d.json": configMap("comma"),
  "/m/e,f/g.json": configMap("g"),
  "/m/e,f/deep/h.json": configMap("h"),
  "/m/two.json": configMap("one") + configMap("two"),
};

test.each([
  ["-f /m/a.json,/m/b.json", ["a", "b"]],
  ["-f /m/c,d.json", ["comma"]],
  ["-f /m/two.json", ["one", "two"]],
  ["-Rf /m/e,f", ["g", "h"]],
  ["-f /m/e,f -R --recursive=false", ["g"]],
  ["-Rf /m/e,f --recursive=false", ["g"]],
  ["-f /m/a.json,", []],
])("create %s reads the expected manifests", async (flags, names) => {
  const { out } = await wherry(`create ${flags} --dry-run=true -o name`.split(" "), { files });
  expect((out.match(/(?<=\/)\w+/g) ?? []).toSorted()).toEqual(names);
});
