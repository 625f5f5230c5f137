/** Grows from one server to three on hosts with systemd, and loses each in turn. It is run by hand. */

import { existsSync, mkdirSync, mkdtempSync, readdirSync } from "node:fs";
import { loadavg, tmpdir } from "node:os";
import { join, resolve } from "node:path";
import { parseArgs } from "node:util";
import { previousRelease } from "../../../scripts/earlier_releases.ts";
import { runScenario } from "../../../scripts/test_runner/progress.ts";
import { executable } from "../../e2e/support/node_under_test.ts";
import { cleanUpOnInterrupt } from "../interrupt.ts";
import { databaseClusterStages, databaseStages } from "./database.ts";
import { historyStages } from "./history.ts";
import { Lab, type Stages } from "./lab.ts";
import { orderStages } from "./orders.ts";
import { rebootStages } from "./reboots.ts";
import { tutorialStages } from "./tutorial.ts";
import { visitorStages } from "./visitors.ts";

const scenarios = new Map<string, Stages>([
  ["three", tutorialStages("server")],
  ["witness", tutorialStages("witness")],
  ["ways", visitorStages],
  ["db", databaseStages("directory")],
  ["db-s3", databaseStages("s3")],
  ["db3", databaseClusterStages("directory")],
  ["db3-s3", databaseClusterStages("s3")],
  ["history", historyStages],
  ["orders", orderStages],
  ["reboots", rebootStages],
]);
/** `bun run real-apps database` runs the others. */
const usual = [...scenarios.keys()].filter((name) => !name.startsWith("db"));
const usage = `Usage: [FROM=EXECUTABLE] [CUTS=N] bun run three-servers [SCENARIO...] [--keep DIR [--until STAGE | --down]]

Needs root, Debian, Docker, Chromium and dist/wherry. FROM is the earlier release that deploys the sites (default:
commit ${previousRelease}, which is built from Git). CUTS is the number of cuts in "orders" (default: 20).
OUTAGE_MINUTES is how long the destination is down in "db" (default: 7) and "db-s3" (default: 60).

Scenarios and their stages (default: all but the db ones):
${[...scenarios].map(([name, stages]) => `  ${name.padEnd(10)}${Object.keys(stages).join(", ")}`).join("\n")}

Options:
  --keep DIR     Leave the hosts running in DIR/SCENARIO, and continue after the last stage that has passed there
  --until STAGE  Stop after this stage
  --down         Remove the hosts that were kept`;

function usageError(text: string): never {
  console.error(`error: ${text}\n\n${usage}`);
  process.exit(2);
}

function parse() {
  try {
    const options = { keep: { type: "string" }, until: { type: "string" }, down: { type: "boolean" } } as const;
    return parseArgs({ allowPositionals: true, options });
  } catch (error) {
    usageError(error instanceof Error ? error.message : String(error));
  }
}

/** Prints each stage's result, and resolves to whether all have passed. */
async function runStages(name: string, stages: Stages, lab: Lab, lastStage: string | undefined): Promise<boolean> {
  for (const [title, stage] of Object.entries(stages)) {
    if (!lab.notes.passedStages.includes(title)) {
      const startMs = performance.now();
      try {
        await stage(lab);
      } catch (error) {
        console.error(`FAILED ${name}: ${title}\n`, error, `\n\n${await lab.describe()}`);
        return false;
      }
      lab.notes.passedStages.push(title);
      lab.saveNotes();
      const seconds = Math.round((performance.now() - startMs) / 1000);
      console.log(`ok ${name}: ${title} (${seconds} s, load ${loadavg()[0]?.toFixed(1)})`);
    }
    if (title === lastStage) break;
  }
  return true;
}

const { values, positionals } = parse();
const { keep, until, down } = values;
const chosen = (positionals.length > 0 ? positionals : usual).map((name) => {
  const stages = scenarios.get(name) ?? usageError(`unknown scenario "${name}"`);
  if (until !== undefined && !(until in stages)) usageError(`the scenario ${name} has no stage "${until}"`);
  return { name, stages };
});
if (keep === undefined && down) usageError("--down needs --keep DIR");
for (const path of [executable, process.env.FROM ?? executable])
  if (!existsSync(path)) usageError(`cannot find ${path}`);

async function runOnHosts(name: string, stages: Stages): Promise<boolean> {
  const directory = keep === undefined ? mkdtempSync(join(tmpdir(), "wherry-three-")) : resolve(keep, name);
  mkdirSync(directory, { recursive: true });
  const entries = readdirSync(directory);
  if (entries.length > 0 && !entries.includes("notes.json"))
    usageError(`${directory} has other files: name another directory`);
  const lab = new Lab(directory);
  lab.saveNotes();
  const destroy = keep === undefined ? cleanUpOnInterrupt(() => lab.destroy()) : undefined;
  const hasPassed = down === true || (await runStages(name, stages, lab, until));
  if (destroy !== undefined) await destroy();
  else if (down) await lab.destroy();
  return hasPassed;
}

for (const { name, stages } of chosen)
  if (!(await runScenario(name, () => runOnHosts(name, stages)))) process.exitCode = 1;
