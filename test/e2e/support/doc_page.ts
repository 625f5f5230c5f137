/** Reads the code of a page in docs/, so that tests run the documented commands and not copies of them. */
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { root } from "./node_under_test.ts";

export interface CodeBlock {
  /** The last line of text above the block. */
  readonly before: string;
  readonly language: string;
  readonly text: string;
}

/** The page's text, and what replaces it. They are applied in order, and a replacement is not replaced again. */
export type Substitutions = Readonly<Record<string, string>>;

interface Command {
  readonly block: CodeBlock;
  readonly text: string;
  isUsed: boolean;
}

/** Comments are removed, so that a command can be followed by flags or a redirection. */
function commandsOf(block: CodeBlock): Command[] {
  if (!["sh", "bash", "shell", "console", ""].includes(block.language)) return [];
  const lines = block.text.split("\n").map((line) => line.replace(/(^|\s+)# .*/, ""));
  const commands = block.language === "console" ? lines.flatMap((line) => /^\$ (.*)/.exec(line)?.[1] ?? []) : lines;
  return commands.filter((text) => text !== "").map((text) => ({ block, text, isUsed: false }));
}

export class DocPage {
  /** Without the blocks below `<!-- not run: REASON -->`. */
  readonly blocks: readonly CodeBlock[];
  readonly #path: string;
  readonly #text: string;
  readonly #commands: readonly Command[];
  readonly #substitutions: Substitutions;

  /** `name` is the path in docs/, without ".md". `substitutions` apply to every command. */
  constructor(name: string, substitutions: Substitutions = {}) {
    this.#path = `docs/${name}.md`;
    this.#text = readFileSync(join(root, this.#path), "utf8");
    this.#substitutions = substitutions;
    this.blocks = [...this.#text.matchAll(/([^\n]*)\n+ *```(\w*)\n([\s\S]*?)^ *```$/gm)]
      .map(([, before = "", language = "", text = ""]) => ({ before, language, text }))
      .filter(({ before }) => !/^<!-- not run: \S/.test(before));
    this.#commands = this.blocks.flatMap(commandsOf);
  }

  /** The first command in a block that contains `part`. */
  command(part: string, substitutions: Substitutions = {}): string {
    return this.#use([this.#find(part)], substitutions);
  }

  /** All commands of the block of `command(part)`, one on each line. */
  script(part: string, substitutions: Substitutions = {}): string {
    const { block } = this.#find(part);
    return this.#use(
      this.#commands.filter((command) => command.block === block),
      substitutions,
    );
  }

  /** The first code span in the prose or in a table that contains `part`. */
  inline(part: string, substitutions: Substitutions = {}): string {
    const spans = [...this.#text.matchAll(/`([^`\n]+)`/g)].map(([, span = ""]) => span);
    return this.#substitute(spans.find((span) => span.includes(part)) ?? this.#missing(part), substitutions);
  }

  /** The first block that contains `part`, in any language. */
  block(part: string): string {
    return this.blocks.find(({ text }) => text.includes(part))?.text ?? this.#missing(part);
  }

  /** The first YAML block that contains `part`. */
  yaml(part: string): string {
    const block = this.blocks.find(({ language, text }) => language === "yaml" && text.includes(part));
    return block?.text ?? this.#missing(part);
  }

  /** The commands in blocks that neither `command` nor `script` has returned. */
  unusedCommands(): string[] {
    return this.#commands.filter(({ isUsed }) => !isUsed).map(({ text }) => `${this.#path}: ${text}`);
  }

  /** Prefers an unused command, because a page may show a command twice. */
  #find(part: string): Command {
    const matches = this.#commands.filter(({ text }) => text.includes(part));
    return matches.find(({ isUsed }) => !isUsed) ?? matches[0] ?? this.#missing(part);
  }

  #use(commands: readonly Command[], substitutions: Substitutions): string {
    for (const command of commands) command.isUsed = true;
    return this.#substitute(commands.map(({ text }) => text).join("\n"), substitutions);
  }

  #substitute(text: string, own: Substitutions): string {
    for (const part of Object.keys(own)) if (!text.includes(part)) this.#missing(part);
    const all = { ...own, ...this.#substitutions, ...own };
    const parts = Object.keys(all).map(RegExp.escape);
    return parts.length === 0 ? text : text.replaceAll(new RegExp(parts.join("|"), "g"), (part) => all[part] ?? part);
  }

  #missing(part: string): never {
    throw new Error(`${this.#path} no longer has "${part}" where the test expects it`);
  }
}
