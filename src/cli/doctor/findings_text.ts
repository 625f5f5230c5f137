import type { Finding } from "../../health/diagnosis/finding.ts";
import { printable } from "../output/table.ts";
import { wrapText } from "../output/word_wrap.ts";

const titles = { high: "HIGH", medium: "MEDIUM", low: "LOW" } as const;

/** Formats a finding as three lines: the problem, the risk and the command that fixes it. */
export function findingText({ severity, finding, risk, command }: Finding, width: number): string {
  const indent = " ".repeat(8);
  return [
    ...wrapText(printable(finding), width, indent, titles[severity].padEnd(8)),
    ...wrapText(`Risk: ${risk}`, width, indent, indent),
    // Do not wrap the command, so that it can be copied.
    `${indent}${command}`,
  ].join("\n");
}
