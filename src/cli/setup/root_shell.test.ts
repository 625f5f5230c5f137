import { afterAll, expect, test } from "bun:test";
import { createHash, randomBytes } from "node:crypto";
import { existsSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import type { CommandRunner } from "../../env/command_runner.ts";
import { realClock } from "../../env/real/clock.ts";
import { realCommandRunner } from "../../env/real/host/command_runner.ts";
import type { Cli } from "../cli.ts";
import { readOutput, runOverSsh } from "../ssh.ts";
import { openRootShell } from "./root_shell.ts";

const directory = mkdtempSync(join(tmpdir(), "wherry-ssh-"));
afterAll(() => rmSync(directory, { recursive: true }));

const password = String.raw` it's $HOME \n `;
writeFileSync(join(directory, "password"), password);
writeFileSync(join(directory, "id"), "#!/bin/sh\necho 1000\n", { mode: 0o755 });
const sudo = `#!/bin/sh
echo "$*" >>"${directory}/log"; env >>"${directory}/log"
if [ "$SUDOERS" = nopasswd ]; then shift; exec "$@"; fi
[ "$1" = -S ] || exit 1
IFS= read -r typed
[ "$typed" = "$(cat "${directory}/password")" ] || { echo "Sorry, try again." >&2; exit 1; }
[ "$SUDOERS" = password ] || { echo "ada is not in the sudoers file." >&2; exit 1; }
shift 4; exec "$@"`;
writeFileSync(join(directory, "sudo"), sudo, { mode: 0o755 });

/** Its ssh runs the command on this computer, after a greeting, with the stand-ins for id and sudo. */
function laptop(sudoers: "nopasswd" | "password" | "none", typed: string[] | undefined) {
  const commandLines: string[] = [];
  const prompts: string[] = [];
  const commandRunner: CommandRunner = {
    start(_, args, input) {
      commandLines.push(args.join(" "));
      const variables = [`PATH=${directory}:${process.env.PATH}`, `SUDOERS=${sudoers}`, "SSH_CONNECTION=a 1 b 22"];
      return realCommandRunner.start("env", [...variables, "sh", "-c", `echo Welcome; ${args.at(-1)}`], input);
    },
  };
  const terminal = {
    inputIsTerminal: typed !== undefined,
    setRaw() {},
    writeError: async (text: string) => void prompts.push(text),
    async *input() {
      yield Buffer.from(`${typed?.shift()}\r`);
    },
  };
  const cli = { env: { commandRunner, terminal, clock: realClock }, warn: terminal.writeError } as unknown as Cli;
  return { cli, commandLines, promptCount: () => prompts.filter((text) => text.startsWith("Password")).length };
}

test("sudo's password is asked until it is right, then remembered, and appears in no command line or variable", async () => {
  const { cli, commandLines, promptCount } = laptop("password", ["wrong", password]);
  async function* input() {
    yield Buffer.from("the input");
  }
  const run = () =>
    readOutput(runOverSsh(cli, "ada@boat", 'echo "$SSH_CONNECTION"; $S cat', { input: input() }), "run it");
  expect([await run(), await run()]).toEqual(["a 1 b 22\nthe input", "a 1 b 22\nthe input"]);
  expect(promptCount()).toBe(2);
  expect(commandLines.join() + readFileSync(join(directory, "log"), "utf8")).not.toContain("it's");
});

test.each([
  ["password", ["a", "b", "c"], "sudo on ada@boat rejected 3 passwords"],
  ["password", undefined, "sudo on ada@boat needs a password, but standard input is not a terminal"],
  ["none", [password], "ada is not in the sudoers file"],
] as const)("a user who cannot become root is told why (%s, %p)", async (sudoers, typed, message) => {
  await expect(openRootShell(laptop(sudoers, typed && [...typed]).cli, "ada@boat")).rejects.toThrow(message);
});

test.each(["nopasswd", "password"] as const)("one connection carries scripts and files (%s)", async (sudoers) => {
  const { cli, commandLines } = laptop(sudoers, [password]);
  const shell = await openRootShell(cli, "ada@boat");
  const bytes = randomBytes(1_000_003);
  await shell.upload("package", bytes);
  expect(await shell.run('cat; sha256sum <"$scratch/package"', "hash it")).toStartWith(
    createHash("sha256").update(bytes).digest("hex"),
  );
  await expect(shell.run("echo no space >&2; exit 3", "install it")).rejects.toThrow("cannot install it:\n  no space");
  const scratch = await shell.run('printf %s "$scratch"', "find it");
  await shell.close();
  expect(existsSync(scratch)).toBe(false);
  expect(commandLines).toHaveLength(1);
});
