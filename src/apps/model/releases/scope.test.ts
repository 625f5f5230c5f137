import { expect, test } from "bun:test";
import { isAllowedInRelease } from "./scope.ts";

test("a release may contain any NetworkPolicy of its namespace, except the app's limits", () => {
  const isAllowed = (name: string, namespace = "shop") =>
    isAllowedInRelease("shop", { apiVersion: "networking.k8s.io/v1", kind: "NetworkPolicy", name, namespace });
  expect([isAllowed("web"), isAllowed("web", "blog"), isAllowed("wherry-limits")]).toEqual([true, false, false]);
});
