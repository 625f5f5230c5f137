/** The layout of every `--help`. The reference pages in docs/reference are generated from the same data. */
import { wrapText } from "../output/word_wrap.ts";

export interface HelpItem {
  /** A command, argument or flag, such as "--data-dir DIR". */
  readonly term: string;
  /** Each "\n" starts a new line. */
  readonly text: string;
}

export interface HelpSection {
  readonly title: string;
  readonly items: readonly HelpItem[];
}

export interface HelpPage {
  readonly usage: string;
  readonly description: string;
  /** Empty sections are not printed. */
  readonly sections: readonly HelpSection[];
  /** Paragraphs that follow the sections. */
  readonly notes: readonly string[];
  /** Shell command lines. */
  readonly examples: readonly string[];
}

const minWidth = 60;
/**
 * The maximum width of the term column. A longer term gets its own line, so that it does not narrow the description
 * column.
 */
const maxTermWidth = 26;

export function withDefault(text: string, value: string | undefined): string {
  return value === undefined ? text : `${text} (default: ${value})`;
}

export function renderHelp({ usage, description, sections, notes, examples }: HelpPage, columns: number): string {
  const width = Math.max(columns, minWidth);
  const blocks = [
    wrapText(usage, width, "         ", "Usage: "),
    paragraph(description, width),
    ...sections.filter(({ items }) => items.length > 0).map((section) => sectionLines(section, sections, width)),
    ...notes.map((note) => paragraph(note, width)),
    examples.length === 0
      ? []
      : [examples.length === 1 ? "Example:" : "Examples:", ...examples.flatMap((line) => exampleLines(line, width))],
  ];
  return `${blocks.flatMap((lines) => (lines.length === 0 ? [] : [lines.join("\n")])).join("\n\n")}\n`;
}

function paragraph(text: string, width: number): string[] {
  return text === "" ? [] : text.split("\n").flatMap((line) => wrapText(line, width));
}

/**
 * Formats a section. Its columns are aligned with those of similar sections: flag sections with each other, and the
 * remaining sections with each other.
 */
function sectionLines({ title, items }: HelpSection, allSections: readonly HelpSection[], width: number): string[] {
  const hasFlags = (list: readonly HelpItem[]) => list.some(({ term }) => term.startsWith("-"));
  const similarSections = allSections.filter((section) => hasFlags(section.items) === hasFlags(items));
  const lengths = similarSections.flatMap((section) => section.items.map(({ term }) => term.length));
  const termWidth = Math.min(Math.max(...lengths), maxTermWidth);
  const indent = " ".repeat(termWidth + 4);
  const itemLines = ({ term, text }: HelpItem) => {
    const [first = "", ...rest] = descriptionLines(text, width - indent.length);
    const head =
      term.length > termWidth ? [`  ${term}`, indent + first] : [`  ${term.padEnd(termWidth)}  ${first}`.trimEnd()];
    return [...head, ...rest.map((line) => indent + line)];
  };
  return [`${title}:`, ...items.flatMap(itemLines)];
}

/**
 * Wraps a description. Keeps "(default:" on the same line as its value, and splits a comma-separated value that is
 * longer than a line.
 */
function descriptionLines(text: string, width: number): string[] {
  const noBreak = "\u00a0";
  return text.split("\n").flatMap((line, index) => {
    const words = line.replaceAll("(default: ", `(default:${noBreak}`).split(" ");
    const breakableWords = words.map((word) => (word.length > width ? word.replaceAll(",", ", ") : word));
    return wrapText(breakableWords.join(" "), width, index === 0 ? "" : "  ").map((part) =>
      part.replaceAll(noBreak, " "),
    );
  });
}

/**
 * Wraps a long example with backslashes. Never breaks inside quotes or a comment, so that the example can be pasted
 * into a shell.
 */
function exampleLines(command: string, width: number): string[] {
  if (command.length + 2 <= width || /(^| )#/.test(command)) return [`  ${command}`];
  const [first = "", ...rest] = command.match(/(?:'[^']*'|"[^"]*"|\S)+/g) ?? [];
  const lines: string[] = [];
  let line = `  ${first}`;
  for (const word of rest) {
    if (`${line} ${word} \\`.length <= width) line += ` ${word}`;
    else {
      lines.push(`${line} \\`);
      line = `    ${word}`;
    }
  }
  return [...lines, line];
}
