import { asSentence, type Diagnosis, type TimelineStep } from "../../health/diagnosis/diagnosis.ts";
import { humanDuration } from "../../lib/duration.ts";
import { printable } from "../output/table.ts";
import { wrapText } from "../output/word_wrap.ts";

/** The maximum number of timeline steps to print. `-o json` includes every step. */
const maxStepsShown = 12;

/**
 * Formats a diagnosis. The problem comes first and the fix comes last, so that the fix is right above the shell prompt.
 */
export function whyText(diagnosis: Diagnosis, nowMs: number, width: number): string {
  const inNamespace = diagnosis.namespace === undefined ? "" : ` in ${diagnosis.namespace}`;
  const text = [`${diagnosis.subject}${inNamespace}: ${diagnosis.state}`];
  const [mainCause, ...otherCauses] = diagnosis.causes;
  if (mainCause === undefined) text.push("", "No problems found.");
  else {
    text.push("", ...wrapText(`Why: ${asSentence(mainCause.summary)}`, width, "     "));
    if (mainCause.evidence !== undefined && mainCause.evidence !== "")
      text.push(...wrapText(printable(mainCause.evidence.replaceAll("\n", " ")), width, "     ", "     "));
    for (const { summary } of otherCauses) text.push(...wrapText(`Also: ${asSentence(summary)}`, width, "     "));
  }
  if (diagnosis.timeline.length > 0) {
    const shown = diagnosis.timeline.slice(-maxStepsShown);
    const omitted = diagnosis.timeline.length - shown.length;
    text.push("", `What happened${omitted === 0 ? "" : ` (${omitted} earlier steps are in -o json)`}`);
    const age = (step: TimelineStep) => `${humanDuration(Math.max(0, nowMs - step.atMs))} ago`;
    const ageColumnWidth = Math.max(...shown.map((step) => age(step).length)) + 4;
    for (const step of shown) {
      const times = step.count > 1 ? ` (${step.count} times)` : "";
      const start = `  ${age(step)}`.padEnd(ageColumnWidth);
      text.push(...wrapText(`${printable(step.text)}${times}`, width, " ".repeat(ageColumnWidth), start));
    }
  }
  // Despite its name, `diagnosis.containers` starts with a line about the pod. The other lines describe its containers.
  // That line is empty for an app's owner.
  const [podLine, ...containerLines] = diagnosis.containers;
  if (podLine !== undefined) {
    text.push("", podLine === "" ? "Containers" : `Pod ${podLine}`);
    for (const line of containerLines) text.push(...wrapText(line, width, "    ", "  "));
  }
  for (const { pod: podName, container, lines, endedMs, isRunning } of diagnosis.lastLogLines)
    text.push(
      "",
      `Last log lines of ${container} ${isRunning ? "in the new version" : endedMs === undefined ? "before it exited" : `in ${podName}, which exited ${humanDuration(Math.max(0, nowMs - endedMs))} ago`}`,
      ...lines.map((line) => `  ${printable(line)}`),
    );
  // Do not wrap the command, so that it can be copied.
  for (const { remedy } of diagnosis.causes.filter(({ id }, index) => index === 0 || id === "FilesPutBack"))
    text.push("", ...wrapText(`${asSentence(remedy.text)}:`, width), `  ${remedy.command}`);
  return text.join("\n");
}
