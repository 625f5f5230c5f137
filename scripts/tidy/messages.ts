/** Keeps code from deciding by the wording of Wherry's own messages. See "Codes" in src/apps/DESIGN.md. */
import { isTest, lineAt, type SourceFile, type Violation } from "./source.ts";

const checkedModules = /^src\/(apps|cli|console|data|health|wherry_api)\//;

/** These read another program's messages, those that mirror Kubernetes' or etcd's, or an earlier release's. */
const readers = new Set([
  "src/apps/check/dry_run.ts",
  "src/cli/client/last_known_state.ts",
  "src/console/app/model/metrics/plot_markers.ts",
  "src/data/backup/encryption.ts",
  "src/data/backup/schedule.ts",
  "src/data/databases/postgres.ts",
  "src/data/volumes/backup/real/freezer.ts",
  // The kubelet's evictions and missing paths, and the scheduler's reasons.
  "src/health/diagnosis/app_health.ts",
  "src/health/diagnosis/pod_view.ts",
  "src/health/diagnosis/storage/volume_problems.ts",
  "src/wherry_api/node/legacy_text.ts",
  "src/wherry_api/node/runtime_down.ts",
]);

const testOfPhrase =
  /(?:\b(?:message|notes?|reason|problem|failure|finding|summary|warning)|describeError\(\w+\))\??\.(?:includes|startsWith|endsWith)\(\s*["`](?:--|[^"`\n]*\w \w)/g;
const noteWithoutCode = /\bnote(?:Of)?`(?![A-Z]\w+: )/g;

export function checkMessages({ path, code }: SourceFile): Violation[] {
  if (isTest(path) || !checkedModules.test(path)) return [];
  const find = (pattern: RegExp, rule: string) =>
    [...code.matchAll(pattern)].map(({ index }) => ({ file: path, line: lineAt(code, index), rule }));
  return [
    ...(readers.has(path) ? [] : find(testOfPhrase, "this decides by the wording of a message: give it a code")),
    ...find(noteWithoutCode, 'a note must start with its code, as in "NoTrash: "'),
  ];
}
