/** Recognises the command of a development server. */

import { type Note, noteOf } from "../../../wherry_api/deploy/note.ts";
import { either } from "../../../wherry_api/deploy/wording.ts";

/** Each matches one command without its flags, wrappers and variables. */
const servers = [
  /^[\w-]+( run)? (dev|develop)( |$)/,
  /^(vite(?! (build|optimize))|parcel(?! build)|nodemon|ts-node-dev|li[vt]e-server|browser-sync|webpack-dev-server)( |$)|^(next|nuxt)( \d+)?$/,
  /^(astro preview|(ng|nx|webpack|vue-cli-service) serve|(expo|react-scripts|react-app-rewired|craco|docusaurus) start)\b/,
  /^(manage\.py|django-admin|django) runserver|^flask (\S+ )?run\b/,
  /^(php artisan|symfony) (serve|server:start)\b/,
];
const watchers = /\s(--reload|--watch)(?![\w-])|\btsx watch\b|\beleventy\b.*--serve|\bphp (-\S+ \S+ )*-S /;
const wrappers =
  /^(?:(?:\w+=\S*|cross-env|env|exec|npx|bunx|concurrently|node|python[\d.]*|(?:uv|poetry|pipenv) run) +)*/;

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

export const developmentServerNote = (subject = "the start command"): Note =>
  noteOf`DevelopmentServer: ${subject} runs a development server, which is slow, and may show your code to visitors or let them run their own. Give a production server ${either("with --start-command", "in the field Start command")}`;
