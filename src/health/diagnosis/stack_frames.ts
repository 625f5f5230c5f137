/** Shortens the stack traces in a log, so that its last lines include the message of a crash. */

const framePatterns = [
  // JavaScript, Java and .NET
  /^\s+at \S/,
  /^\s+\.\.\. \d+ (more|common frames omitted|levels\.\.\.)/,
  // The native frames of Node.js, as after a full heap
  /^\s*\d+: 0x[\da-f]+ /,
  // Ruby. The first line of a trace goes on with the message.
  /:\d+:in [`'][^']*'$/,
  // PHP and Rust
  /^\s*(#\d+|\d+:) +[\w/{[<]\S*(\(\d+\): .*|::.*|\})$/,
  // Go
  /^goroutine \d+ .*:$|^created by |^[\w./*()[\]-]+\(.*\)$|^\s+\S+\.(go|s):\d+/,
  // Erlang and Elixir
  /^\s+(\(\w+ [\w.-]+\) )?\S+\.(exs?|erl):\d+: /,
];

const isPythonFrame = (line = "") => /^\s+File ".*", line \d+/.test(line);
const keptFrames = 2;

export function isStackFrame(lines: readonly string[], at: number): boolean {
  const line = lines[at] ?? "";
  if (isPythonFrame(line) || framePatterns.some((pattern) => pattern.test(line))) return true;
  // Python prints the source below a frame, and marks the expression below that.
  return /^\s/.test(line) && isPythonFrame(lines[at - (/^[\s^~]+$/.test(line) ? 2 : 1)]);
}

/** Keeps the frames of each trace that are nearest to the fault, and drops empty lines. */
export function withShortStacks(log: readonly string[]): string[] {
  const lines = log.filter((line) => line.trim() !== "");
  const result: string[] = [];
  for (let start = 0; start < lines.length;) {
    let end = start;
    while (end < lines.length && isStackFrame(lines, end)) end++;
    const run = lines.slice(start, Math.max(end, start + 1));
    const gap = `  ... ${run.length - keptFrames} more lines of the stack`;
    if (run.length <= keptFrames + 1) result.push(...run);
    else if (isPythonFrame(run[0]))
      result.push(gap, ...run.slice(run.findLastIndex(isPythonFrame)).slice(0, keptFrames));
    else result.push(...run.slice(0, keptFrames), gap);
    start += run.length;
  }
  return result;
}
