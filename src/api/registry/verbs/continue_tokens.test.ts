import { expect, test } from "bun:test";
import { rejectionOf, TestCluster, valueAt } from "../cluster.test_support.ts";
import { continueToken } from "./list_cursor.ts";

async function startWithFiveObjects() {
  const cluster = await TestCluster.started();
  for (const name of ["a", "b", "c", "d", "e"]) await cluster.create("configmaps", { metadata: { name } });
  const listPage = async (token = "") => {
    const { object } = await cluster.send("list", "configmaps", { query: { limit: "2", continue: token } });
    const items = Array.isArray(object.items) ? object.items : [];
    return {
      names: items.map((item) => valueAt(item, "metadata.name")),
      token: String(valueAt(object, "metadata.continue") ?? ""),
      version: Number(valueAt(object, "metadata.resourceVersion")),
    };
  };
  return { cluster, listPage };
}

test("a continue token expires after five minutes, and the 410 has a token for the rest of the list", async () => {
  const { cluster, listPage } = await startWithFiveObjects();
  const first = await listPage();
  cluster.clock.advance(290_000);
  const second = await listPage(first.token);
  expect(second).toMatchObject({ names: ["c", "d"], version: first.version });
  cluster.clock.advance(20_000);
  expect(cluster.store.status().revision).toBe(first.version);

  expect(await rejectionOf(listPage(second.token))).toMatchObject({ code: 410, reason: "Expired" });
  const expiredError = await rejectionOf(listPage(first.token));
  // The server advances the revision when it rejects an expired token, so the resumed list has a newer resourceVersion.
  expect(cluster.store.status().revision).toBe(first.version + 1);

  const resumeToken = String(valueAt(expiredError.toStatus(), "metadata.continue"));
  cluster.clock.advance(600_000);
  const rest = await listPage(resumeToken);
  expect(rest).toMatchObject({ names: ["c", "d"], version: first.version + 1 });
  expect(await listPage(rest.token)).toEqual({ names: ["e"], token: "", version: rest.version });
});

test("accepts a continue token that records no issue time", async () => {
  const { cluster, listPage } = await startWithFiveObjects();
  const { version } = await listPage();
  cluster.clock.advance(600_000);
  expect((await listPage(continueToken(version, "c"))).names).toEqual(["c", "d"]);
});
