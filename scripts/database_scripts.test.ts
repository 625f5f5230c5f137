/** Has ShellCheck read the scripts that run in a database's container, as they are sent there. */
import { expect, test } from "bun:test";
import { isServingScript, newScript, oldScript } from "../src/apps/apply/databases/upgrade_job.ts";
import { lackedExtensionScript } from "../src/apps/deploy/steps/required_extensions.ts";
import { postgresScripts } from "../src/data/databases/postgres.ts";
import { replayCommand } from "../src/data/volumes/wal/replay/script.ts";
import * as walCommands from "../src/data/volumes/wal/scripts.ts";
import { databaseCommand, shellScripts } from "../src/wherry_api/deploy/database_clients.ts";

const commands: Readonly<Record<string, readonly string[]>> = {
  ...walCommands,
  replay: replayCommand("app", []),
  "upgrade, old version": ["bash", "-c", oldScript],
  "upgrade, new version": ["bash", "-c", newScript],
  "upgrade, extensions": ["sh", "-c", lackedExtensionScript],
  "upgrade, readiness": ["bash", "-c", isServingScript],
  ...Object.fromEntries(
    Object.entries({ ...postgresScripts, shell: shellScripts.postgres }).map(([name, script]) => [
      name,
      databaseCommand("postgres", undefined, script),
    ]),
  ),
};

/** An argument of several lines is a script too, which the first one installs or runs. */
const scripts = Object.entries(commands).flatMap(([name, [shell = "", , script = "", ...args]]) => [
  { name, shell, script },
  ...args.filter((one) => one.includes("\n")).map((one) => ({ name: `the argument of ${name}`, shell, script: one })),
]);

test.skipIf(Bun.which("shellcheck") === null).each(scripts)(
  "ShellCheck finds nothing in $name (needs shellcheck)",
  ({ shell, script }) => {
    const command = ["shellcheck", "--norc", `--shell=${shell}`, "-"];
    const { exitCode, stdout, stderr } = Bun.spawnSync(command, { stdin: Buffer.from(script) });
    expect(`${stdout}${stderr}`).toBe("");
    expect(exitCode).toBe(0);
  },
);
