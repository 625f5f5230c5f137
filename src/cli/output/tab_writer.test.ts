import { expect, test } from "bun:test";
import { alignTabs, kubectlDescribeTabStops, kubectlTableTabStops } from "./tab_writer.ts";

test("pads each column except the last to its widest cell plus three spaces", () => {
  expect(alignTabs("NAME\tREADY\tAGE\na-long-name\t1/1\t5s", kubectlTableTabStops)).toBe(
    "NAME          READY   AGE\na-long-name   1/1     5s",
  );
});

test("a column is at least six characters wide, including padding", () => {
  expect(alignTabs("A\tB\n1\t2", kubectlTableTabStops)).toBe("A     B\n1     2");
});

test("a line without a tab ends a block, and each block is aligned separately", () => {
  expect(
    alignTabs("Name:\tx\nLabels:\ta=b\n\tc=d\nIPs:\n  IP:\t1\nControlled By:\tthat", kubectlDescribeTabStops),
  ).toBe("Name:    x\nLabels:  a=b\n         c=d\nIPs:\n  IP:           1\nControlled By:  that");
});

test("measures width in characters, not bytes", () => {
  expect(alignTabs("é\tx\nee\ty", { minWidth: 0, padding: 1 })).toBe("é  x\nee y");
});
