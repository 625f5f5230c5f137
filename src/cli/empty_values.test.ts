/** An unset shell variable must not redirect or widen a command that deletes or replaces data. */
import { expect, test } from "bun:test";
import { wherry } from "./cluster.test_support.ts";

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
])("%s rejects an empty namespace", (command) =>
  expectUsageError([...command.split(" "), "-n", ""], "--namespace is empty"),
);

test("an empty -n is ignored if the namespace is an argument", async () => {
  const { err } = await wherry(["volume", "purge", "namespace", "shop", "--yes", "-n", ""]);
  expect(err).not.toContain("--namespace is empty");
});

test.each([
  "backup now --to",
  "backup schedule @daily --to",
  "restore --data-dir /new",
  "restore /backups --data-dir",
  "uninstall --yes --docker-host",
])('%s "" is rejected', (command) => expectUsageError([...command.split(" "), ""], " is empty: specify"));
