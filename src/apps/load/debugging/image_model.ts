/** Works out from a Dockerfile where its image has the context's files, and how it starts. This module does no I/O. */
import { posix } from "node:path";
import { tryParseJson } from "../../../lib/json/try_parse.ts";

/** A step that changes the image's files. `to` is an absolute path in the image. */
export type FileStep =
  | {
      readonly type: "copy";
      /** The stage that is read. Undefined for the context. */
      readonly stage: ImageModel | undefined;
      readonly from: string;
      readonly to: string;
      /** True if a file is copied into `to`, and not to that name. */
      readonly isIntoDirectory: boolean;
    }
  /** A command may have changed or removed the file. */
  | { readonly type: "edit"; readonly to: string };

export interface ImageModel {
  /** The image of the first FROM that leads to this stage. Empty if it is unknown. */
  readonly base: string;
  readonly workingDirectory: string;
  readonly environment: Readonly<Record<string, string>>;
  readonly entrypoint: readonly string[];
  readonly command: readonly string[];
  readonly steps: readonly FileStep[];
}

export const unknownImage: ImageModel = {
  base: "",
  workingDirectory: "/",
  environment: {},
  entrypoint: [],
  command: [],
  steps: [],
};

/** The working directory of PHP's images, which Dockerfiles often rely on. */
const phpImage: ImageModel = { ...unknownImage, workingDirectory: "/var/www/html" };

const wordsOf = (text: string): string[] =>
  (text.match(/(?:"[^"]*"|'[^']*'|\S)+/g) ?? []).map((word) => word.replace(/["']/g, ""));

function listIn(text: string): string[] | undefined {
  const list = text.startsWith("[") ? tryParseJson(text) : undefined;
  return Array.isArray(list) ? list.map(String) : undefined;
}

export function imageModelOf(
  dockerfile: string,
  target: string | undefined,
  args: Readonly<Record<string, string | null>>,
): ImageModel {
  const lines = dockerfile
    .replaceAll("\r", "")
    .replace(/^[ \t]*#.*\n/gm, "")
    .replace(/\\[ \t]*\n/g, " ")
    .split("\n");
  const stages = new Map<string, ImageModel>();
  const argumentValues = new Map<string, string>();
  let names: string[] = [];
  let count = 0;
  let stage = unknownImage;
  for (const line of lines) {
    const [, word = "", flags = "", written = ""] = /^\s*(\w+)((?:\s+--\S+)*)\s+(.*?)\s*$/.exec(line) ?? [];
    const keyword = word.toUpperCase();
    const { environment } = stage;
    // The limit stops values that double in each line.
    const text = written
      .replace(/\$\{(\w+)\}|\$(\w+)/g, (whole, braced?: string, plain = "") => {
        const name = braced ?? plain;
        return Object.hasOwn(environment, name) ? String(environment[name]) : (argumentValues.get(name) ?? whole);
      })
      .slice(0, 8192);
    const from = keyword === "FROM" ? /^(\S+)(?:\s+as\s+(\S+))?$/.exec(text.toLowerCase()) : null;
    if (from) {
      const [, base = "", name] = from;
      stage = stages.get(base) ?? { ...(/(^|\/)php:/.test(base) ? phpImage : unknownImage), base };
      names = [String(count++), ...(name ? [name] : [])];
    } else if (keyword === "ARG") {
      const [, name = "", fallback] = /^(\w+)(?:=(.*))?/.exec(wordsOf(text)[0] ?? "") ?? [];
      const value = (Object.hasOwn(args, name) ? args[name] : undefined) ?? fallback;
      if (value !== undefined) argumentValues.set(name, value);
    } else if (keyword === "COPY" || keyword === "ADD") {
      const source = /--from=(\S+)/.exec(flags)?.[1]?.toLowerCase();
      const sourceStage = source === undefined ? undefined : (stages.get(source) ?? unknownImage);
      const operands = listIn(text) ?? wordsOf(text);
      const excluded = [...flags.matchAll(/--exclude=(\S+)/g)].map(([, name = ""]) => `${operands.at(-1)}/${name}`);
      stage = withEdits(withCopies(stage, sourceStage, operands), excluded);
    } else stage = withInstruction(stage, keyword, /^(CMD|ENTRYPOINT)$/.test(keyword) ? written : text);
    for (const name of names) stages.set(name, stage);
  }
  return target ? (stages.get(target.toLowerCase()) ?? unknownImage) : stage;
}

function withInstruction(stage: ImageModel, keyword: string, text: string): ImageModel {
  switch (keyword) {
    case "WORKDIR":
      return { ...stage, workingDirectory: posix.resolve(stage.workingDirectory, wordsOf(text)[0] ?? ".") };
    case "ENV": {
      const pairs = wordsOf(text.replace(/^(\w+)\s+/, "$1=")).map((one) => /^(\w+)=(.*)/.exec(one)?.slice(1) ?? [""]);
      return { ...stage, environment: { ...stage.environment, ...Object.fromEntries(pairs) } };
    }
    case "CMD":
      return { ...stage, command: listIn(text) ?? [text] };
    case "ENTRYPOINT":
      return { ...stage, entrypoint: listIn(text) ?? [text] };
    case "RUN":
      return text.split(/&&|\|\||;/).reduce(withShellCommand, stage);
    default:
      return stage;
  }
}

function withShellCommand(stage: ImageModel, command: string): ImageModel {
  const [program = "", ...words] = wordsOf(command);
  const paths = words.filter((word) => !word.startsWith("-")).map((word) => word.replace(/^>+/, ""));
  if (program === "cp" && !words.includes("-n")) return withCopies(stage, stage, paths, stage.workingDirectory);
  if (/\bdump-env\b/.test(command)) return withEdits(stage, [".env.local.php"]);
  const scripts =
    program === "sed" ? paths.filter((word, index) => index === 0 || /^s([/|#@]).*\1.*\1/.test(word)) : [];
  // Files are read without carriage returns anyway.
  if (scripts.length > 0 && scripts.every((script) => /^s(.)\\+(r|x0d)\$?\1\1g?$/i.test(script))) return stage;
  const mayEdit = /\b(sed|rm|mv|ln|cp|echo|printf|cat|tee|perl|envsubst)\b/.test(command);
  return mayEdit ? withEdits(stage, paths) : stage;
}

function withEdits(stage: ImageModel, paths: readonly string[]): ImageModel {
  const edits = paths.map((path): FileStep => ({ type: "edit", to: posix.resolve(stage.workingDirectory, path) }));
  return { ...stage, steps: [...stage.steps, ...edits] };
}

function withCopies(stage: ImageModel, source: ImageModel | undefined, operands: readonly string[], base = "/") {
  const destination = operands.at(-1) ?? ".";
  const to = posix.resolve(stage.workingDirectory, destination);
  const isIntoDirectory = operands.length > 2 || /\/$|^\.$/.test(destination) || to === stage.workingDirectory;
  const copies = operands
    .slice(0, -1)
    .map((path): FileStep => ({ type: "copy", stage: source, from: posix.resolve(base, path), to, isIntoDirectory }));
  return { ...stage, steps: [...stage.steps, ...copies] };
}
