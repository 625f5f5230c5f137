import { describe, expect, test } from "bun:test";
import { Command, Option } from "@commander-js/extra-typings";
import { dryRunOption, normaliseFlags, outputOption, parseDurationMs } from "./flags.ts";

const command = () =>
  new Command()
    .addOption(outputOption)
    .addOption(dryRunOption)
    .addOption(new Option("--wait"))
    .option("--no-wait")
    .option("--all")
    .option("-l, --selector <query>");

describe("kubectl flag syntax", () => {
  const cases: readonly [args: string[], normalised: string[]][] = [
    [["--wait=false"], ["--no-wait"]],
    [
      ["--wait=true", "--all=1"],
      ["--wait", "--all"],
    ],
    [["--all=false"], []],
    [["--all", "--all=true", "--all=false"], []],
    [["--all=false", "--all"], ["--all"]],
    [
      ["-o", "--all", "--all=false"],
      ["-o", "--all"],
    ],
    [["-l=app=web"], ["--selector", "app=web"]],
    [
      ["-l", "app=web"],
      ["-l", "app=web"],
    ],
    [["--selector=app=web"], ["--selector", "app=web"]],
    [
      ["--dry-run", "pod"],
      ["--dry-run=client", "pod"],
    ],
    [
      ["--dry-run=server", "pod"],
      ["--dry-run=server", "pod"],
    ],
    [
      ["-o", "--all=x"],
      ["-o", "--all=x"],
    ],
    [
      ["a", "--", "--wait=false"],
      ["a", "--", "--wait=false"],
    ],
  ];
  for (const [args, normalised] of cases)
    test(`${args.join(" ")} is normalised to ${normalised.join(" ") || "nothing"}`, () => {
      expect(normaliseFlags(args, command())).toEqual(normalised);
    });

  test("rejects a boolean value other than true or false", () => {
    expect(() => normaliseFlags(["--wait=maybe"], command())).toThrow('invalid argument "maybe" for "--wait" flag');
  });
});

test("parses Go durations, and a bare number as seconds", () => {
  expect(["60s", "1m30s", "1h", "500ms", "1.5s", "7"].map(parseDurationMs)).toEqual([
    60000, 90000, 3600000, 500, 1500, 7000,
  ]);
  for (const invalid of ["", "s", "1x", "1m 30s", "-1s"])
    expect(() => parseDurationMs(invalid)).toThrow("must be a duration");
});

test("--dry-run accepts kubectl's boolean values", () => {
  const modeOf = (value: string) =>
    command()
      .exitOverride()
      .parse([`--dry-run=${value}`], { from: "user" })
      .opts().dryRun;
  expect(["false", "0", "true", "T", "unchanged"].map(modeOf)).toEqual(["none", "none", "client", "client", "client"]);
});
