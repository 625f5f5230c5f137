import { expect, test } from "bun:test";
import { wherry } from "../cluster.test_support.ts";
import { renderHelp } from "./render.ts";

test("wraps descriptions, long flags and examples to the terminal width", () => {
  const items = [
    { term: "--port PORT", text: "Port on which it listens (default: 6443)" },
    { term: "--shutdown-grace-period TIME", text: "Time to wait" },
  ];
  const page = {
    usage: "wherry demo [FLAGS]",
    description: "Run a demo.",
    sections: [
      { title: "Arguments", items: [] },
      { title: "Flags", items },
    ],
    notes: ["A note."],
    examples: ["wherry demo --port 7443 --shutdown-grace-period 30s '0 3 * * *' --port 1"],
  };
  expect(renderHelp(page, 60).split("\n")).toEqual([
    "Usage: wherry demo [FLAGS]",
    "",
    "Run a demo.",
    "",
    "Flags:",
    "  --port PORT                 Port on which it listens",
    "                              (default: 6443)",
    "  --shutdown-grace-period TIME",
    "                              Time to wait",
    "",
    "A note.",
    "",
    "Example:",
    "  wherry demo --port 7443 --shutdown-grace-period 30s \\",
    "    '0 3 * * *' --port 1",
    "",
  ]);
});

test("a command's help shows defaults, and optional values as [=VALUE]", async () => {
  const { code, out } = await wherry(["patch", "--help"]);
  expect(code).toBe(0);
  expect(out).toStartWith("Usage: wherry patch ");
  expect(out).toContain("(default: strategic)");
  expect(out).toContain("\n  --dry-run[=MODE] ");
});
