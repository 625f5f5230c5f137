import { describe, expect, test } from "bun:test";
import { type KnownFailure, knownFailureOf, readKnownFailures } from "./known_failures.ts";
import { parseOptions, UsageError } from "./options.ts";
import { literalPattern, parseReport, type TestResult } from "./report.ts";
import { summarize } from "./summary.ts";

const known: KnownFailure[] = [
  { cause: "limit", reason: "No node logs", run: true, tests: ["proxy logs"] },
  { cause: "machine", reason: "No NFS", run: false, tests: ["[Driver: nfs]"] },
];
const result = (name: string, outcome: TestResult["outcome"]): TestResult => ({ name, outcome, message: "why\nmore" });
const summaryOf = (results: TestResult[], ...notRun: string[]) =>
  summarize([...results.map(({ name }) => name), ...notRun], results, known);

describe("the options", () => {
  test.each([
    [["storage"], 'Unknown set "storage"'],
    [["--procs", "0"], "--procs must be a positive integer"],
    [["--name", "../x"], "--name may contain"],
    [["--focus", "a", "--failed-in", "b"], "either --focus or --failed-in"],
    [["--retries", "2"], "--retries"],
  ])("%j is rejected with the cause", (args, cause) => {
    expect(() => parseOptions(args)).toThrow(UsageError);
    expect(() => parseOptions(args)).toThrow(cause);
  });

  test("the default set is conformance, but a repeat looks in every set and keeps the first run's reports", () => {
    expect(parseOptions([])).toMatchObject({ name: "conformance", labelFilter: "(Conformance)" });
    const repeat = parseOptions(["--failed-in", "wider"]);
    expect(repeat.name).toBe("repeat");
    expect(repeat.labelFilter.split(" || ")).toHaveLength(5);
  });
});

describe("Ginkgo's report", () => {
  const spec = (LeafNodeText: string, State: string, Message?: string, LeafNodeType = "It") => ({
    ContainerHierarchyTexts: LeafNodeType === "It" ? ["[sig-node]", ""] : null,
    ...{ LeafNodeType, LeafNodeText, State, Failure: Message && { Message } },
  });

  test("it yields the selected tests and a failed setup, and counts a timeout as a failure", () => {
    const SpecReports = [
      spec("", "passed", undefined, "ReportAfterSuite"),
      spec("", "failed", "no nodes", "SynchronizedBeforeSuite"),
      spec("a", "passed"),
      spec("b", "timedout", "late"),
      spec("c", "skipped", "no zones"),
      spec("not selected", "skipped"),
    ];
    expect(parseReport(JSON.stringify([{ SpecReports }]))).toEqual([
      { name: "SynchronizedBeforeSuite", outcome: "failed", message: "no nodes" },
      { name: "[sig-node] a", outcome: "passed", message: "" },
      { name: "[sig-node] b", outcome: "failed", message: "late" },
      { name: "[sig-node] c", outcome: "skipped", message: "no zones" },
    ]);
  });

  test("a name with special characters can be used as a pattern", () => {
    const name = "[sig-node] should *not* restart (a|b) with $x.y";
    expect(new RegExp(`^${literalPattern(name)}$`).test(name)).toBe(true);
  });
});

describe("the summary", () => {
  test("listed failures, listed omissions and the suite's own skips are a success", () => {
    const results = [result("a", "passed"), result("should proxy logs", "failed"), result("c", "skipped")];
    const { isSuccess, text } = summaryOf(results, "[Driver: nfs] mounts");
    expect(isSuccess).toBe(true);
    expect(text).toContain("Listed, and failed:\n  1 (limit) No node logs");
    expect(text).toContain("Listed, and not run:\n  1 (machine) No NFS");
    expect(text).toEndWith("4 selected: 1 passed, 1 failed, 1 skipped, 1 not run");
  });

  test.each([
    ["an unlisted failure", summaryOf([result("a", "failed")]), "FAILED, and not listed"],
    ["a listed test that passes", summaryOf([result("should proxy logs", "passed")]), "PASSED, but listed"],
    ["a skipped conformance test", summaryOf([result("a [Conformance]", "skipped")]), "FAILED, and not listed"],
    ["a test without a result", summaryOf([], "should proxy logs"), "NOT RUN"],
  ])("%s fails the run", (_, { isSuccess, text }, heading) => {
    expect(isSuccess).toBe(false);
    expect(text).toContain(heading);
  });
});

describe("the known failures", () => {
  test("no entry excuses a conformance test", () => {
    expect(knownFailureOf("should proxy logs [Conformance]", known)).toBeUndefined();
  });

  test("the file is valid, and lists no test twice", () => {
    const parts = readKnownFailures().flatMap(({ tests }) => tests);
    expect(parts).toEqual([...new Set(parts)]);
  });
});
