import { describe, expect, test } from "bun:test";
import { checkLock } from "./tidy/lock_file.ts";
import { blank, parse } from "./tidy/source.ts";
import { checkMarkdownWording } from "./tidy/wording.ts";
import { check, checkProse } from "./tidy.ts";

const rulesOf = (...files: [string, string][]) =>
  check(files.map(([path, text]) => parse(path, text))).map(({ file, rule }) => `${file}: ${rule}`);

describe("tidy", () => {
  test("finds an import that the rules do not allow", () => {
    const rules = rulesOf(
      ["src/main.ts", `import "./kinds/pod.ts";`],
      ["src/kinds/pod.ts", `import { x } from "../store/store.ts";`],
      ["src/store/store.ts", "export const x = 1;"],
    );
    expect(rules).toEqual(["src/kinds/pod.ts: kinds may import nothing, not store"]);
  });

  describe("the directories of src/apps", () => {
    const cyclesOf = (...imports: [from: string, to: string][]) =>
      rulesOf(
        ...imports.flatMap(([from, to], at): [string, string][] => [
          [`src/apps/${from}/a${at}.ts`, `import "${"../".repeat(from.split("/").length)}${to}/b${at}.ts";`],
          [`src/apps/${to}/b${at}.ts`, ""],
        ]),
      ).filter((rule) => !rule.includes("no file imports"));

    test("may import one way", () => {
      expect(cyclesOf(["plan", "plan/facts"], ["plan/ports", "plan/facts"], ["plan/facts", "model"])).toEqual([]);
    });

    test.each([
      [
        "two siblings",
        [
          ["plan/a", "plan/b"],
          ["plan/b", "plan/a"],
        ],
      ],
      [
        "a directory and its subdirectory",
        [
          ["plan", "plan/a"],
          ["plan/a", "plan"],
        ],
      ],
      [
        "two directories, through their subdirectories",
        [
          ["plan/a/x", "plan/b/y"],
          ["plan/b/z", "plan/a/w"],
        ],
      ],
      [
        "three directories in a ring",
        [
          ["plan/a", "plan/b"],
          ["plan/b", "plan/c"],
          ["plan/c", "plan/a"],
        ],
      ],
    ])("may not import each other: %s", (_, imports) => {
      expect(cyclesOf(...(imports as [string, string][]))).toEqual([
        expect.stringContaining("directories import each other"),
      ]);
    });

    test("may not import a later step of a deploy", () => {
      expect(cyclesOf(["apply", "judge"])).toEqual([expect.stringMatching(/apply may import model, .*, not judge$/)]);
    });
  });

  test("finds two modules of one name", () => {
    const rules = rulesOf(["src/data/plan/a.ts", ""], ["src/apps/plan/a.ts", ""]);
    expect(rules).toContain("src/apps/plan: the module has the same name as src/data/plan: rename one");
  });

  test.each([
    ["const x = { a, ...{ b, c } };", true],
    ["const [a, b] = [1, f(...c)];", true],
    ["let [a = 1, { b }]: [A, B] = [\n  x,\n  y,\n];", true],
    ["const x = { ...(a && { b }) };", false],
    ["const [first] = [...set];", false],
    ["const [a, b] = [x, y].map(f);", false],
    ["for (const [a, b] of c) [d, e] = [a, b];", false],
    ['const text = "...{ a }";', false],
  ])("judges whether %j is packed", (code, isPacked) => {
    expect(rulesOf(["src/main.ts", code])).toHaveLength(isPacked ? 1 : 0);
  });

  describe("the client", () => {
    const rulesOfClient = (statement: string, path: string, text: string) =>
      rulesOf(
        ["src/client_main.ts", `import "./command_line.ts";`],
        ["src/command_line.ts", statement.replace("PATH", `./${path}`)],
        [`src/${path}`, text],
      );

    test.each([
      ["server/process/host.ts", ""],
      ["node/docker/real/connection.ts", ""],
      ["env/real/a.ts", 'read("/proc/self/mounts");'],
      ["env/real/a.ts", 'await import("bun:ffi");'],
      ["env/real/a.ts", 'run("systemctl", []);'],
    ])("may not load %s with the text '%s', even on demand", (path, text) => {
      for (const statement of ['import {\n  a,\n} from "PATH";', 'const load = () => import("PATH");'])
        expect(rulesOfClient(statement, path, text)).toEqual([expect.stringContaining(`the client loads src/${path}`)]);
    });

    test("may import the server's types, and portable I/O", () => {
      expect(rulesOfClient('import type {\n  A,\n} from "PATH";', "server/process/host.ts", "")).toEqual([]);
      expect(rulesOfClient('import "PATH";', "env/real/a.ts", 'import "node:fs";')).toEqual([]);
    });
  });

  describe("the order of the layers", () => {
    const layers = ["console", "data/forks", "apps/deploy", "health/diagnosis", "cluster/inventory"];
    const rulesOfImport = (from: string, to: string) =>
      rulesOf(
        ["src/main.ts", `import "./${from}/a.ts";`],
        [`src/${from}/a.ts`, `import "${"../".repeat(from.split("/").length)}${to}/b.ts";`],
        [`src/${to}/b.ts`, ""],
      );

    test.each(layers.flatMap((to, at) => layers.slice(at + 1).map((from) => [from, to])))(
      "rejects an import from %s of %s",
      (from, to) => {
        expect(rulesOfImport(from, to)).toEqual([expect.stringContaining("console > data > apps > health > cluster")]);
      },
    );

    test.each(layers.slice(0, -1))("rejects an import of %s from a module of Kubernetes", (to) => {
      expect(rulesOfImport("control", to)).toEqual([expect.stringContaining("it may import only cluster/")]);
    });

    test.each([
      ["console", "data/backup"],
      ["data/forks", "apps/deploy"],
      ["apps/deploy", "health/diagnosis"],
      ["health/diagnosis", "cluster/inventory"],
      ["control", "cluster/inventory"],
      ["cli", "data/forks"],
      ["server", "console"],
    ])("allows an import from %s of %s", (from, to) => {
      expect(rulesOfImport(from, to)).toEqual([]);
    });
  });

  test("finds an import cycle and an unused file", () => {
    const rules = rulesOf(
      ["src/main.ts", `import "./store/a.ts";`],
      ["src/store/a.ts", `import "./b.ts";`],
      ["src/store/b.ts", `import "./a.ts";`],
      ["src/store/lonely.ts", ""],
    );
    expect(rules).toEqual([
      "src/store/a.ts: import cycle: src/store/a.ts -> src/store/b.ts -> src/store/a.ts",
      "src/store/lonely.ts: no file imports this file",
    ]);
  });

  test("finds effects in code, not in comments or strings", () => {
    const rules = rulesOf(
      ["src/main.ts", `import "./store/a.ts";`],
      ["src/store/a.ts", ["// Date.now", `const a = "Date.now";`, `const b = \`\${Date.now()}\`;`].join("\n")],
    );
    expect(rules).toEqual(["src/store/a.ts: Date.now is an effect: inject it through env"]);
  });

  test("finds an effect under another name, through the global object, and as a bare statement", () => {
    const effects = [
      'fetch("x");',
      'void fetch("x");',
      "const f = fetch;",
      "globalThis.setTimeout(go, 1);",
      'globalThis["fetch"]("x");',
      "const { now } = Date;",
      'Date["now"]();',
      "const a = Date();",
      "process.hrtime();",
      'Bun.file("x");',
      'require("fs");',
      'import "fs";',
    ];
    for (const effect of effects) {
      const rules = rulesOf(["src/main.ts", `import "./store/a.ts";`], ["src/store/a.ts", effect]);
      expect({ effect, violations: rules.length }).toEqual({ effect, violations: 1 });
    }
    const harmless = [
      "interface Client {",
      "  fetch(url: string): Promise<Response>;",
      "  readonly fetch: (url: string) => Promise<Response>;",
      "}",
      "const answer = await client.fetch(url);",
      "const at = new Date(Date.parse(text));",
    ];
    expect(rulesOf(["src/main.ts", `import "./store/a.ts";`], ["src/store/a.ts", harmless.join("\n")])).toEqual([]);
  });

  test("finds a kind that is not listed", () => {
    const rules = rulesOf(
      ["src/main.ts", `import "./kinds/all.ts"; import "./kinds/core/pod.ts"`],
      ["src/kinds/all.ts", "export const allKinds = [];"],
      ["src/kinds/core/pod.ts", "export const podKind = defineKind({});"],
    );
    expect(rules).toEqual(["src/kinds/core/pod.ts: podKind is not in src/kinds/all.ts"]);
  });

  test("rejects imports of the simulator and of real I/O in code that must run in the simulator", () => {
    const rules = rulesOf(
      ["src/main.ts", `import "./server/server.ts";`],
      ["src/server/server.ts", `import "../node/docker/real/runtime.ts"; import "../node/a.ts";`],
      ["src/node/docker/real/runtime.ts", `import "dockerode";`],
      ["src/node/a.ts", `import "node:fs"; import "../sim/clock.ts";`],
      ["src/sim/clock.ts", ""],
    );
    expect(rules).toEqual([
      "src/node/a.ts: only tests may import the simulator",
      "src/node/a.ts: node:fs does I/O: inject the effect through env",
      "src/server/server.ts: src/node/docker/real/runtime.ts does real I/O: inject it from a composition root",
    ]);
  });

  test("finds non-standard terms in messages and JSX text, but not in keys or in the strings of tests", () => {
    const violations = (path: string, text: string) =>
      rulesOf(["src/main.ts", `import "../${path}";`], [path, text]).filter((rule) => rule.includes("standard term"));
    expect(violations("src/node/a.ts", `fail("The image cannot be had");`)).toEqual([
      'src/node/a.ts: "cannot be had" is not the standard term: use "cannot be pulled" or "is unavailable"',
    ]);
    expect(violations("src/node/a.ts", `log(\`🙂 \${pod} starts anew\`);`)).toHaveLength(1);
    expect(violations("src/console/app/a.tsx", "const a = <p>{name} is away</p>;")).toHaveLength(1);
    expect(violations("src/node/a.ts", `const gravity = json["gravity"];`)).toEqual([]);
    expect(violations("src/node/a.test.ts", `fail("The image cannot be had");`)).toEqual([]);
  });

  test.each([
    ["// The pod is made anew.", [1]],
    ["/**\n * The node is gone for\n * good.\n */", [2]],
    ["const a = 1; /* whoever */", [1]],
    ["// The released key is `gravity`.\nconst url = 'http://a/folder b';", []],
    [`// ${"word ".repeat(24)}`, [1]],
    [`const a = "${"x".repeat(130)}";`, []],
    ['test("is applied anew", () => fail("made anew"));', [1]],
    ['describe.skipIf(!isRoot)(\n  "a folder",\n  () => {});', [2]],
    ['test.each([["anew"]])(`whoever sends %s`, () => {});', [1]],
  ])("checks the comments and test titles of %p", (text, lines) => {
    expect(checkProse(parse("a.test.ts", text)).map(({ line }) => line)).toEqual(lines);
  });

  test("finds non-standard terms in Markdown, also across a line break, but not in code spans", () => {
    const text = "Use `gravity` with Sealed Secrets.\nThe server is gone for\ngood.\n```\nmend it\n```\n";
    expect(checkMarkdownWording("a.md", text).map(({ line }) => line)).toEqual([5, 2]);
  });

  test("finds a directory with too many files", () => {
    const files = (count: number) =>
      Array.from({ length: count }, (_, n): [string, string] => [`src/lib/a${n}.test.ts`, ""]);
    expect(rulesOf(...files(50))).toEqual([]);
    expect(rulesOf(...files(51))).toEqual([expect.stringContaining("src/lib: the directory has 51 files")]);
  });

  test("finds a cycle through a .tsx file", () => {
    const rules = rulesOf(
      ["src/console/app/main.tsx", `import "./parts.tsx";`],
      ["src/console/app/parts.tsx", `import type { A } from "./a.ts";\nconst b = <p>it's</p>;`],
      ["src/console/app/a.ts", `import { b } from "./parts.tsx";`],
    );
    expect(rules).toEqual([expect.stringContaining("import cycle")]);
  });

  test("blanking preserves line numbers and code", () => {
    const text = `const a = /[/]x/.test(b); // gone\nconst c = \`x\${a ? \`y\${1}\` : 2}z\`;\n`;
    const { bare } = blank(text);
    expect(bare.split("\n").length).toBe(3);
    expect(bare).toContain("const c =");
    expect(bare).not.toContain("gone");
    expect(bare).not.toContain("z");
  });

  test("finds a dependency that is not pinned, not locked, or locked and not needed", () => {
    const rules = checkLock(
      { dependencies: { kept: "1.0.0", loose: "^1.0.0", fresh: "2.0.0" } },
      {
        packages: {
          "": { dependencies: { kept: "1.0.0", loose: "^1.0.0", dropped: "1.0.0" } },
          "node_modules/kept": { version: "1.0.0", dependencies: { inner: "^1.0.0" } },
          "node_modules/kept/node_modules/inner": { version: "1.2.0", peerDependencies: { outer: "*" } },
          "node_modules/outer": { version: "3.0.0" },
          "node_modules/loose": { version: "1.5.0" },
          "node_modules/dropped": { version: "1.0.0" },
        },
      },
    ).map(({ file, rule }) => `${file}: ${rule}`);
    expect(rules).toEqual([
      'package.json: loose "^1.0.0" is not an exact version',
      "package-lock.json: loose ^1.0.0 of package.json is not locked: run npm install",
      "package-lock.json: fresh 2.0.0 of package.json is not locked: run npm install",
      "package-lock.json: dropped is not in package.json: run npm install",
      "package-lock.json: node_modules/dropped is locked but unused",
    ]);
  });
});
