/** Leads from bare hosts behind a NAT to a public site with `wherry setup` and a relay. See test/README.md. */
import { existsSync, mkdirSync, mkdtempSync, readdirSync, writeFileSync } from "node:fs";
import { loadavg, tmpdir } from "node:os";
import { join, resolve } from "node:path";
import { parseArgs } from "node:util";
import { executable } from "../../e2e/support/node_under_test.ts";
import { cleanUpOnInterrupt } from "../interrupt.ts";
import { Hosts } from "./hosts.ts";
import { stages } from "./stages.ts";

const usage = `Usage: [VERBOSE=1] bun run relay-journey [--keep DIR [STAGE... | --down]]

Needs root, Debian on amd64 and dist/wherry. The stages build on each other:
  ${Object.keys(stages).join(", ")}

Options:
  --keep DIR  Leave the hosts running in DIR, and run only the named stages (default: all)
  --down      Remove the hosts that were kept`;

function usageError(text: string): never {
  console.error(`error: ${text}\n\n${usage}`);
  process.exit(2);
}

function parse() {
  try {
    return parseArgs({ allowPositionals: true, options: { keep: { type: "string" }, down: { type: "boolean" } } });
  } catch (error) {
    usageError(error instanceof Error ? error.message : String(error));
  }
}

/** `--down` deletes the directory, so it must be empty or have the marker of an earlier run. */
function claimDirectory(directory: string): string {
  const marker = "relay-journey";
  mkdirSync(directory, { recursive: true });
  const entries = readdirSync(directory);
  if (entries.length > 0 && !entries.includes(marker)) usageError(`${directory} has other files: name another one`);
  writeFileSync(join(directory, marker), "");
  return directory;
}

/** Prints each stage's result, and resolves to whether all have passed. */
async function runStages(hosts: Hosts, names: readonly string[]): Promise<boolean> {
  for (const name of names) {
    const startMs = performance.now();
    console.log(`${name}...`);
    try {
      await stages[name]?.(hosts);
    } catch (error) {
      console.error(`FAILED ${name}\n`, error, `\n\n${await hosts.describe()}`);
      return false;
    }
    console.log(`ok ${name} (${Math.round((performance.now() - startMs) / 1000)} s, load ${loadavg()[0]?.toFixed(1)})`);
  }
  return true;
}

const { values, positionals } = parse();
const { keep, down } = values;
for (const name of positionals) if (!Object.hasOwn(stages, name)) usageError(`unknown stage "${name}"`);
if (keep === undefined && (down || positionals.length > 0)) usageError("stages and --down need --keep DIR");
if (!existsSync(executable)) usageError(`cannot find ${executable}: run ./scripts/build.sh first`);

const hosts = new Hosts(
  claimDirectory(keep === undefined ? mkdtempSync(join(tmpdir(), "wherry-relay-")) : resolve(keep)),
);
if (down) await hosts.destroy();
else {
  const destroy = keep === undefined ? cleanUpOnInterrupt(() => hosts.destroy()) : undefined;
  if (!(await runStages(hosts, positionals.length > 0 ? positionals : Object.keys(stages)))) process.exitCode = 1;
  await destroy?.();
}
