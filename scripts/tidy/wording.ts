/** Finds non-standard terms in the documentation, comments, test titles and strings that users read. */
import { lineAt, type SourceFile, type Violation } from "./source.ts";

/** Only terms that are never right here. Words such as "answer" or "end" also have correct uses. */
const terms: readonly (readonly [pattern: RegExp, instead: string])[] = [
  [/\banew\b/gi, '"again", "re-create" or "restart"'],
  [/\bmend(s|ed|ing)?\b/gi, '"fix" or "repair"'],
  [/\bpatience\b/gi, '"timeout"'],
  [/\bgravity\b/gi, '"severity"'],
  [/\b(?<!s3-)folders?\b/gi, '"directory"'],
  [/\b(un)?seal(s|ed|ing)?\b(?![ -]secrets)/gi, '"encrypt" or "decrypt"'],
  [/\bwhoever\b/gi, 'the subject, such as "the client" or "anyone who"'],
  [/\bsomebody\b/gi, 'the subject, such as "a user" or "another process"'],
  [/\bcan(not)?\s+be\s+had\b/gi, '"cannot be pulled" or "is unavailable"'],
  [/\b(is|are|was|were)\s+away\b/gi, '"unreachable" or "down"'],
  [/\bthe\s+way\s+in\b/gi, '"Ingress" or "the ingress proxy"'],
  [/\bsigns?\s+of\s+life\b/gi, '"heartbeat"'],
  [/\bfor\s+good\b/gi, '"permanently"'],
  [/\bunder\s+way\b/gi, '"in progress" or "in flight"'],
  [/\blast\s+words\b/gi, '"last log lines"'],
  [/\bprocessor\s+time\b/gi, '"CPU time"'],
  [/\blies?\s+(in|below|beside)\b/gi, '"is stored in"'],
  [/\bstands?\s+(there|in\s+the)\b/gi, '"is listed" or "appears"'],
  [/\btell(s|ing)?\s+of\b|\btold\s+of\b/gi, '"reports" or "is notified of"'],
  [/\b(what|that|which|it)\s+stands\b(?!\s+(for|in|out|by)\b)/gi, '"is stored", "exists" or "appears"'],
  [/\bwhosoever\b|\bbe\s+it\b/gi, '"whether" or "if"'],
  [/\b(a|no|the)\s+way\s+back\b/gi, '"rollback" or "return path"'],
  [/\bcluster's\s+(own\s+)?authority\b/gi, '"cluster CA"'],
  [
    /\bempty\s+(its|their)\s+data\s+director(y|ies)\b/gi,
    '"wherry uninstall --keep-program", which keeps the volumes in that directory',
  ],
];

const spaces = (text: string): string => text.replace(/[^\n]/g, " ");

function findTerms(file: string, prose: string): Violation[] {
  return terms.flatMap(([pattern, instead]) =>
    [...prose.matchAll(pattern)].map((match) => ({
      file,
      line: lineAt(prose, match.index),
      rule: `"${match[0].replace(/\s+/g, " ")}" is not the standard term: use ${instead}`,
    })),
  );
}

/** Code spans and link targets are skipped, so that a page can name a deprecated key. */
export function checkMarkdownWording(file: string, text: string): Violation[] {
  return findTerms(file, text.replace(/(?<!`)`[^`\n]+`(?!`)|\]\([^)\s]+\)/g, spaces));
}

const maxCommentColumns = 120;

/** Checks the terms and the width of comments. Code spans are skipped, so that a comment can name a released key. */
export function checkComments({ path, text, code }: SourceFile): Violation[] {
  const codeLines = code.split("\n");
  const lines = text.split("\n").map((line, index) => {
    const inCode = codeLines[index] ?? "";
    const comment = line === inCode ? "" : line.replace(/./g, (char, at: number) => (char === inCode[at] ? " " : char));
    // A tool's directive and a URL cannot be wrapped.
    const isTooLong = comment !== "" && line.length > maxCommentColumns && !/biome-ignore|:\/\//.test(comment);
    return { prose: comment.replace(/^\s*(\/\/|\*)/, ""), isTooLong };
  });
  const rule = `the comment is wider than ${maxCommentColumns} columns: wrap it`;
  return [
    ...checkMarkdownWording(path, lines.map(({ prose }) => prose).join("\n")),
    ...lines.flatMap(({ isTooLong }, index) => (isTooLong ? { file: path, line: index + 1, rule } : [])),
  ];
}

/** A title is the first argument of `test`, `it` or `describe`, or of a function that they return. */
export function checkTestTitles({ path, code, bare }: SourceFile): Violation[] {
  const titles = /(?<=(?:\b(?:test|it|describe)(?:\.\w+)*|\))\(\s*(["'`]))[^"'`]*(?=\1)/g;
  return [...bare.matchAll(titles)].flatMap(({ 0: { length }, index }) =>
    findTerms(path, code.slice(index, index + length)).map((found) => ({ ...found, line: lineAt(code, index) })),
  );
}

/** Checks string literals and JSX text. A string without a space is a key or a path, which may be a released name. */
export function checkStringWording({ path, code, bare }: SourceFile): Violation[] {
  const literals = /(?<=["'`}]) +(?:\n *)*(?=["'`$])/g;
  const jsxText = /(?<=[^=]>|\})[^<>{}=;]+(?=[<{])/g;
  let prose = spaces(code);
  const include = ({ 0: { length }, index }: RegExpExecArray) => {
    const text = code.slice(index, index + length);
    if (/\S/.test(text) && /\s/.test(text)) prose = prose.slice(0, index) + text + prose.slice(index + length);
  };
  for (const match of bare.matchAll(literals)) include(match);
  if (path.endsWith(".tsx")) for (const match of code.matchAll(jsxText)) include(match);
  return findTerms(path, prose);
}
