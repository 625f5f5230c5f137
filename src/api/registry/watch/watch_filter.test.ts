import { expect, test } from "bun:test";
import { configMapKind } from "../../../kinds/core/config_map.ts";
import { secretKind } from "../../../kinds/core/secret.ts";
import type { RequestScope } from "../registry.ts";
import { WatchFilters } from "./watch_filter.ts";

const subject: RequestScope = { kind: configMapKind, namespace: "shop", identity: { name: "ann", groups: [] } };
const selectors = { labelSelector: "app=web", fieldSelector: "" };

test("only watches with the same kind, namespace and selectors share a filter", () => {
  const filters = new WatchFilters();
  const filter = filters.acquire(subject, selectors);
  expect(filters.acquire({ ...subject }, { ...selectors })).toBe(filter);
  const others = [
    filters.acquire({ ...subject, kind: secretKind }, selectors),
    filters.acquire({ ...subject, namespace: "other" }, selectors),
    filters.acquire({ ...subject, namespace: undefined }, selectors),
    filters.acquire(subject, { ...selectors, labelSelector: "app=db" }),
    filters.acquire(subject, { ...selectors, fieldSelector: "metadata.name=a" }),
  ];
  expect(new Set([filter, ...others]).size).toBe(6);
});

test("a filter is forgotten when its last watch releases it", () => {
  const filters = new WatchFilters();
  const filter = filters.acquire(subject, selectors);
  filters.acquire(subject, selectors).release();
  expect(filters.acquire(subject, selectors)).toBe(filter);
  filter.release();
  filter.release();
  expect(filters.acquire(subject, selectors)).not.toBe(filter);
});
