/** Restores the Unix paths that Git Bash has turned into Windows paths. See DESIGN.md. */
import { UsageError } from "../errors.ts";

type Environment = Readonly<Record<string, string | undefined>>;

/** Matches the directory with either kind of slash, and the rest of the path. */
function patternFor(directory: string): RegExp {
  const parts = directory.split(/[\\/]+/).filter(Boolean);
  const escaped = parts.map((part) => part.replace(/[.*+?^${}()|[\]]/g, "\\$&"));
  return new RegExp(`${escaped.join("[\\\\/]")}(?:[\\\\/]([^;]*)|(?=;|$))`, "gi");
}

/** Returns the directory that Git Bash calls "/". Undefined in another shell, and if the rewriting is turned off. */
function rootOf({ MSYSTEM, MSYS_NO_PATHCONV, EXEPATH, PATH = "" }: Environment): string | undefined {
  if (!MSYSTEM || MSYS_NO_PATHCONV) return undefined;
  return /(?:^|;)([^;]+)\\usr\\bin(?=;|$)/i.exec(PATH)?.[1] ?? EXEPATH?.replace(/\\bin$/i, "");
}

/** Replaces `directory` with `unixPath`. A list that has it gets its colons back. */
function restore(text: string, directory: string, unixPath: string): string {
  const pattern = patternFor(directory);
  const restored = text.replace(pattern, (_, rest = "") => `${unixPath}/${rest}`.replace(/(?<=.)\/$/, rest ? "/" : ""));
  if (restored === text) return text;
  // Git Bash writes a list with backslashes, and a single path with slashes.
  const isList = text.match(pattern)?.some((one) => one.includes("\\"));
  return isList ? restored.replaceAll("\\", "/").replaceAll(";", ":") : restored;
}

const programOf = (text: string, root: string) =>
  /^usr\/bin\/(.+?)(\.exe)?$/.exec([...text.matchAll(patternFor(root))][0]?.[1] ?? "")?.[1];

/** Throws UsageError if it cannot tell what the user typed. */
export function restoreArguments(args: readonly string[], environment: Environment): readonly string[] {
  const root = rootOf(environment);
  if (root === undefined) return args;
  const { TEMP } = environment;
  return args.map((arg, index) => {
    const program = programOf(arg, root);
    if (program !== undefined && /^(ba|a|da)?sh$/.test(program))
      return arg.replace(patternFor(root), `/bin/${program}`);
    if (program !== undefined)
      throw new UsageError(
        `Git Bash has turned /bin/${program} or /usr/bin/${program} into ${arg}. Put MSYS_NO_PATHCONV=1 before the command`,
      );
    const isInContainer = args.slice(0, index).includes("--") || /^(--env=)?[A-Z_][A-Z\d_]*=/.test(arg);
    return restore(isInContainer && TEMP ? restore(arg, TEMP, "/tmp") : arg, root, "");
  });
}

/** A Compose file may use any variable. Those that name Git's programs, as EDITOR and PATH do, stay as they are. */
export function restoreVariables(environment: Environment): Environment {
  const root = rootOf(environment);
  if (root === undefined) return environment;
  const restored = (value = "") => (/[\\/](usr|mingw64)[\\/]bin\b/.test(value) ? value : restore(value, root, ""));
  return Object.fromEntries(
    Object.entries(environment).map(([name, value]) => [name, name === "EXEPATH" ? value : restored(value)]),
  );
}
