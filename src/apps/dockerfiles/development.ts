/** Finds development servers and debug pages in the start command and in the code that it runs. */
import { type Note, noteOf } from "../../wherry_api/deploy/note.ts";
import { developmentServerNote, isDevelopmentServer } from "../compose/source_code/development_server.ts";
import { debugSourceComment } from "../compose/source_code/exposures.ts";
import type { Project } from "./recipe/recipe.ts";

/** Matches Python code that calls Flask's own server, or one that reloads. */
const startsServer =
  /(?<!uvicorn|asyncio)\.run\([^)]*\bdebug|\.run\([^)]*reload *= *True|\bfrom flask\b.*\bapp\.run\(/s;

/** Matches JavaScript that always loads such a server, as the start script of an ejected Create React App does. */
const loadsServer = /^(?![\s/]).*["'/](browser-sync|webpack-dev-server|live-server)["']/m;

const pythonModulesOf = (command: string) =>
  [...command.matchAll(/([\w./-]+)(?:\.py\b|:[a-z_])/g)].map(
    ([, name = ""]) => `${name.replace(/^\.\//, "").replaceAll(".", "/")}.py`,
  );

const withoutComments = (code = "") => code.replace(/#.*/g, "");

/** Records the debugging that the image cannot turn off, so that a deploy to an open domain asks. */
export function debugSourceLines({ read }: Project, command: string): string[] {
  const modules = pythonModulesOf(command).filter((path) =>
    /\b(FastAPI|Starlette|Litestar)\((?:[^()]|\([^()]*\))*\bdebug *= *True/.test(withoutComments(read(path))),
  );
  const assignments = command.match(/\b(APP|DJANGO|FLASK)_DEBUG=(1|true|on|yes)\b/gi) ?? [];
  return [
    ...modules.map((path) => debugSourceComment(`debug=True in ${path}`)),
    ...assignments.map((text) => debugSourceComment(`${text} in the start command`)),
  ];
}

/** `command` is the start command, with the scripts that it runs. */
export function developmentNotes({ read, settings }: Project, command: string): (Note | false)[] {
  // Gunicorn and Uvicorn import the module, so they never reach its call of run().
  const script =
    pythonModulesOf(command).find((path) => command.includes(path) && startsServer.test(withoutComments(read(path)))) ??
    command.match(/\w[\w./-]*\.[cm]?[jt]s\b/g)?.find((path) => loadsServer.test(read(path) ?? ""));
  const isDevelopmentMode = settings.variables?.NODE_ENV === "development" || /\bNODE_ENV=development\b/.test(command);
  return [
    (script !== undefined || isDevelopmentServer(command)) && developmentServerNote(script),
    isDevelopmentMode &&
      noteOf`DebugMode: NODE_ENV=development turns on debugging, so an error may show your code to visitors. Remove it`,
  ];
}
