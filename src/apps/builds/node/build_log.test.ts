import { expect, test } from "bun:test";
import { BuildLog } from "./build_log.ts";
import { buildKitFailure } from "./buildkit_failure.ts";

function logOf(secrets: readonly string[], ...chunks: string[]): BuildLog {
  const log = new BuildLog(secrets.map((secret) => Buffer.from(secret).toString("base64")));
  for (const chunk of chunks) log.write(Buffer.from(chunk));
  log.end();
  return log;
}

test("masks each line of a secret, even if it is split between chunks", () => {
  const log = logOf(["first-line\nsecond-line\n"], "#5 0.1 fir", "st-line\n#5 0.1 x second-line");
  expect(log.read()).toBe("#5 0.1 ***\n#5 0.1 x ***\n");
});

test("removes terminal control sequences", () => {
  expect(logOf([], "\u001b[31mred\u001b[0m\r\u0007\tend\n").read()).toBe("red\tend\n");
});

test("truncates a long log, but keeps its tail so that the final error is still found", () => {
  const flood = Array.from({ length: 100 }, () => `${"#5 x".repeat(25)}\n`.repeat(1000));
  const log = logOf([], ...flood, "ERROR: failed to solve: last");
  expect(log.read()).toEndWith("Further output is not shown.\n");
  expect(buildKitFailure(log.tail).message).toBe("last");
});

test.each([
  [
    "InvalidDockerfile",
    "failed to build: failed to solve: dockerfile parse error on line 2: unknown instruction: RUNN",
  ],
  [
    "BaseImageUnavailable",
    "failed to solve: x:1: failed to resolve source metadata for docker.io/library/x:1: not found",
  ],
  ["DiskFull", "failed to solve: write /var/lib/docker/x: no space left on device"],
  ["StepFailed", 'failed to solve: process "/bin/sh -c echo parse error" did not complete successfully: exit code: 1'],
])("reports %s with the Dockerfile's line", (reason, error) => {
  expect(buildKitFailure(`#4 0.1 Dockerfile:9\nDockerfile:2\n-----\nERROR: ${error}\n`)).toMatchObject({
    reason,
    line: 2,
  });
});
