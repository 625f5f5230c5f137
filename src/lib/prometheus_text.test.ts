import { expect, test } from "bun:test";
import { formatPrometheusText } from "./prometheus_text.ts";

test("samples are written with escaped labels, and empty families are omitted", () => {
  const samples = [{ value: 1 }, { labels: { path: 'a"\\\n' }, value: 2, atMs: 9.6 }];
  const text = formatPrometheusText([
    { name: "empty", type: "counter", help: "Nothing.", samples: [] },
    { name: "up", type: "gauge", help: "Up.", samples },
  ]);
  expect(text.split("\n")).toEqual(["# HELP up Up.", "# TYPE up gauge", "up 1", 'up{path="a\\"\\\\\\n"} 2 10', ""]);
});
