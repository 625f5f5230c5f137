import { describe, expect, test } from "bun:test";
import { JsonPathError, jsonPath } from "./jsonpath.ts";

const list = {
  kind: "List",
  items: [
    {
      metadata: { name: "a", labels: { "app.kubernetes.io/name": "web" } },
      spec: { port: 80, ready: true },
      tags: ["x", "y", "z"],
    },
    { metadata: { name: "b" }, spec: { port: 443, ready: false }, tags: [] },
  ],
};
const render = (template: string, value: unknown = list) => jsonPath(template)(value);

describe("kubectl's JSONPath", () => {
  const cases: readonly [template: string, text: string][] = [
    ["{.kind}", "List"],
    ["{$.kind}", "List"],
    ["{kind}", "List"],
    [".kind", "List"],
    ["kind", "List"],
    ["{@.kind}", "List"],
    ["kind is {.kind}!", "kind is List!"],
    ["{.items[*].metadata.name}", "a b"],
    ["{.items[0].metadata.name}", "a"],
    ["{.items[-1].metadata.name}", "b"],
    ["{.items[0].tags[0:2]}", "x y"],
    ["{.items[0].tags[-2:]}", "y z"],
    ["{.items[0].tags[::2]}", "x z"],
    ["{.items[0].tags[0,2]}", "x z"],
    ["{.items[0]['metadata','tags']}", '{"labels":{"app.kubernetes.io/name":"web"},"name":"a"} ["x","y","z"]'],
    ["{..name}", "a b"],
    ["{.items..port}", "80 443"],
    ['{.items[?(@.metadata.name=="b")].spec.port}', "443"],
    ["{.items[?(@.spec.port>100)].metadata.name}", "b"],
    ["{.items[?(@.spec.ready==true)].metadata.name}", "a"],
    ["{.items[?(@.metadata.labels)].metadata.name}", "a"],
    ["{.items[0].metadata.labels.app\\.kubernetes\\.io/name}", "web"],
    ['{.items[0].metadata.labels["app.kubernetes.io/name"]}', "web"],
    ['{range .items[*]}{.metadata.name}{"\\t"}{.spec.port}{"\\n"}{end}', "a\t80\nb\t443\n"],
    ["{range .items[*]}{.metadata.name}:{range .tags[*]}{@},{end};{end}", "a:x,y,z,;b:;"],
    ["{.items[0].spec}", '{"port":80,"ready":true}'],
    ["{.items[*].absent}", ""],
    ["{.absent.deeper}", ""],
    ["{.kind}{' and '}{.items[0].metadata.name}", "List and a"],
  ];
  for (const [template, text] of cases)
    test(`${template} gives ${JSON.stringify(text)}`, () => {
      expect(render(template)).toBe(text);
    });

  test("a filter compares integers above 2^53 exactly", () => {
    const value = { ids: [9007199254740993n, 9007199254740992n, 5] };
    expect(render("{.ids[?(@==9007199254740993)]}", value)).toBe("9007199254740993");
    expect(render("{.ids[?(@>6)]}", value)).toBe("9007199254740993 9007199254740992");
  });

  test("a value of null prints nothing", () => {
    expect(render("<{.a}>", { a: null })).toBe("<>");
  });

  test("an index out of bounds reports the index and the length", () => {
    expect(() => render("{.items[7]}")).toThrow("array index out of bounds: index 7, length 2");
  });

  for (const template of [
    "{.items[}",
    "{.items",
    "{range .items[*]}{.x}",
    "{end}",
    "{.items[?(@.a=b)]}",
    "{.items[x]}",
  ])
    test(`${template} is rejected with the error's position`, () => {
      expect(() => render(template)).toThrow(JsonPathError);
      expect(() => render(template)).toThrow(/at character \d+/);
    });
});

test.each(["{.a)}", "{.a ]}", "{.a=}", "{range .a}{.b!}{end}"])(
  "%s is rejected because of the character after its path",
  (template) => {
    expect(() => jsonPath(template)).toThrow("needs a path");
  },
);

test("a path that matches too many values is aborted", () => {
  let value: unknown = {};
  for (let depth = 0; depth < 300; depth++) value = { a: value };
  expect(() => jsonPath("{..*..*..*..*}")(value)).toThrow("more than 1000000 values");
});
