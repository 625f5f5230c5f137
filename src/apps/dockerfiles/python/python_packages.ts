/** Reads a Python project's dependencies, and installs them into /opt/venv with pip, uv, Poetry or Pipenv. */
import { posix } from "node:path";
import { z } from "zod";
import { aptCommand, copyLines, type Lines, type Project, readManifest, runWithSecrets } from "../recipe/recipe.ts";
import { newestPythonFor, type Pins, pinsOf } from "./python_pins.ts";

const Table = z.record(z.string(), z.unknown());
const PyProject = z.object({
  project: z
    .object({ "requires-python": z.string(), dependencies: z.array(z.string()), dynamic: z.array(z.string()) })
    .partial()
    .optional(),
  "build-system": Table.optional(),
  tool: z
    .object({ poetry: z.object({ dependencies: Table.optional(), "package-mode": z.boolean().optional() }), uv: Table })
    .partial()
    .optional(),
});
const Pipfile = z.object({ packages: Table, requires: z.object({ python_version: z.string().optional() }) }).partial();

export interface Packages {
  readonly manager: string;
  /** Installs the manager outside the virtual environment. */
  readonly setup: Lines;
  /** Installs the dependencies, and then copies the code. */
  install(extra: Lines): Lines;
  /** The project's requirement of Python, and its file. */
  readonly python: readonly [source: string, specifiers: string | undefined];
  /** The requirements as written, one on each line, in lower case. */
  readonly text: string;
  readonly pins: Pins;
  /** Whether the dependency is listed, or is in the lock file. */
  uses(name: string): boolean;
}

export function packagesOf(project: Project): Packages {
  const pyproject = readManifest(project, "pyproject.toml", PyProject);
  const { poetry, uv } = pyproject.tool ?? {};
  const { dependencies, dynamic = [], "requires-python": required } = pyproject.project ?? {};
  const run = runWithSecrets(project, "netrc");
  const hasLocalPackages = /\b(path|workspace) *=|\.workspace\]|@ *file:/.test(project.read("pyproject.toml") ?? "");
  const poetryPython = poetry?.dependencies?.python;

  const packages = (
    manager: string,
    listed: string[],
    inputs: string[] | false,
    command: string,
    last?: string | false,
  ) => {
    const text = listed.join("\n").toLowerCase().replaceAll("_", "-");
    const names = new Set(text.match(/^[\w.-]+/gm));
    const pins = pinsOf(`${listed.join("\n")}\n${lockedIn(project, manager)}`);
    // Some old release may have no wheel, and the slim image has no compiler.
    const compiler = `(${aptCommand(["g++", "make"])}) >/dev/null`;
    const retry = newestPythonFor(pins) ? ` || (! command -v gcc && ${compiler} && ${command})` : "";
    return {
      manager,
      text,
      pins,
      setup: [manager !== "pip" && `RUN pip install --no-cache-dir ${manager.toLowerCase()}`],
      install: (extra: Lines) => [
        ...(inputs ? copyLines(inputs.filter(project.has)) : ["COPY . ."]),
        `${run} ${command}${retry}`,
        ...extra,
        inputs && "COPY . .",
        last && `${run} ${last}`,
      ],
      python: ["pyproject.toml", required ?? (typeof poetryPython === "string" ? poetryPython : undefined)] as const,
      uses: (name: string) => names.has(name),
    };
  };
  // A lock file also has the development dependencies, so it is searched only for what needs a compiler.
  const nativeIn = (lockFile: string) =>
    project.read(lockFile)?.match(/(?<=^name = ")(psycopg2|mysqlclient)(?=")/gm) ?? [];

  const hasLock = project.has("uv.lock") || project.has("poetry.lock");
  if (project.has("requirements.txt") && !hasLock) {
    const { files, lines } = readRequirements(project);
    const needsCode = lines.some((line) =>
      /^(-e *|--editable[ =])?(\.|file:)|@ *file:|^(-f|--find-links)\b|^[\w-]+\//.test(line),
    );
    return packages("pip", lines, !needsCode && files, "pip install --no-cache-dir -r requirements.txt");
  }
  if (project.has("Pipfile") && !hasLock) {
    const { packages: listed = {}, requires } = readManifest(project, "Pipfile", Pipfile);
    const command = project.has("Pipfile.lock") ? "pipenv sync" : "pipenv install";
    const python = ["Pipfile", requires?.python_version] as const;
    return { ...packages("Pipenv", linesOf(listed), ["Pipfile", "Pipfile.lock"], command), python };
  }
  if (!project.has("uv.lock") && (poetry !== undefined || hasLock)) {
    const listed = linesOf(poetry?.dependencies ?? {});
    const inputs = !hasLocalPackages && ["pyproject.toml", "poetry.lock"];
    const isPackage =
      poetry?.["package-mode"] !== false && project.paths.some((path) => /^src\/\w+\/__init__\.py$/.test(path));
    const all = [...listed, ...(dependencies ?? []), ...nativeIn("poetry.lock")];
    return packages(
      "Poetry",
      all,
      inputs,
      "poetry install --no-cache --only main --no-root",
      isPackage && "poetry install --only-root",
    );
  }
  const sync = "uv sync --no-cache --no-dev --inexact";
  const inputs = !hasLocalPackages && dynamic.length === 0 && ["pyproject.toml", "uv.lock", "uv.toml"];
  const isPackage = pyproject["build-system"] !== undefined || uv?.package === true;
  const listed = [...(dependencies ?? []), ...nativeIn("uv.lock")];
  return packages("uv", listed, inputs, inputs ? `${sync} --no-install-project` : sync, inputs && isPackage && sync);
}

/** A bare version in Poetry's table is a pin. */
const linesOf = (table: Record<string, unknown>) =>
  Object.entries(table).map(([name, value]) => `${name} ${JSON.stringify(value).replace(/^"(?=\d)/, '"==')}`);

const lockFiles: Readonly<Record<string, string>> = { uv: "uv.lock", Poetry: "poetry.lock", Pipenv: "Pipfile.lock" };

/** Returns the lock file's versions as requirements. A backport is there only for a Python that needs it. */
function lockedIn(project: Project, manager: string): string {
  const pattern = /^name = "(.+)"\r?\nversion = "(.+)"|"([\w.-]+)": \{[^{}]*"version": "==(.+?)"/gm;
  return [...(project.read(lockFiles[manager] ?? "") ?? "").matchAll(pattern)]
    .map((match) => match.slice(1).filter(Boolean).join("=="))
    .filter((line) => !line.startsWith("backports"))
    .join("\n");
}

/** Returns the lines of requirements.txt and of the files that it includes. */
function readRequirements(project: Project) {
  const files = new Set(["requirements.txt"]);
  const lines: string[] = [];
  for (const file of files)
    for (const text of (project.read(file) ?? "").replaceAll("\\\n", "").split("\n")) {
      const line = text.replace(/(^|\s)#.*/, "").trim();
      const included = /^(?:-[rc] *|--(?:requirement|constraint)[ =]+)(\S+)/.exec(line)?.[1];
      if (included === undefined) lines.push(line);
      else files.add(posix.join(posix.dirname(file), included));
    }
  return { files: [...files], lines };
}
