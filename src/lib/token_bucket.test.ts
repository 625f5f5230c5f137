import { expect, test } from "bun:test";
import { TokenBucket } from "./token_bucket.ts";

test("the bucket allows a burst, refills at its rate, and never exceeds the burst", () => {
  let now = 0;
  const bucket = new TokenBucket(10, 2, () => now);
  const takeAll = () => {
    let taken = 0;
    while (taken < 100 && bucket.take()) taken++;
    return taken;
  };
  expect(takeAll()).toBe(10);
  now += 1000;
  expect(takeAll()).toBe(2);
  expect(takeAll()).toBe(0);
  now += 250;
  expect(takeAll()).toBe(0);
  now += 250;
  expect(takeAll()).toBe(1);
  now += 60_000;
  expect(takeAll()).toBe(10);
  bucket.addTokens(3);
  expect(takeAll()).toBe(3);
  bucket.addTokens(30);
  expect(takeAll()).toBe(10);
});

test.each([0, 1])("an idle bucket allows only one burst, with %d tokens taken before", (takenBefore) => {
  let now = 0;
  const bucket = new TokenBucket(3, 1, () => now);
  for (let taken = 0; taken < takenBefore; taken++) bucket.take();
  now += 60_000;
  expect(Array.from({ length: 4 }, () => bucket.take())).toEqual([true, true, true, false]);
});
