import { expect, test } from "bun:test";
import { checkConsoleFlags } from "./console_flags.ts";
import { parse } from "./source.ts";

test.each([
  ["apps/a.ts", '"the data needs --volume"', 1],
  ["apps/a.ts", `\`the data of \${list({ a })} needs --volume, like --memory\``, 2],
  ["apps/a.ts", '"To keep the data, add --volume /data"', 0],
  ["apps/a.ts", `\`To keep the data, run: wherry deploy \${path} --volume /data\``, 0],
  ["apps/a.ts", '"uvicorn app --host 0.0.0.0"', 0],
  ["console/app/strings.ts", '"To keep the data, add --volume /data"', 1],
  ["cli/a.ts", '"the data needs --volume"', 0],
])("the bare flags in %s: %s", (path, code, count) =>
  expect(checkConsoleFlags(parse(`src/${path}`, code))).toHaveLength(count),
);
