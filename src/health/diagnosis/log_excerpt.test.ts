import { expect, test } from "bun:test";
import { logExcerpt } from "./log_excerpt.ts";

test("an excerpt has each line once, and none of Wherry's checks", () => {
  const noise = [...Array(30).keys()].flatMap((at) => [
    `2027-01-04T10:00:${10 + at}.123Z cannot connect to db:5432 after ${at}ms`,
    `10.42.0.1 - - [04/Jan/2027:10:00:${10 + at} +0000] "GET / HTTP/1.1" 500 21 "-" "wherry-check"`,
  ]);
  expect(logExcerpt(["listening", "GET / 200", "GET / 500", ...noise])).toEqual([
    ...["listening", "GET / 200", "GET / 500"],
    "2027-01-04T10:00:39.123Z cannot connect to db:5432 after 29ms",
  ]);
});

test("an excerpt has the last ten lines", () => {
  const lines = [..."abcdefghijkl"];
  expect(logExcerpt(lines)).toEqual(lines.slice(2));
});

test("an excerpt has the message of a Java exception, however long its stack is", () => {
  const frames = Array.from({ length: 80 }, (_, at) => `\tat com.shop.Step${at}.run(Step.java:1)`);
  expect(logExcerpt(["java.lang.IllegalStateException: no queue", ...frames])[0]).toContain("no queue");
});
