/** Keeps a flag from reaching the console if a form has its setting. See "Codes" in src/apps/DESIGN.md. */
import { forConsole, hasField, quotation } from "../../src/wherry_api/deploy/console_text.ts";
import { isTest, lineAt, type SourceFile, type Violation } from "./source.ts";

const shownModules =
  /^src\/(apps|console|wherry_api|server\/(console|forks|sources)|data\/(forks|volumes\/(groups|restore|trash|undelete)))\//;

/** Only the command line shows these. */
const helpTexts = "src/apps/model/settings/table.ts";

interface Literal {
  readonly index: number;
  text: string;
}

/** The file's strings and templates. An X stands for each expression in a template. */
export function literalsOf({ code, bare }: SourceFile): Literal[] {
  const literals: Literal[] = [];
  /** One entry for each open brace. It is the template, if the brace began one of its expressions. */
  const braces: (Literal | undefined)[] = [];
  for (let at = 0; at < bare.length; at++) {
    const char = bare.charAt(at);
    if (char === "{") braces.push(undefined);
    const resumed = char === "}" ? braces.pop() : undefined;
    if (resumed === undefined && !"\"'`".includes(char)) continue;
    const literal = resumed ?? { index: at, text: "" };
    if (resumed === undefined) literals.push(literal);
    const start = at + 1;
    for (at = start; /\s/.test(bare.charAt(at));) at++;
    literal.text += code.slice(start, at);
    if (bare[at] !== "$") continue;
    literal.text += "X";
    braces.push(literal);
    at++;
  }
  return literals;
}

/** Scripts, a Dockerfile's lines and other commands have flags too. */
const isSentence = (text: string) =>
  !text.includes("\n") && /(^| )(the|a|an|is|to|with|or|of|for|it|use|add) /i.test(text);

function bareFlagsIn(text: string): string[] {
  const prose = text.split(quotation).filter((_, at) => at % 2 === 0);
  return (prose.join(" ").match(/(?<![\w-])(-e|--[a-z-]+)(?![\w=-])/g) ?? []).filter(hasField);
}

export function checkConsoleFlags(file: SourceFile): Violation[] {
  const { path, code } = file;
  if (isTest(path) || !shownModules.test(path) || path === helpTexts) return [];
  // The console's own strings are displayed as they are.
  const shown = (text: string) => (path.startsWith("src/console/app/") ? text : forConsole(text));
  return literalsOf(file)
    .filter(({ text }) => isSentence(text))
    .flatMap(({ index, text }) =>
      bareFlagsIn(shown(text)).map((flag) => ({
        file: path,
        line: lineAt(code, index),
        rule: `the console would show ${flag}: put "add" or "with" before it, or quote a whole command`,
      })),
    );
}
