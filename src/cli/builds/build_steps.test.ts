import { expect, test } from "bun:test";
import { BuildSteps } from "./build_steps.ts";

const start = `Building on n1 with 12050Mi of memory
#0 building with "default" instance using docker driver

#1 [internal] load build definition from Dockerfile
#1 WARN: SecretsUsedInArgOrEnv: Do not use ARG or ENV instructions for sensitive data (line 3)
#1 DONE 0.0s
#2 [one 1/2] FROM docker.io/library/busybox:1.36
#2 DONE 0.0s
#3 [stage-1  2/12] WORKDIR /www
#3 CACHED
#4 [one 2/2] RUN make
#4 0.457 first
#4 ...

#5 [stage-1  3/12] COPY . .
#5 DONE 0.1s

#4 [one 2/2] RUN make
#4 3.459 ERROR: only the step's output
#4 3.460 WARNING: only the step's output
`;

function read(log: string) {
  const steps = new BuildSteps("shop-web", 0);
  return { steps, lines: log.split("\n").flatMap((line) => steps.read(line, 1000)) };
}

test("a build that succeeds has a line for each warning, and for each instruction that ran", () => {
  const { steps, lines } = read(`${start}#4 DONE 3.5s\n#6 exporting to image\n#6 naming to x done\n#6 DONE 0.1s`);
  expect([...lines, steps.summary(5000)]).toEqual([
    "Warning: SecretsUsedInArgOrEnv: Do not use ARG or ENV instructions for sensitive data (line 3)",
    "  [stage-1  3/12] COPY . .",
    "  [one 2/2] RUN make (4 s)",
    "Built shop-web in 5 s, with 1 cached step",
  ]);
});

const output = [
  "  [one 2/2] RUN make",
  "    first",
  "    ERROR: only the step's output",
  "    WARNING: only the step's output",
];

test("a build that fails has the whole output of the failed step once, and none of the others", () => {
  const end = `#6 [stage-1  4/12] RUN other
#6 0.1 unrelated
#4 ERROR: process "make" did not complete successfully: exit code: 2
#6 CANCELED
------
 > [one 2/2] RUN make:
0.457 first
------
Dockerfile:2
--------------------
   1 |     FROM base
   2 | >>> RUN make
--------------------
ERROR: failed to solve: process "make" did not complete successfully: exit code: 2`;
  expect(read(start + end).steps.failure()).toEqual(output);
});

test("the Dockerfile's lines around an error are shown if no step has failed", () => {
  const excerpt = ["Dockerfile:2", "--------------------", "   2 | >>> RNU make", "--------------------"];
  expect(read(excerpt.join("\n")).steps.failure()).toEqual(excerpt);
});

test("a failed step's long command is left to the error", () => {
  const { steps } = read(`#1 [1/1] RUN ${"make && ".repeat(20)}last\n#1 ERROR: failed`);
  expect(steps.failure()).toEqual([expect.stringMatching(/RUN make.*\.\.\.$/)]);
});

test("a step that still runs shows its time and last line, and its output if the build is stopped", () => {
  const { steps } = read(start);
  expect(steps.progress(31_000)).toBe("  running for 30 s: [one 2/2] RUN make | WARNING: only the step's output");
  expect(steps.failure()).toEqual(output);
});
