/** Recognises development servers and debug pages, which must not reach visitors without a warning. */
import { type Note, noteOf } from "../../../wherry_api/deploy/note.ts";
import type { Project } from "./recipe.ts";

/** Each matches one command without its flags, wrappers and variables. */
const servers = [
  /^[\w-]+( run)? (dev|develop)( |$)/,
  /^(vite(?! (build|optimize))|parcel(?! build)|nodemon|ts-node-dev|live-server|webpack-dev-server)( |$)|^(next|nuxt)( \d+)?$/,
  /^(astro preview|(ng|nx|webpack|vue-cli-service) serve|(expo|react-scripts|react-app-rewired|craco|docusaurus) start)\b/,
  /^(manage\.py|django-admin|django) runserver|^flask (\S+ )?run\b/,
];
const watchers = /\s(--reload|--watch)(?![\w-])|\btsx watch\b|\beleventy\b.*--serve/;
const wrappers =
  /^(?:(?:\w+=\S*|cross-env|env|exec|npx|bunx|concurrently|node|python[\d.]*|(?:uv|poetry|pipenv) run) +)*/;

/** Matches Python code that calls Flask's own server, or one that reloads. */
const startsServer =
  /(?<!uvicorn|asyncio)\.run\([^)]*\bdebug|\.run\([^)]*reload *= *True|\bfrom flask\b.*\bapp\.run\(/s;

/** Returns the programs that a shell command runs, each with its arguments other than flags. */
export const programsOf = (command: string): string[] =>
  command.split(/[&|;"']+/).map((part) =>
    part
      .replace(/\s-\S+/g, "")
      .trim()
      .replace(wrappers, "")
      .replace(/^\S*\//, ""),
  );

export const isDevelopmentServer = (command: string): boolean =>
  watchers.test(command) || programsOf(command).some((program) => servers.some((one) => one.test(program)));

/** `command` is the start command, with the scripts that it runs. */
export function developmentNotes({ read, settings }: Project, command: string): (Note | false)[] {
  const modules = [...command.matchAll(/([\w./-]+)(?:\.py\b|:[a-z_])/g)].map(
    ([, name = ""]) => `${name.replace(/^\.\//, "").replaceAll(".", "/")}.py`,
  );
  const codeOf = (path: string) => read(path)?.replace(/#.*/g, "") ?? "";
  // Gunicorn and Uvicorn import the module, so they never reach its call of run().
  const script = modules.find((path) => command.includes(path) && startsServer.test(codeOf(path)));
  const debugApp = modules.find((path) => /\b(FastAPI|Starlette|Litestar)\([^)]*\bdebug *= *True/.test(codeOf(path)));
  const assignments = Object.entries(settings.variables ?? {}).map(([name, value]) => `${name}=${value}`);
  const variable = [...assignments, ...command.split(" ")].find((one) =>
    /^(FLASK_DEBUG=(1|true|on|yes)|(FLASK|NODE)_ENV=development)$/i.test(one),
  );
  const debug = variable ?? (debugApp && `debug=True in ${debugApp}`);
  return [
    (script !== undefined || isDevelopmentServer(command)) &&
      noteOf`DevelopmentServer: ${script ?? "the start command"} runs a development server, which is slow, and may show your code to visitors or let them run their own. Give a production server with --start-command`,
    debug !== undefined &&
      noteOf`DebugMode: ${debug} turns on debugging, so an error may show your code to visitors. Remove it`,
  ];
}
