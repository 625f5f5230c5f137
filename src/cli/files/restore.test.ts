import { expect, test } from "bun:test";
import { realClock } from "../../env/real/clock.ts";
import type { Cli } from "../cli.ts";
import { restoreFiles } from "./restore.ts";

const version = { bytes: 1, modifiedMs: 0 };
const planned = (path: string) => ({
  service: "web",
  path,
  needsChoice: false,
  copies: [{ ...version, container: "abc", isInVolume: false, isFromStart: false }],
});
const paths = [{ ...planned("/data/shop.db"), existing: version }, planned("/uploads/a.png")];

/** Returns the decisions that the server gets, or undefined if no restore starts. */
async function decisionsAfter(typed: string) {
  let sent: unknown;
  const api = {
    json: async () => ({ paths, omissions: [], hasData: true }),
    stream: async ({ body }: { body: { decisions: unknown } }) => {
      sent = body.decisions;
      throw new Error("sent");
    },
  };
  const input = async function* () {
    yield Buffer.from(`${typed}\n`);
  };
  const terminal = { inputIsTerminal: true, setRaw() {}, write: async () => {}, writeError: async () => {}, input };
  const cli = { env: { terminal, clock: realClock }, session: async () => ({ api }) } as unknown as Cli;
  await expect(restoreFiles(cli, { namespace: "shop", app: "shop" }, {})).rejects.toThrow(/^sent|nothing was changed/);
  return sent;
}

test("a replacement can be confirmed, skipped or refused", async () => {
  expect(await decisionsAfter("y")).toEqual([
    { service: "web", path: "/data/shop.db", container: "abc", replaces: true },
  ]);
  expect(await decisionsAfter("k")).toEqual([]);
  for (const typed of ["n", ""]) expect(await decisionsAfter(typed)).toBeUndefined();
});
