/** Warns of development servers and debug pages, which must not reach visitors without a warning. */
import { type Note, noteOf } from "../../../wherry_api/deploy/note.ts";
import { developmentServerNote, isDevelopmentServer } from "../../compose/source_code/development_server.ts";
import type { Project } from "./recipe.ts";

/** Matches Python code that calls Flask's own server, or one that reloads. */
const startsServer =
  /(?<!uvicorn|asyncio)\.run\([^)]*\bdebug|\.run\([^)]*reload *= *True|\bfrom flask\b.*\bapp\.run\(/s;

/** Matches JavaScript that always loads such a server, as the start script of an ejected Create React App does. */
const loadsServer = /^(?![\s/]).*["'/](browser-sync|webpack-dev-server|live-server)["']/m;

/** `command` is the start command, with the scripts that it runs. */
export function developmentNotes({ read, settings }: Project, command: string): (Note | false)[] {
  const modules = [...command.matchAll(/([\w./-]+)(?:\.py\b|:[a-z_])/g)].map(
    ([, name = ""]) => `${name.replace(/^\.\//, "").replaceAll(".", "/")}.py`,
  );
  const codeOf = (path: string) => read(path)?.replace(/#.*/g, "") ?? "";
  // Gunicorn and Uvicorn import the module, so they never reach its call of run().
  const script =
    modules.find((path) => command.includes(path) && startsServer.test(codeOf(path))) ??
    command.match(/\w[\w./-]*\.[cm]?[jt]s\b/g)?.find((path) => loadsServer.test(read(path) ?? ""));
  const debugApp = modules.find((path) => /\b(FastAPI|Starlette|Litestar)\([^)]*\bdebug *= *True/.test(codeOf(path)));
  const assignments = Object.entries(settings.variables ?? {}).map(([name, value]) => `${name}=${value}`);
  const variable = [...assignments, ...command.split(" ")].find((one) =>
    /^(FLASK_DEBUG=(1|true|on|yes)|(FLASK|NODE)_ENV=development)$/i.test(one),
  );
  const debug = variable ?? (debugApp && `debug=True in ${debugApp}`);
  return [
    (script !== undefined || isDevelopmentServer(command)) && developmentServerNote(script),
    debug !== undefined &&
      noteOf`DebugMode: ${debug} turns on debugging, so an error may show your code to visitors. Remove it`,
  ];
}
