/** The test runner behind `./scripts/test.sh`. See `usage` in test_runner/options.ts. */
import { join } from "node:path";
import { parseOptions, rejectResumeInCi, UsageError, usage } from "./test_runner/options.ts";
import { runParts } from "./test_runner/parts.ts";
import { checkRelease } from "./test_runner/release_check/main.ts";

const root = join(import.meta.dirname, "..");

async function main(args: readonly string[]): Promise<{ text: string; isSuccess: boolean }> {
  if (args.includes("--help") || args.includes("-h")) return { text: usage, isSuccess: true };
  rejectResumeInCi(args, process.env);
  if (args.includes("all")) return checkRelease(root, args.toSpliced(args.indexOf("all"), 1));
  return runParts(root, parseOptions(args));
}

try {
  const { text, isSuccess } = await main(process.argv.slice(2));
  // Exit only when a slow reader of the pipe has received everything.
  process.stdout.write(`${text}\n`, () => process.exit(isSuccess ? 0 : 1));
} catch (error) {
  if (!(error instanceof UsageError)) throw error;
  console.error(`error: ${error.message}\nRun ./scripts/test.sh --help for the parts and options.`);
  process.exit(2);
}
