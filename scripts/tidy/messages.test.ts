import { expect, test } from "bun:test";
import { checkMessages } from "./messages.ts";
import { parse } from "./source.ts";

test.each([
  ['reason.includes("it is a base for ")', 1],
  ['failure?.message.includes("--database")', 1],
  ['reason.startsWith("Create")', 0],
  ["noteOf`the volume stays`", 1],
  ["note`VolumeStays: the volume stays`", 0],
])("the violations in %s", (code, count) => expect(checkMessages(parse("src/apps/a.ts", code))).toHaveLength(count));
