/**
 * Only designated files may do I/O or read the clock. The others have effects injected, so that they can run in the
 * simulator.
 */
import { isTest, lineAt, type SourceFile, type Violation } from "./source.ts";

/** Real implementations of effects. Code that runs in the simulator must not import them. */
export const isRealIo = (path: string): boolean => /\/real\/|^src\/proxy\/dataplane\//.test(path);

/** The files that create real effects and inject them. */
export const compositionRoots: readonly string[] = [
  "src/main.ts",
  "src/client_main.ts",
  "src/command_line.ts",
  "src/server/process/up.ts",
  "src/server/process/join.ts",
  "src/server/process/witness.ts",
  "src/server/process/outside_files.ts",
  "src/server/process/uninstall.ts",
  "src/server/process/swap_file.ts",
];

const otherIo = [
  /^src\/protocols\/grpc\//,
  /^src\/store\/etcd\//,
  /^src\/server\/process\/(host|bundled_console)\.ts$/,
  // It runs in a browser.
  /^src\/console\/app\//,
  /^src\/sim\/simulation\.ts$/,
  /^src\/sim\/clock\.ts$/,
];

/** Globals that are effects. They throw in the simulator, but only on the paths that a simulation takes. */
const effects: readonly [RegExp, string][] = [
  [/\bDate\.now\b/, "Date.now"],
  [/\bnew Date\(\s*\)/, "new Date() for the current time"],
  [/\bMath\.random\b/, "Math.random"],
  [/(?<![.\w])setTimeout\b/, "setTimeout"],
  [/(?<![.\w])setInterval\b/, "setInterval"],
  [/(?<![.\w])setImmediate\b/, "setImmediate"],
  [/(?:\bawait|\breturn|\bvoid|=>|=|\(|,|\?|:)\s*fetch\(/, "global fetch"],
  // A call as a statement. This does not match a method declaration, which ends with its type or body.
  [/^[ \t]*fetch\([^\n]*\);?[ \t]*$/m, "global fetch"],
  // Through an alias, or through the global object.
  [/=\s*fetch\b(?!\s*[(:=])/, "global fetch"],
  [
    /(?<![.#\w])(?:globalThis|window|self)\s*(?:\.\s*(?:fetch|set(?:Timeout|Interval|Immediate))\b|\[)/,
    "a global effect",
  ],
  [/\}\s*=\s*(?:Date|Math|performance|crypto|globalThis)\b(?!\.)/, "a global effect"],
  [/\b(?:Date|Math)\s*\[/, "a global effect"],
  [/(?<![.\w])Date\(\s*\)/, "Date() for the current time"],
  [/\bprocess\.hrtime\b/, "process.hrtime"],
  [/(?<![.\w])Bun\.(?!deepEquals\b)/, "Bun's I/O"],
  [/(?<![.\w])require\(/, "require"],
  [/\bcrypto\.subtle\b/, "crypto.subtle"],
  [/\brandomUUID\b/, "randomUUID"],
  [/\bperformance\.now\b/, "performance.now"],
];
const ioModules =
  /^((node:)?(fs|fs\/promises|net|tls|http|https|http2|dgram|dns.*|child_process|os|worker_threads|timers.*)|dockerode|ws|undici|bun)$/;

export function checkEffects({ path: file, bare, imports }: SourceFile): Violation[] {
  if (isTest(file) || isRealIo(file) || compositionRoots.includes(file)) return [];
  if (otherIo.some((allowed) => allowed.test(file))) return [];
  const modules = imports
    .filter(({ specifier }) => ioModules.test(specifier))
    .map(({ specifier, line }) => ({ file, line, rule: `${specifier} does I/O: inject the effect through env` }));
  const globals = effects.flatMap(([pattern, what]) => {
    const match = pattern.exec(bare);
    return match
      ? [{ file, line: lineAt(bare, match.index), rule: `${what} is an effect: inject it through env` }]
      : [];
  });
  return [...modules, ...globals];
}
