import { expect, test } from "bun:test";
import { closedRouteCauses } from "./closed_routes.ts";

test("an Ingress with several closed paths is one cause, whose summary has the reason", () => {
  const route = { namespace: "shop", name: "web", services: [] };
  const routes = ["/a has no login. Add it", "/b has none"].map((message) => ({ ...route, message }));
  expect(closedRouteCauses(routes)).toMatchObject([
    { summary: "its Ingress web is closed: /a has no login", evidence: "Add it; /b has none" },
  ]);
});
