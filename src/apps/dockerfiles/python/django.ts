/** Makes a Django project answer on its domain and serve its static files, without changing its code. */

import { type Note, noteOf } from "../../../wherry_api/deploy/note.ts";
import { debugAliasComment } from "../../compose/source_code/exposures.ts";
import { djangoKey } from "../../compose/source_code/frameworks.ts";
import { jsonArray, type Lines, type Project, type Start, writeFile } from "../recipe/recipe.ts";
import { debugModuleLines, modulesDirectory } from "./python_debug.ts";

export interface Django {
  readonly start: Start;
  readonly packages: readonly string[];
  readonly buildLines: Lines;
  readonly runLines: Lines;
  readonly notes: readonly (Note | false)[];
}

const standardDebugVariables = ["DEBUG", "DJANGO_DEBUG"];

/** These lines need no knowledge of the project's layout. `variables` can turn DEBUG on. */
export const djangoDebugLines = (variables: readonly string[] = standardDebugVariables): Lines => [
  ...variables.map((name) => debugAliasComment(name, "DJANGO_DEBUG")),
  ...debugModuleLines(variables, /* isDjango */ true),
];

/** Returns undefined unless the project has a manage.py that names its settings. */
export function djangoOf(project: Project): Django | undefined {
  const manage = project.paths
    .filter((path) => /^(\w+\/)?manage\.py$/.test(path))
    .sort((a, b) => a.length - b.length)[0];
  if (manage === undefined) return undefined;
  const root = manage.slice(0, -"manage.py".length);
  const wsgi = project.paths.find((path) => /^(\w+\/)*wsgi\.py$/.test(path) && path.startsWith(root));
  const { variables = {}, releaseCommand, volumes, databases } = project.settings;
  const launchers = `${project.read(wsgi ?? "")}\n${project.read(manage)}`.replace(/^[ \t]*#.*/gm, "");
  const quoted = (launchers.match(/(?<=["'])\w+(\.\w+)+(?=["'])/g) ?? []).filter((name) =>
    [".py", "/__init__.py"].some((end) => project.has(root + name.replaceAll(".", "/") + end)),
  );
  // If the code chooses among modules, the last is its default, as in: "a.azure" if ON_AZURE else "a.settings".
  const module =
    /DJANGO_SETTINGS_MODULE["'](?:,|\] *=)\s*["']([\w.]+)["'](?! +if\b)/.exec(launchers)?.[1] ?? quoted.at(-1);
  if (module === undefined || wsgi === undefined) return undefined;
  const path = root + (variables.DJANGO_SETTINGS_MODULE ?? module).replaceAll(".", "/");
  const own = project.has(`${path}.py`) ? `${path}.py` : `${path}/__init__.py`;
  const codeOf = (file: string) => project.read(file)?.replace(/^[ \t]*#.*/gm, "") ?? "";
  // A file comes before those that it imports, and overrides them.
  const files = new Set([own]);
  for (const file of files)
    for (const [, name] of codeOf(file).matchAll(/^from [\w.]*?(\w+) import \*/gm))
      files.add(file.replace(/\w+\.py$/, `${name}.py`));
  const text = [...files].map(codeOf).join("\n");
  const keyFile = [...files].find((file) => /^SECRET_KEY *=/m.test(codeOf(file)));
  const debugCode = [...files].map(codeOf).find((code) => /^DEBUG *[:=]/m.test(code)) ?? "";
  const debugVariables = debugVariablesOf(debugCode, text);
  const keepsUploads =
    /^DEBUG *= *True\b/m.test(debugCode) &&
    project.paths.some((file) => file.endsWith("urls.py") && codeOf(file).includes("MEDIA_ROOT"));

  const application = wsgi.slice(root.length, -".py".length).replaceAll("/", ".");
  const hasStaticFiles = text.includes("django.contrib.staticfiles") || !text.includes("INSTALLED_APPS");
  const collect = `python ${manage} collectstatic --noinput`;
  // The build has none of the app's variables.
  const needsVariables =
    "DJANGO_SETTINGS_MODULE" in variables ||
    /environ\[|\b(env(\.\w+)?|config)\(\s*(["']\w+["']\s*)?\)|(getenv|environ\.get)\(["']\w+["']\)\.|\braise\b|dj_database_url\.parse/.test(
      text,
    ) ||
    /^SECRET_KEY *= *os\.[\w.]+\(["']\w+["']\)/m.test(text);
  const settingsModule = [
    "import wherry_debug",
    `from ${module} import *`,
    "wherry_debug.secure(globals())",
    "# Only requests for the domains of the app arrive here.",
    `if set(globals().get("ALLOWED_HOSTS", [])) <= {"", "localhost", ".localhost", "127.0.0.1", "0.0.0.0", "[::1]", "[::]"}:`,
    `    ALLOWED_HOSTS = ["*"]`,
    ...(hasStaticFiles
      ? [
          `STATIC_ROOT = globals().get("STATIC_ROOT") or "/app/.static"`,
          `MIDDLEWARE = globals().get("MIDDLEWARE", [])`,
          `if not any("whitenoise" in name for name in MIDDLEWARE):`,
          `    at = 1 if "SecurityMiddleware" in "".join(MIDDLEWARE[:1]) else 0`,
          `    MIDDLEWARE = [*MIDDLEWARE[:at], "whitenoise.middleware.WhiteNoiseMiddleware", *MIDDLEWARE[at:]]`,
        ]
      : []),
  ];
  const migrate = `--release-command 'python ${manage} migrate'`;
  // A release command has a container of its own.
  const hasUnsharedSqlite =
    text.includes("backends.sqlite3") &&
    !/DATABASE_URL|database_url|\benv\.db|backends\.(postg|mysql)/.test(text) &&
    Object.keys({ ...volumes, ...databases }).every((name) => name === "redis");
  const environment = `ENV DJANGO_SETTINGS_MODULE=wherry_settings PYTHONPATH=${modulesDirectory}:/app${root && `/${root}`}`;
  return {
    start: { basis: wsgi, command: `gunicorn ${application} --bind 0.0.0.0:$PORT --threads 4` },
    packages: hasStaticFiles ? ["whitenoise"] : [],
    buildLines: [
      ...djangoDebugLines(debugVariables),
      writeFile(`${modulesDirectory}/wherry_settings.py`, settingsModule),
      ...(hasStaticFiles && !needsVariables ? [environment, `RUN ${collect}`] : []),
    ],
    runLines: [
      environment,
      ...(hasStaticFiles && needsVariables
        ? [
            "# The settings need variables, which the build does not have.",
            `ENTRYPOINT ${jsonArray(["/bin/sh", "-c", `${collect} && exec "$@"`, "sh"])}`,
          ]
        : []),
    ],
    notes: [
      /^SECRET_KEY *= *["']django-insecure-/m.test(codeOf(keyFile ?? "")) &&
        noteOf`DjangoSecretKey: ${keyFile} has the SECRET_KEY for development. The app keeps it, because a new key ends all sessions. To replace it, add -e ${djangoKey.name}=VALUE, with a long random value`,
      /^MEDIA_ROOT\b/m.test(text) &&
        !keepsUploads &&
        noteOf`DjangoUploads: without DEBUG, Django serves no uploads from MEDIA_ROOT. Add a route with django.views.static.serve, or use object storage`,
      "DJANGO_SETTINGS_MODULE" in variables &&
        noteOf`DjangoSettings: DJANGO_SETTINGS_MODULE is set, so those settings must set ALLOWED_HOSTS and STATIC_ROOT, and serve static files`,
      !/\bmigrate\b/.test(project.givenCommand ?? "") &&
        (hasUnsharedSqlite
          ? noteOf`DjangoMigrations: migrations reach an SQLite file only in a volume. Set NAME in DATABASES to "/data/db.sqlite3", and deploy with --volume /data ${migrate}`
          : !releaseCommand &&
            !project.procfile.has("release") &&
            noteOf`DjangoMigrations: migrations do not run by themselves. To run them before each release, add ${migrate}`),
    ],
  };
}

/**
 * Returns the variables with which the owner can turn DEBUG on: none if the settings fix it at False. `code` is the
 * file that decides DEBUG, and `text` is all of the settings.
 */
function debugVariablesOf(code: string, text: string): string[] {
  const assignments = code.match(/^[ \t]*DEBUG(?: *: *bool)? *=(?!=).*/gm) ?? [];
  if (/^DEBUG[^=]*= *False\s*(#.*)?$/.test(assignments.at(-1) ?? "")) return [];
  const named = [...text.matchAll(/^[ \t]*DEBUG\b[^"'\n]*(?:\(\s+[^"'\n]*)?["'](\w*DEBUG\w*)["']/gm)];
  return [...new Set([...standardDebugVariables, ...named.flatMap(([, name]) => name ?? [])])];
}
