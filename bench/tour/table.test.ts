import { expect, test } from "bun:test";
import { command, type Operation, select } from "./operation.ts";
import { markdownOf } from "./table.ts";

const operation = (name: string, more: Partial<Operation> = {}): Operation => ({
  ...command("true"),
  name,
  title: name,
  floor: { title: "plain", ...command("true") },
  ...more,
});

test("a selection includes what its operations need, in the tour's order", () => {
  const all = [operation("a"), operation("b", { needs: "a" }), operation("c"), operation("d", { needs: "b" })];
  expect(select(all, ["d"]).map(({ name }) => name)).toEqual(["a", "b", "d"]);
});

test("the table names a deliberate wait, and has no figure for an operation that failed", () => {
  const deploy = operation("deploy", { floor: { title: "plain", waitSeconds: 5, ...command("true") } });
  const sizes = { apps: 5, megabytes: 10, files: 200, logLines: 2000 };
  const table = markdownOf(
    [deploy],
    [
      { sizes, outcomes: { deploy: { seconds: 9, floorSeconds: 6, waitSeconds: 5, runs: 1 } } },
      { sizes: { ...sizes, apps: 50 }, outcomes: { deploy: { error: "the page is old" } } },
    ],
  );
  expect(table.split("\n").slice(0, 3)).toEqual([
    "| Operation | Its floor | 5 apps (s) | Floor (s) | Ratio | 50 apps (s) | Floor (s) | Ratio |",
    "|---|---|--:|--:|--:|--:|--:|--:|",
    "| deploy | plain + 5 s | 9.0 | 6.0 | 1.5 | Failed |  |  |",
  ]);
});
