/** Tests the events of `-o json`. */
import { expect } from "bun:test";
import { CommandEvent, ResultEvent } from "../../../cli/event_schema.ts";
import { projectDir, type Shop, scenario } from "../shop.test_support.ts";

const dockerfile = (...lines: string[]) => ({
  Dockerfile: ["FROM base", "ENV PROJECT=shop SERVICE=web", "EXPOSE 80", ...lines].join("\n"),
});

/** Checks what holds for every command, and returns the result with the exit code. */
async function resultOf(shop: Shop, line: string) {
  const { code, stdout, stderr } = await shop.run(`${line} -o json`);
  expect(stderr).toBe("");
  const lines = stdout.trimEnd().split("\n");
  const events = lines.map((one) => CommandEvent.parse(JSON.parse(one)));
  expect(events.filter(({ type }) => type === "result")).toHaveLength(1);
  const result = ResultEvent.parse(events.at(-1));
  expect([result.outcome === "failed", result.error !== undefined], stdout).toEqual([code !== 0, code !== 0]);
  return { ...result, exit: code };
}

scenario("each change ends with a result that has its outcome, or the cause of its failure", async (shop, cluster) => {
  const check = async (line: string, result: object) => expect(await resultOf(shop, line), line).toMatchObject(result);
  const urls = ["https://shop.example.com"];
  await cluster.writeProjectFiles(projectDir, dockerfile());
  await check("deploy --timeout soon", { exit: 2, error: { code: "Usage" } });
  await check("restart nothing", { exit: 1, error: { code: "NotFound" } });
  await check("deploy --dry-run", { outcome: "dry-run", app: "shop" });
  await check("deploy --host shop.example.com", { outcome: "deployed", release: 1, urls });
  await check("deploy", { outcome: "unchanged", release: 1, urls });
  await check("env shop LEVEL=2", { outcome: "deployed", release: 2 });
  expect(JSON.parse((await shop.run("env shop -o json")).stdout)).toHaveProperty("items");
  await check("rollback shop", { outcome: "rolled-back", release: 3, rolledBackTo: 1, urls });
  await cluster.writeProjectFiles(projectDir, dockerfile("RUN exit 1"));
  await check("deploy", { exit: 1, error: { code: "BuildFailed" } });
  await cluster.writeProjectFiles(projectDir, dockerfile("CMD sim print oops exit 1"));
  await check("deploy", { rolledBackTo: expect.any(Number), error: { code: "Crash", logs: ["oops"] } });
  await cluster.writeProjectFiles(projectDir, dockerfile());
  await check("deploy --volume /data", { outcome: "deployed" });
  await check("deploy --volume /data-", { exit: 1, error: { code: "Hazard", flags: ["--allow", expect.any(String)] } });
  await check("restart shop", { outcome: "restarted" });
  await check("stop shop", { outcome: "stopped" });
  await check("start shop", { outcome: "started" });
  await check("remove shop", { exit: 2, error: { code: "ConfirmationNeeded", flags: ["--yes"] } });
  await check("remove shop --yes", { outcome: "removed", app: "shop" });
});
