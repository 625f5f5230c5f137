import { expect, test } from "bun:test";
import { parseTokenFile } from "./token_file.ts";

test("each line defines a user, with optional groups", () => {
  const text = '# people\n0123456789abcdef,jane,7,"clerks,night"\r\n\nfedcba9876543210,"bob ""b""",\n';
  expect(parseTokenFile(text).map(({ identity }) => identity)).toEqual([
    { name: "jane", uid: "7", groups: ["clerks", "night"] },
    { name: 'bob "b"', groups: [] },
  ]);
});

test("errors report the line number, never the line's content", () => {
  expect(() => parseTokenFile("\nshort-secret,jane,7")).toThrow(/^line 2: a token must have at least 16 characters$/);
  expect(() => parseTokenFile("0123456789abcdef")).toThrow(/^line 1: the username is missing$/);
  expect(() => parseTokenFile('0123456789abcdef,"jane')).toThrow(/^line 1: expected token,user,uid/);
});
