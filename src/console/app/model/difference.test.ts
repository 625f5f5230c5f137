import { expect, test } from "bun:test";
import { yamlDiff } from "./difference.ts";

const template = (image: string, extraSpec: object = {}) => ({
  spec: { containers: [{ name: "web", image, ports: [80] }], ...extraSpec },
});
const diffLines = (from: unknown, to: unknown) => yamlDiff(from, to, 1).map(({ sign, text }) => `${sign}${text}`);

test("a diff shows the changed lines with one line of context", () => {
  expect(diffLines(template("nginx:1"), template("nginx:2"))).toEqual([
    "   - name: web",
    "-    image: nginx:1",
    "+    image: nginx:2",
    "     ports:",
  ]);
  expect(diffLines(template("nginx:1"), template("nginx:1", { hostNetwork: true }))).toEqual([
    "     - 80",
    "+  hostNetwork: true",
  ]);
  expect(diffLines(template("nginx:1"), template("nginx:1"))).toEqual([]);
});
