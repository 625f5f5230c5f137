import { expect, test } from "bun:test";
import { boxHeight, boxWidth, trafficGraphOf } from "./traffic_graph.ts";

const call = (from: string, to: string, bytesPerSecond = 1000) => ({ from, to, bytesPerSecond });
const rowsOf = (boxes: ReturnType<typeof trafficGraphOf>["boxes"]) =>
  [...Map.groupBy(boxes, ({ y }) => y)].sort(([a], [b]) => a - b).map(([, row]) => row.map(({ key }) => key));

test("callers are placed above their targets, and apps without traffic come last", () => {
  const calls = [call("front", "cart"), call("cart", "db"), call("front", "db"), call("db", "cart"), call("db", "db")];
  const { boxes, lines } = trafficGraphOf(["alone", "db", "cart", "front"], calls, 800);
  expect(rowsOf(boxes)).toEqual([["front"], ["cart"], ["db"], ["alone"]]);
  expect(lines.map(({ from, to }) => `${from} ${to}`)).toEqual(["front cart", "cart db", "front db", "db cart"]);
});

test("sixty apps fit the width of a phone without overflow or overlap", () => {
  const keys = Array.from({ length: 60 }, (_, index) => `app${index}`);
  const calls = keys.slice(1).map((key, index) => call(keys[Math.floor(index / 7)] ?? "", key));
  const width = 330;
  const { boxes, height } = trafficGraphOf(keys, calls, width);
  expect(boxes).toHaveLength(60);
  for (const [index, { x, y }] of boxes.entries()) {
    expect([x >= 0, x + boxWidth <= width, y + boxHeight <= height]).toEqual([true, true, true]);
    const overlappingBoxes = boxes
      .slice(index + 1)
      .filter((other) => other.y === y && Math.abs(other.x - x) < boxWidth);
    expect(overlappingBoxes).toEqual([]);
  }
});
