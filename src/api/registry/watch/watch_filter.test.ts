import { expect, test } from "bun:test";
import { configMapKind } from "../../../kinds/core/config_map.ts";
import { secretKind } from "../../../kinds/core/secret.ts";
import type { RequestScope } from "../registry.ts";
import { SharedWatchFilters } from "./watch_filter.ts";

const scope: RequestScope = { kind: configMapKind, namespace: "shop", identity: { name: "ann", groups: [] } };
const selectors = { labelSelector: "app=web", fieldSelector: "" };

test("only watches with the same kind, namespace and selectors share a filter", () => {
  const filters = new SharedWatchFilters();
  const filter = filters.acquire(scope, selectors);
  expect(filters.acquire({ ...scope }, { ...selectors })).toBe(filter);
  const others = [
    filters.acquire({ ...scope, kind: secretKind }, selectors),
    filters.acquire({ ...scope, namespace: "other" }, selectors),
    filters.acquire({ ...scope, namespace: undefined }, selectors),
    filters.acquire(scope, { ...selectors, labelSelector: "app=db" }),
    filters.acquire(scope, { ...selectors, fieldSelector: "metadata.name=a" }),
  ];
  expect(new Set([filter, ...others]).size).toBe(6);
});

test("a filter is forgotten when its last watch releases it", () => {
  const filters = new SharedWatchFilters();
  const filter = filters.acquire(scope, selectors);
  filters.acquire(scope, selectors).release();
  expect(filters.acquire(scope, selectors)).toBe(filter);
  filter.release();
  filter.release();
  expect(filters.acquire(scope, selectors)).not.toBe(filter);
});
