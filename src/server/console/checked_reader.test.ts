import { expect, test } from "bun:test";
import type { ReadCheck } from "../../api/stats_service.ts";
import type { Client } from "../../client/client.ts";
import { secretKind } from "../../kinds/core/secret.ts";
import { ingressKind } from "../../kinds/networking/ingress.ts";
import { authorizingReader } from "./checked_reader.ts";

test("an object is read only after the user's permission has been checked", async () => {
  const reads: string[] = [];
  const read = async ({ plural }: { readonly plural: string }) => ({ items: [reads.push(plural)] });
  const check: ReadCheck = (request) => {
    // The error message lists the request's fields: "VERB,GROUP,RESOURCE,NAMESPACE,NAME".
    if (request.resource === "secrets") throw new Error(Object.values(request).join());
  };
  const reader = authorizingReader({ list: read, get: read } as unknown as Client, check);
  expect(await reader.list(ingressKind, undefined)).toHaveLength(1);
  await expect(reader.get(secretKind, "shop", "users")).rejects.toThrow("get,,secrets,shop,users");
  await expect(reader.list(secretKind, "shop")).rejects.toThrow("list,,secrets,shop");
  expect(reads).toEqual(["ingresses"]);
});
