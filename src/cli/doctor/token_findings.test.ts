import { expect, test } from "bun:test";
import { tokenFindings } from "./token_findings.ts";

test("reports the node's warning about an unused --token", async () => {
  const readFile = async (path: string) => {
    if (path !== "/warned/pki/token-warning") throw new Error("no such file");
    return new TextEncoder().encode("--token is not used\n");
  };
  expect(await tokenFindings({ readFile }, "/warned")).toMatchObject([{ finding: "--token is not used" }]);
  expect(await tokenFindings({ readFile }, "/other")).toEqual([]);
});
