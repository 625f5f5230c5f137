/** Refuses the two forms that only put several declarations or fields on one line. */
import { lineAt, type SourceFile, type Violation } from "./source.ts";

/** Returns the list that starts at `open` without what is nested in it, and the offset after it. */
function readList(bare: string, open: number): { readonly items: string; readonly end: number } {
  let depth = 0;
  let items = "";
  for (let at = open; at < bare.length; at++) {
    const char = bare.charAt(at);
    if ("([{".includes(char)) depth++;
    else if (")]}".includes(char)) depth--;
    else if (depth === 1) items += char;
    if (depth === 0) return { items, end: at + 1 };
  }
  return { items, end: bare.length };
}

function packedFields({ path: file, bare }: SourceFile): Violation[] {
  return [...bare.matchAll(/\.\.\.\{/g)].map(({ index }) => ({
    file,
    line: lineAt(bare, index),
    rule: "write the fields without ...{ } around them",
  }));
}

/** `const [first] = [...set]` is no packed code, because the list has no item for each variable. */
function isListOfValues(bare: string, patternStart: number): boolean {
  const { end } = readList(bare, patternStart);
  const assignment = /^(: [^;=]+)? =\s+\[/.exec(bare.slice(end, end + 200))?.[0];
  if (assignment === undefined) return false;
  const values = readList(bare, end + assignment.length - 1);
  return /^( as const)?;/.test(bare.slice(values.end, values.end + 10)) && !values.items.includes("...");
}

function packedDeclarations({ path: file, bare }: SourceFile): Violation[] {
  return [...bare.matchAll(/(?<=\b(?:const|let) )\[/g)]
    .filter(({ index }) => isListOfValues(bare, index))
    .map(({ index }) => ({ file, line: lineAt(bare, index), rule: "declare each variable on a line of its own" }));
}

export const checkPackedCode = (file: SourceFile): Violation[] => [...packedFields(file), ...packedDeclarations(file)];
