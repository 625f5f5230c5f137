import { expect, test } from "bun:test";
import { parseRefused } from "./fork_table.ts";

test("only a pod's own and recent destinations count as refused", () => {
  const listing = `elements = { 10.42.0.5 . 203.0.113.5 . 25 expires 14m59s640ms,
    10.42.0.5 . 203.0.113.5 . 443 expires 3m, 10.42.0.6 . 203.0.113.5 . 80 timeout 15m expires 14m59s }`;
  expect(parseRefused(listing, "10.42.0.5", 60_000)).toEqual(["203.0.113.5:25"]);
  expect(parseRefused(listing, "10.42.0.6", 60_000)).toEqual(["203.0.113.5:80"]);
});
