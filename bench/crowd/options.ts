import { readCommandLine } from "../options.ts";
import { kindCount } from "./apps.ts";
import { mebibyte } from "./counters.ts";

const phaseNames = ["rest", "deploy", "backup", "import", "leak", "restart", "alone", "compose"] as const;
type PhaseName = (typeof phaseNames)[number];

const usage = `Usage: bun run bench crowd [OPTIONS]

Run many real apps in little memory. The benchmark locks the rest of this host's memory, and adds swap, until it ends.
Needs root, Debian, Docker, restic, micromamba, and a host without swap or other work.

Options:
  --apps N            Apps, at least ${kindCount} (default: 30)
  --memory MB         Memory of the server (default: 2048)
  --rest-seconds N    Duration of the phase at rest; the baseline takes a third of it (default: 180)
  --import MB         Size of the imported dump (default: 500)
  --only PHASES       Prepare and run only these phases, separated by commas, and print no table of aims. The phases
                      are ${phaseNames.join(", ")}
  --pause-until FILE  After the preparation, which needs no quiet host, wait up to six hours for this file
  --lock-limit MB     Try the benchmark on a shared host: limit the lock and the swap file to this size, and a leak
                      without a ceiling to 400 MB. With 0, add neither. The figures then mean nothing`;

const commandLine = readCommandLine(usage, {
  apps: { type: "string", default: "30" },
  memory: { type: "string", default: "2048" },
  "rest-seconds": { type: "string", default: "180" },
  import: { type: "string", default: "500" },
  only: { type: "string" },
  "pause-until": { type: "string" },
  "lock-limit": { type: "string" },
});

export const usageError: (text: string) => never = commandLine.usageError;

function readPhases(list: string): PhaseName[] {
  const phaseOf = (text: string) =>
    phaseNames.find((name) => name === text) ?? usageError(`--only "${text}" must be one of ${phaseNames.join(", ")}`);
  return list.split(",").map(phaseOf);
}

export function readOptions() {
  const { values, count } = commandLine;
  const isTrial = values["lock-limit"] !== undefined;
  return {
    apps: count("apps", kindCount),
    memoryBytes: count("memory", 1024) * mebibyte,
    restMs: count("rest-seconds", 3) * 1000,
    importBytes: count("import", 1) * mebibyte,
    phases: new Set(values.only === undefined ? phaseNames : readPhases(values.only)),
    isPartial: values.only !== undefined,
    pauseUntil: values["pause-until"],
    isTrial,
    lockLimitBytes: isTrial ? count("lock-limit", 0) * mebibyte : Number.POSITIVE_INFINITY,
  };
}
