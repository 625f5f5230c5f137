import { expect, test } from "bun:test";
import { totalsOf } from "../../../wherry_api/networking/answer_totals.ts";
import { HttpFixture } from "./ingress_proxy.test_support.ts";

test("the pods' answers are counted without a request log, and name no token", async () => {
  const fixture = new HttpFixture();
  try {
    const endpoints = [fixture.startBackend(({ url }) => new Response("", { status: url.includes("?") ? 500 : 200 }))];
    const backends = [{ key: "shop/web:80", weight: 1, protocol: "http", endpoints }] as const;
    await fixture.apply({ "a.test": [{ key: "ingress/shop/a/0", app: "shop", isUnlogged: true, backends }] });
    for (const query of ["", "?card=1", "?card=2"])
      await fixture.fetchText("a.test", `/reset/QwXzRtPk/17${query}`, { method: "POST" });
    const [path] = fixture.ingressProxy.pathAnswers({ namespace: "shop", failingSinceMs: 0 });
    expect(path?.pattern).toMatch(/^POST \/reset\/\*\*\*\//);
    expect(totalsOf(path?.counts ?? [])).toEqual({ worked: 1, failed: 2, all: 3 });
  } finally {
    await fixture.close();
  }
});
