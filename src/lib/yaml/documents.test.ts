import { expect, test } from "bun:test";
import { parseYamlDocuments, separateJsonObjects } from "./documents.ts";

const object = { kind: "ConfigMap", data: { a: "b" } };

test.each(["\n", "\r\n", "\r"])("lines may end in %j", async (end) => {
  expect(await parseYamlDocuments(["kind: ConfigMap", "data:", "  a: b", ""].join(end))).toEqual([{ value: object }]);
});

const pasteMistakes: readonly [string, string, string][] = [
  ["a Markdown fence", "```yaml\nkind: ConfigMap\n```\n", "line 1 is a Markdown fence (```), not YAML"],
  [
    "a no-break space after a key",
    "kind: ConfigMap\ndata:\n  a:\u00a0b\n",
    'line 3: "a:" is followed by a no-break space',
  ],
  [
    "a no-break space after the first key",
    "kind:\u00a0ConfigMap\ndata: {}\n",
    'line 1: "kind:" is followed by a no-break space',
  ],
];
test.each(pasteMistakes)("%s is reported as the cause", async (_, text, cause) => {
  expect(await parseYamlDocuments(text)).toEqual([{ problem: expect.stringContaining(cause) }]);
});

test("fences and no-break spaces inside a string are accepted", async () => {
  const [document] = await parseYamlDocuments("a: |\n  ```\n  price:\u00a05\nb: 'price:\u00a05'\n");
  expect(document).toEqual({ value: { a: "```\nprice:\u00a05\n", b: "price:\u00a05" } });
});

test.each(["", " ", "\n", "\n---\n"])("reads JSON objects that are separated by %j", async (separator) => {
  const values = [{ a: '}{"\\' }, { b: { c: [{}] } }, {}];
  const text = values.map((value) => JSON.stringify(value, undefined, 2)).join(separator);
  expect(await parseYamlDocuments(separateJsonObjects(`${text}\n`))).toEqual(values.map((value) => ({ value })));
});

test.each(['{"a":1}{"b":2}{"c":', '{"a":1}{"b":2} x', '{"a":1}{"b":'])(
  "reports the incomplete JSON %s",
  async (text) => {
    expect((await parseYamlDocuments(separateJsonObjects(text))).at(-1)).toHaveProperty("problem");
  },
);
