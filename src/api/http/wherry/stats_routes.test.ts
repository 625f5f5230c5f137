import { expect, test } from "bun:test";
import type { Authorizer } from "../../authorization.ts";
import type { ReadCheck } from "../../stats_service.ts";
import type { HttpOptions } from "../options.ts";
import { serveClosedRoutes, serveForecast, serveTimeSeries } from "./stats_routes.ts";

const identity = { name: "ada", groups: [] };

/**
 * Builds handler options for a user with the given list permissions. Each permission is RESOURCE/NAMESPACE, such as
 * "secrets/shop". An empty namespace, as in "nodes/", means cluster-wide.
 */
function optionsAllowing(...permissions: readonly string[]): HttpOptions {
  const authorizer: Pick<Authorizer, "decide"> = {
    decide: (attributes) => ({
      allowed:
        "resource" in attributes &&
        attributes.verb === "list" &&
        permissions.includes(`${attributes.resource}/${attributes.namespace ?? ""}`),
    }),
  };
  const stats = {
    // The real forecast predicts problems such as certificate expiry. This fake returns the visible namespaces.
    forecast: async (isVisible: (namespace: string) => boolean) => ["shop", "bank"].filter(isVisible),
    timeSeries: async (query: unknown) => query,
    closedRoutes: async (check: ReadCheck, namespace: string | undefined) => {
      check({ verb: "list", group: "networking.k8s.io", resource: "ingresses", ...(namespace && { namespace }) });
      return [];
    },
  };
  return { authorizer, stats } as unknown as HttpOptions;
}

test("the forecast requires permission to list nodes, and covers only namespaces in which the user can list Secrets", async () => {
  await expect(serveForecast(optionsAllowing("secrets/shop"), identity)).rejects.toMatchObject({ code: 403 });
  expect(await (await serveForecast(optionsAllowing("nodes/"), identity)).json()).toEqual([]);
  expect(await (await serveForecast(optionsAllowing("nodes/", "secrets/shop"), identity)).json()).toEqual(["shop"]);
});

test("a namespace's time series requires permission to list its pods", async () => {
  const get = (query: string) =>
    serveTimeSeries(optionsAllowing("pods/shop"), identity, new URL(`https://n1/?${query}`));
  expect(await (await get("namespace=shop&steps=288")).json()).toEqual({
    namespace: "shop",
    minutes: 1440,
    steps: 288,
  });
  await expect(get("namespace=bank")).rejects.toMatchObject({ code: 403 });
  for (const invalidQuery of ["", "namespace=shop&minutes=0", "namespace=shop&steps=x"])
    await expect(get(invalidQuery)).rejects.toMatchObject({ code: 400 });
});

test("listing closed routes requires permission to list Ingresses, in the whole cluster or in the named namespace", async () => {
  const get = (permission: string, query = "") =>
    serveClosedRoutes(optionsAllowing(permission), identity, new URL(`https://n1/?${query}`));
  await expect(get("ingresses/shop")).rejects.toMatchObject({ code: 403 });
  await expect(get("ingresses/shop", "namespace=bank")).rejects.toMatchObject({ code: 403 });
  expect(await (await get("ingresses/shop", "namespace=shop")).json()).toEqual({ items: [] });
  expect(await (await get("ingresses/")).json()).toEqual({ items: [] });
});
