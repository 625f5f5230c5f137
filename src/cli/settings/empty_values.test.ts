/**
 * An unset shell variable expands to an empty argument. Commands that delete or replace data must reject such an
 * argument, because falling back to a default could affect the wrong data.
 */
import { expect, test } from "bun:test";
import { wherry } from "../cluster.test_support.ts";

const files = { "/home/me/compose.yaml": "name: shop\nservices:\n  web: {image: nginx:1}\n" };

async function expectUsageError(args: readonly string[], message: string): Promise<void> {
  const { code, err, requests } = await wherry(args, { files });
  expect([code, err]).toEqual([2, expect.stringContaining(message)]);
  expect(requests.filter(({ method }) => method !== "GET")).toEqual([]);
}

test.each([
  "volume purge --all --yes",
  "volume purge --id abc --yes",
  "volume purge pvc data --yes",
  "volume purge path /srv/data --yes",
  "volume rollback data before",
  "volume snapshot delete data before",
  "volume promote data --yes",
  "volume move data --to boat",
  "volume adopt data --node boat",
  "undelete pvc data --replace",
  "restore /backups",
  "restore /backups --volume data --in-place",
  "compose down -v",
  "compose -p shop down -v",
  "compose stop",
  "compose up -d",
  "delete -f compose.yaml --volumes",
  "rollback shop",
  "source add https://git.example.com/shop.git",
])("%s rejects an empty namespace", (command) =>
  expectUsageError([...command.split(" "), "-n", ""], "--namespace is empty"),
);

test("an empty -n is ignored if the namespace is given as a positional argument", async () => {
  const { err } = await wherry(["volume", "purge", "namespace", "shop", "--yes", "-n", ""]);
  expect(err).not.toContain("--namespace is empty");
});

test.each([
  "backup now --to",
  "backup schedule @daily --to",
  "restore --data-dir /new",
  "restore /backups --data-dir",
  "uninstall --yes --docker-host",
  "upgrade",
  "source add https://git.example.com/shop.git --path",
  "source set shop --path",
])('%s "" is rejected', (command) => expectUsageError([...command.split(" "), ""], " is empty: specify"));

test("uninstall rejects an empty WHERRY_DATA_DIR, unless --data-dir overrides it", async () => {
  const removed: string[] = [];
  const uninstall = {
    list: async () => ["its data"],
    remove: async ({ dataDir }: { readonly dataDir: string }) => void removed.push(dataDir),
  };
  const options = { uninstall, environment: { WHERRY_DATA_DIR: "" } };
  const { code, err } = await wherry(["uninstall", "--yes"], options);
  expect([code, err, removed]).toEqual([2, expect.stringContaining("WHERRY_DATA_DIR is empty"), []]);
  await wherry(["uninstall", "--yes", "--data-dir", "/srv/boat"], options);
  expect(removed).toEqual(["/srv/boat"]);
});
