import { expect, test } from "bun:test";
import { closedRouteCauses } from "./closed_routes.ts";

test("an Ingress with several closed paths is one cause, whose summary has the reason", () => {
  const route = { namespace: "shop", name: "web", services: [] };
  const routes = [
    { ...route, message: "reworded", cause: "/a has no login", advice: "Add it" },
    { ...route, message: "/b has none" },
  ];
  expect(closedRouteCauses(routes)).toMatchObject([
    { summary: "its Ingress web is closed: /a has no login", evidence: "Add it; /b has none" },
  ]);
});
