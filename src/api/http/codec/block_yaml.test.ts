import { expect, test } from "bun:test";
import * as fc from "fast-check";
import { stringify } from "yaml";
import { readBlockYaml } from "./block_yaml.ts";
import { parseWithFullParser, readYaml } from "./yaml_body.ts";

/** A parser's result as a comparable string: the value, including key order, or the error. */
function outcome(read: (text: string) => unknown, text: string): string {
  try {
    return JSON.stringify(read(text), (_, value: unknown) =>
      typeof value === "bigint" || typeof value === "number" ? `${typeof value} ${1 / Number(value)} ${value}` : value,
    );
  } catch (error) {
    return String(error);
  }
}

const readWithFastParser = (text: string) => readYaml(text, true);

const scalars = fc.constantFrom(
  ..."a|yes|No|null|~|1|010|0x1f|1_000|1.5|1e3|-.inf|12:30|2026-11-23|9007199254740993|-v|a: b|a #b|#|it's|'|\"|\\|x\\n|<<".split(
    "|",
  ),
  ...'a b|a  b|- a|[a]|{a}|&a|*a|!a|%|@|`|: |:80|?|f:metadata|k:{"type":"Ready"}|10Gi|true|ä|\u2028|\u0085|---|...'.split(
    "|",
  ),
  ...["", " ", " a", "a ", "a\n", "\na", "a\n\n b\n", "a\n\n\n", "\ta", "a\tb", "\n", "a\r\nb", "\u0007"],
  `${"long words that are folded ".repeat(6)}end`,
  `${"say: 'it' ".repeat(12)}\n\tand "more" \\ `.repeat(2),
);
const texts = fc.oneof(scalars, scalars, fc.string());
const { value: values } = fc.letrec((recurse) => ({
  value: fc.oneof(
    { maxDepth: 4, withCrossShrink: true },
    fc.oneof(texts, fc.integer(), fc.boolean(), fc.constant(null), fc.double({ noNaN: true })),
    fc.array(recurse("value"), { maxLength: 4 }),
    fc.dictionary(texts, recurse("value"), { maxKeys: 4 }),
  ),
}));
const styles = fc.record({
  version: fc.constant("1.1" as const),
  indent: fc.constantFrom(2, 4),
  indentSeq: fc.boolean(),
  lineWidth: fc.constantFrom(0, 20, 80),
  singleQuote: fc.constantFrom(null, true, false),
  blockQuote: fc.constantFrom(true, false, "folded" as const, "literal" as const),
  defaultStringType: fc.constantFrom("PLAIN" as const, "QUOTE_DOUBLE" as const, "QUOTE_SINGLE" as const),
});

test("the fast parser yields the same value, duplicate keys and errors as the full parser", () => {
  const insertedText = fc.constantFrom(
    "\n",
    " ",
    "  ",
    "- ",
    ": ",
    "a: 1\n",
    "#",
    "'",
    '"',
    "|\n",
    ">-\n",
    "|2\n",
    "[",
    "]",
    "{",
    ",",
    "\t",
    "---\n",
    "",
  );
  const textEdit = fc.record({ at: fc.nat(), deleteCount: fc.nat(3), piece: insertedText });
  fc.assert(
    fc.property(fc.dictionary(texts, values), styles, fc.array(textEdit, { maxLength: 3 }), (value, style, changes) => {
      const text = changes.reduce(
        (before, { at, deleteCount, piece }) => {
          const offset = at % (before.length + 1);
          return before.slice(0, offset) + piece + before.slice(offset + deleteCount);
        },
        stringify(value, style),
      );
      expect(outcome(readWithFastParser, text)).toBe(outcome(parseWithFullParser, text));
    }),
    { numRuns: 1000 },
  );
});

test("the fast parser agrees with the full parser on document markers and on tabs in multi-line strings", () => {
  const texts = ["a: 'b\n  \tc'\n", 'a: "b\n  \tc"\n', "--- a: 1\n", "a: 1\n--- b: 2\n", "a: 1\n... b: 2\n"];
  for (const text of texts) expect(outcome(readWithFastParser, text)).toBe(outcome(parseWithFullParser, text));
});

test("the fast parser handles typical Kubernetes manifests", () => {
  const text = `---
# Source: web/templates/config.yaml
apiVersion: v1
kind: ConfigMap
metadata:
  name: "web" # by hand
  labels: {app: web, "b.c/d": 'e'}
  annotations:
    text: a text that is
      folded

      twice
    single: 'it''s also
      folded'
    double: "and this \\
      \\ too,\\tin tabs"
data:
  run.sh: |
    #!/bin/sh
    \techo "a: b"  # no comment

  start: |2-
      further right
  folded: >-
    one
    line
  all: |+
    x

list:
- a
- - 1
  - [b, "c", -1]
-
  d: null
  f:e:
    k:{"type":"Ready"}: {}
`;
  const read = readBlockYaml(text, (word) => word, { depth: 10, objects: 100, duplicates: 0 });
  expect(read?.value).toEqual({
    apiVersion: "v1",
    kind: "ConfigMap",
    metadata: {
      name: "web",
      labels: { app: "web", "b.c/d": "e" },
      annotations: {
        text: "a text that is folded\ntwice",
        single: "it's also folded",
        double: "and this  too,\tin tabs",
      },
    },
    data: {
      "run.sh": '#!/bin/sh\n\techo "a: b"  # no comment\n',
      start: "  further right",
      folded: "one line",
      all: "x\n\n",
    },
    list: ["a", ["1", ["b", "c", "-1"]], { d: "null", "f:e": { 'k:{"type":"Ready"}': {} } }],
  });
});
