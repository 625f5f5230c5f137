import { expect, test } from "bun:test";
import { type RestoreEffects, serveFileRestores } from "./serve.ts";

test("no step of a restore touches a bind mount whose disk is not mounted", async () => {
  const steps: ((request: object, context: object) => Promise<unknown>)[] = [];
  const handlers = { handle: (_: unknown, step: (typeof steps)[number]) => steps.push(step) };
  const touched: string[] = [];
  const touch = async ({ path }: { path: string }) => touched.push(path);
  const effects = {
    loadWriter: async () => ({ inspect: touch, stage: touch, place: touch }),
    findMissingMount: async (path: string) =>
      path === "/mnt/nas/data" ? { path, mountPoint: "/mnt/nas", node: "boat" } : undefined,
  };
  serveFileRestores(handlers as never, effects as unknown as RestoreEffects);
  for (const step of steps) {
    await expect(step({ mount: { path: "/mnt/nas/data" } }, {})).rejects.toThrow("/mnt/nas");
    await step({ mount: { path: "/srv/data" } }, {});
  }
  expect(touched).toEqual(["/srv/data", "/srv/data", "/srv/data"]);
});
