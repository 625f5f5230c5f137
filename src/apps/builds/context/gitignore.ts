/** Selects the files of a project whose Dockerfile is generated. The console uses it too, so it needs no Node.js. */
import { matchEnds, type Token, tokensOf } from "./glob.ts";

interface Rule {
  readonly isException: boolean;
  readonly needsDirectory: boolean;
  readonly tokens: readonly Token[];
}

/** No .gitignore can bring these back. */
const alwaysIgnored =
  /(^|\/)(\.git|node_modules|\.env|\.env[^/]*\.local(\.php)?|\.npmrc|\.yarnrc\.yml|\.netrc|\.venv|__pycache__)$/;

/** Whether a composer.json is Symfony's, whose .env has the defaults that the app needs to boot, and no secrets. */
export const needsDotEnv = (composerJson = ""): boolean =>
  /"symfony\\?\/(framework-bundle|flex|runtime|symfony)"/.test(composerJson) &&
  !/"laravel\\?\/framework"/.test(composerJson);

/** The rules of the .gitignore files in a tree. Paths are relative to its root. */
export class GitIgnore {
  readonly #rulesByDirectory = new Map<string, readonly Rule[]>();
  readonly #ignoredDirectories = new Map<string, boolean>();
  readonly #isAlwaysIgnored: (path: string) => boolean;
  /** Set unless Git says what is tracked. Without its .htaccess, a directory is public. */
  keepsHtaccess: boolean;

  /** `project` is the project's directory in the tree. The defaults are what no build gets, whatever the rules say. */
  constructor(project = "", { hasDefaults = true, keepsDotEnv = false } = {}) {
    this.keepsHtaccess = hasDefaults;
    const prefix = project === "" ? "" : `${project}/`;
    this.#isAlwaysIgnored = (path) =>
      hasDefaults && (path === `${prefix}.env` ? !keepsDotEnv : alwaysIgnored.test(path) || path === `${prefix}venv`);
  }

  /** Must be called before any path below `directory` is tested. The root is "". */
  add(directory: string, text: string): void {
    const lines = text.split(/\r?\n/);
    this.#rulesByDirectory.set(directory, lines.flatMap(parseRule));
  }

  excludes(path: string, isDirectory = false): boolean {
    if (path === "") return false;
    if (!isDirectory) return this.#decide(path, false);
    const isIgnored = this.#ignoredDirectories.get(path) ?? this.#decide(path, true);
    this.#ignoredDirectories.set(path, isIgnored);
    return isIgnored;
  }

  /** As in Git, the nearest file wins, then its last rule, and nothing comes back from an ignored directory. */
  #decide(path: string, isDirectory: boolean): boolean {
    const parts = path.split("/");
    if (this.#isAlwaysIgnored(path)) return true;
    if (this.excludes(parts.slice(0, -1).join("/"), true)) return true;
    if (this.keepsHtaccess && parts.at(-1) === ".htaccess") return false;
    for (let depth = parts.length - 1; depth >= 0; depth--) {
      const characters = [...parts.slice(depth).join("/")];
      const rule = this.#rulesByDirectory
        .get(parts.slice(0, depth).join("/"))
        ?.findLast(
          ({ needsDirectory, tokens }) =>
            (isDirectory || !needsDirectory) && matchEnds(tokens, characters).includes(characters.length),
        );
      if (rule !== undefined) return !rule.isException;
    }
    return false;
  }
}

function parseRule(line: string): Rule | [] {
  const trimmed = line.trimEnd();
  const text = trimmed.endsWith("\\") ? line.slice(0, trimmed.length + 1) : trimmed;
  if (text === "" || text.startsWith("#")) return [];
  const pattern = text.replace(/^!/, "").replace(/\/$/, "");
  const anchored = pattern.includes("/") ? pattern.replace(/^\//, "") : `**/${pattern}`;
  // Two stars are special only as a whole part of the path. Git skips a malformed pattern.
  const parts = anchored.split("/").map((part) => (part === "**" ? part : part.replace(/\*+/g, "*")));
  const tokens = tokensOf(parts.join("/").replaceAll("[!", "[^"));
  return tokens ? { isException: text.startsWith("!"), needsDirectory: text.endsWith("/"), tokens } : [];
}
