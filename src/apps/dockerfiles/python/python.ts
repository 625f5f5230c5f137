/** Builds a Python project, and runs its WSGI or ASGI application. */
import { noteOf } from "../../../wherry_api/deploy/note.ts";
import { DeployError } from "../../model/api/context.ts";
import {
  addUser,
  aptInstall,
  argLines,
  argumentNames,
  chooseStart,
  fixedPortIn,
  howToStart,
  legacyTimeZones,
  NothingToStartError,
  ownedDirectories,
  type Project,
  type Recipe,
  type Start,
} from "../recipe/recipe.ts";
import { chooseVersion, type Requirement, toolVersions, versionAdviceOf, versionFile } from "../recipe/versions.ts";
import { djangoDebugLines, djangoOf } from "./django.ts";
import { debugModuleLines } from "./python_debug.ts";
import { type Packages, packagesOf } from "./python_packages.ts";
import { companionsOf, newestPythonFor, series } from "./python_pins.ts";

const needsCompilerPattern =
  /^(psycopg2|mysqlclient|mariadb|uwsgi|pycairo|netifaces)(?![\w-])|^psycopg\[[\w,]*\bc\b|\bgit\+|"git"/m;

export function pythonRecipe(project: Project): Recipe {
  const packages = packagesOf(project);
  const { manager, uses } = packages;
  const { version, versionAdvice } = pythonVersion(project, packages);
  const django = djangoOf(project);
  const applications = django ? [] : findApplications(project);
  const scripts = ["main.py", "app.py", "server.py", "streamlit_app.py"].filter(project.has);
  const runnerOf = (path: string) =>
    /^import streamlit\b/m.test(project.read(path) ?? "") ? "streamlit run --server.port $PORT" : "python";
  const guesses = [
    ...(django ? [django.start] : applications),
    ...scripts.map((basis) => ({ basis, command: `${runnerOf(basis)} ${basis}` })),
  ];
  const start = chooseStart(project, guesses);
  if (start === undefined)
    throw new NothingToStartError(
      `the Python project has no Django, Flask or FastAPI app, and no main.py. ${howToStart}`,
    );
  const [best, second] = applications;
  if (start === best && second?.rank === best.rank)
    throw new DeployError(`either of ${best.basis} and ${second.basis} could be the app. ${howToStart}`);

  const commands = [start.command, ...project.procfile.values(), project.settings.releaseCommand].join("\n");
  const servers = ["gunicorn", "uvicorn"].filter((name) => new RegExp(`\\b${name}\\b`).test(commands));
  const missing = [
    ...[...servers, ...(django?.packages ?? [])].filter((name) => !uses(name)),
    ...companionsOf(packages.pins).map((one) => `'${one}'`),
  ];
  const needsCompiler = needsCompilerPattern.test(packages.text);
  const libraries = [
    ...(uses("psycopg2") || (uses("psycopg") && !/^psycopg.*binary/m.test(packages.text)) ? ["libpq5"] : []),
    ...(uses("mysqlclient") || uses("mariadb") ? ["libmariadb3"] : []),
  ];
  // uWSGI and pycairo link to whatever the build has found.
  const keepsFullImage = uses("uwsgi") || uses("pycairo");
  const environment = [
    "ENV VIRTUAL_ENV=/opt/venv PATH=/opt/venv/bin:$PATH",
    manager === "uv" && "ENV UV_PROJECT_ENVIRONMENT=/opt/venv UV_PYTHON=/opt/venv/bin/python UV_NO_SYNC=1",
  ];
  // A project whose layout is not recognized starts with the owner's command.
  const hasDjango = django !== undefined || /\b(django|wagtail)/i.test(packages.text);
  // Other packages, such as Dash, bring Flask with them.
  const hasFlask =
    !hasDjango &&
    (/\b(flask|werkzeug|dash)\b/i.test(packages.text) ||
      project.paths.some((path) => path.endsWith(".py") && /^(from|import) flask/m.test(project.read(path) ?? "")));
  const lines = [
    `FROM python:${version}${needsCompiler ? "" : "-slim"} AS build`,
    ...packages.setup,
    "RUN python -m venv /opt/venv",
    ...environment,
    "WORKDIR /app",
    ...argLines(argumentNames(project, project.read("requirements.txt"))),
    ...packages.install([missing.length > 0 && `RUN pip install --no-cache-dir ${missing.join(" ")}`]),
    ...(django?.buildLines ?? (hasDjango ? djangoDebugLines() : [])),
    ...(hasFlask ? debugModuleLines(["FLASK_DEBUG"], /* isDjango */ false) : []),
    "",
    `FROM python:${version}${keepsFullImage ? "" : "-slim"}`,
    ...(commands.includes(`${manager.toLowerCase()} run`) ? packages.setup : []),
    legacyTimeZones,
    aptInstall(libraries),
    addUser,
    ownedDirectories(project, "app"),
    "WORKDIR /app",
    "COPY --from=build /opt/venv /opt/venv",
    "COPY --from=build --chown=app:app /app .",
    ...environment,
    "ENV PYTHONUNBUFFERED=1 FORWARDED_ALLOW_IPS=*",
    hasFlask && "ENV FLASK_DEBUG=0",
    ...(django?.runLines ?? []),
  ];
  const framework = django ? "Django" : applications.find(({ basis }) => basis === start.basis)?.framework;
  const script = /^python3? (\S+\.py)$/.exec(start.command)?.[1];
  const config = /\bgunicorn\b.* (?:-c *|--config[ =])(?:file:)?(?:\.\/|\/app\/)?(\S+)/.exec(start.command)?.[1];
  const notes = [
    ...(django?.notes ?? []),
    /^3\.(9|10)$/.test(version) &&
      version === newestPythonFor(packages.pins) &&
      noteOf`OldPython: the pinned dependencies need Python ${version}, which gets no security fixes. Update them, and then set a later version in .python-version`,
  ];
  return {
    title: `Python ${version} with ${manager}${framework ? ` and ${framework}` : ""}`,
    port: fixedPortIn([start.command, project.read(script ?? config ?? "gunicorn.conf.py")]) ?? 8000,
    framework: hasDjango ? "django" : undefined,
    version,
    versionAdvice,
    start,
    lines,
    user: "app",
    notes,
  };
}

function pythonVersion(project: Project, { python: [source, specifiers], pins }: Packages) {
  // uv and Poetry refuse any other patch than the one that the project insists on.
  const exact = /^(?:== *)?(3\.\d+\.\d+)$/.exec(specifiers?.trim() ?? "")?.[1];
  const range = specifiers
    ?.replace(/!=[^,]*/g, "")
    .replace(/~= *(\d+\.\d+\.\d)/g, "~$1")
    .replaceAll("~=", "^")
    .replaceAll("==", "=")
    .replaceAll(",", " ");
  const numberIn = ([path, text]: Requirement): Requirement => [
    path,
    text?.replace(/^c?python[-@]?|^(system|latest)$/, ""),
  ];
  const files = [".python-version", "runtime.txt"].map((path) => numberIn(versionFile(project, path)));
  const requirements: Requirement[] = [...files, ...toolVersions(project, "python"), [source, range]];
  if (exact !== undefined) return { version: exact };
  const newest = newestPythonFor(pins);
  // If the project rules out the version of its pins, the next one has the best chance.
  const preferred = [
    ...(newest ? series.slice(series.indexOf(newest)) : []),
    "3.13",
    "3.12",
    "3.14",
    "3.11",
    "3.10",
    "3.9",
  ];
  const version = chooseVersion(project, preferred, requirements);
  return { version, versionAdvice: versionAdviceOf("Python", version, requirements, ".python-version") };
}

interface Application extends Required<Start> {
  readonly framework: string;
  /** Lower is likelier. */
  readonly rank: number;
}

const frameworks = "Flask|FastAPI|Starlette|Quart|Litestar|FastHTML";

/** Finds the modules that create an application, in a variable or in a factory. */
function findApplications(project: Project): Application[] {
  const modules = project.paths.filter((path) => path.endsWith(".py") && !/(^|\/)(test_|conftest)/.test(path));
  const frameworkIn = (path: string) => new RegExp(`\\b(${frameworks})\\(`).exec(project.read(path) ?? "")?.[1];
  const anyFramework = modules.map(frameworkIn).find(Boolean);
  const found = modules.flatMap((path): Application | [] => {
    const text = project.read(path) ?? "";
    const framework = frameworkIn(path) ?? anyFramework;
    const pattern = new RegExp(
      `^(\\w+)(?: *: *[\\w.]+)? *= *(?:\\w+\\.)?(?:${frameworks}|(?:create|make|get)_app\\w*)\\(`,
      "gm",
    );
    const variables = [...text.matchAll(pattern)].map(([, name]) => name);
    const variable = variables.find((name) => name === "app") ?? variables[0];
    const factory = /^def ((?:create|make)_app)\((?:\)|\w+(?::[^=,)]+)? ?=)/m.exec(text)?.[1];
    if (framework === undefined || (variable ?? factory) === undefined) return [];
    // A directory that is no package, such as src, is where the imports start.
    const [, top = ""] = /^(\w+)\//.exec(path) ?? [];
    const isRoot =
      top !== "" && !project.has(`${top}/__init__.py`) && !new RegExp(`^(from|import) (${top}\\b|\\.)`, "m").test(text);
    const module = path
      .slice(isRoot ? top.length + 1 : 0)
      .replace(/(\/__init__)?\.py$/, "")
      .replaceAll("/", ".");
    const command =
      framework === "Flask"
        ? `gunicorn ${variable ? `${module}:${variable}` : `'${module}:${factory}()'`}${isRoot ? ` --pythonpath ${top}` : ""} --bind 0.0.0.0:$PORT --threads 4`
        : `uvicorn ${module}:${variable ?? `${factory} --factory`}${isRoot ? ` --app-dir ${top}` : ""} --host 0.0.0.0 --port $PORT`;
    const nameRank = /(^|\/)[wa]sgi\.py$/.test(path) ? 0 : /(^|\/)(main|app|__init__)\.py$/.test(path) ? 1 : 2;
    const rank = (variable ? 0 : 100) + 10 * path.split("/").length + nameRank;
    return { basis: `${path}:${variable ?? factory} (${framework})`, command, framework, rank };
  });
  return found.sort((a, b) => a.rank - b.rank);
}
