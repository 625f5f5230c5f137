import { expect, test } from "bun:test";
import { withShortStacks } from "./stack_frames.ts";

const times = (...frame: string[]) => Array.from({ length: 100 }, () => frame).flat();

// The log reader has replaced each tab with a space.
test.each([
  [
    "Ruby",
    "/app/models/item.rb:2:in `<class:Item>': undefined method `valdates' for class Item (NoMethodError)",
    ["Did you mean?  validates", ...times(" from /gems/zeitwerk/kernel.rb:26:in `require'", "bin/rails:4:in '<main>'")],
  ],
  [
    "Node",
    "Error: Cannot find module 'expres'",
    [...times("    at Module._load (node:internal/modules/cjs/loader:1038:27)"), "}", "", "Node.js v20.20.2"],
  ],
  [
    "Node with a full heap",
    "FATAL ERROR: Reached heap limit Allocation failed - JavaScript heap out of memory",
    [
      "----- Native stack trace -----",
      "",
      ...times(
        " 1: 0xb78db3 node::OOMErrorHandler(char const*, v8::OOMDetails const&) [node]",
        "10: 0x195e476  [node]",
      ),
    ],
  ],
  [
    "Java",
    "java.lang.IllegalStateException: no data source",
    [...times(" at org.example.App.main(App.java:3)"), "Caused by: x", ...times(" at a.B.c(B.java:1)"), " ... 9 more"],
  ],
  [
    "Go",
    "panic: assignment to entry in nil map",
    ["", ...times("goroutine 1 [running]:", "main.(*Shop).Open(0x0, {0x1, 0x2})", " /src/main.go:12 +0x1d", "")],
  ],
  [
    "PHP",
    "PHP Fatal error:  Uncaught Error: Call to undefined function nope() in /app/index.php:3",
    ["Stack trace:", ...times("#0 /app/index.php(7): render('a', 1)"), "#100 {main}", "  thrown in /app/index.php"],
  ],
  [
    "Python",
    "ModuleNotFoundError: No module named 'wagtial'",
    [
      "Traceback (most recent call last):",
      ...times('  File "/lib/gunicorn/arbiter.py", line 202, in run', "    self.manage_workers()", "    ^^^^^^^^^"),
      "gunicorn.errors.HaltServer: <HaltServer 'Worker failed to boot.' 3>",
    ],
  ],
])("the last ten lines of a crash in %s have its message", (_, message, rest) => {
  expect(withShortStacks([...times("GET / 200"), message, ...rest]).slice(-10)).toContain(message);
});

test("a log without a long stack stays as it is", () => {
  const log = ["listening", "Error: no", "    at a (b.js:1:1)", "    at c (d.js:1:1)", "12: done", "exiting"];
  expect(withShortStacks(log)).toEqual(log);
});
