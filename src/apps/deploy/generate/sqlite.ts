/** Warns of an SQLite database that a deploy would delete. */

import { posix } from "node:path";
import { type Note, noteOf } from "../../../wherry_api/deploy/note.ts";
import { databasesOf } from "../../compose/databases.ts";
import type { Project } from "./recipe.ts";

export function sqliteNote({ paths, read, settings }: Project): Note | false {
  const texts = paths.flatMap((path) => (/lock|shrinkwrap|\.html$|ignore$/.test(path) ? [] : (read(path) ?? [])));
  const code = texts.join("\n").replace(/^[ \t]*(#|\/\/).*/gm, "");
  if (!/sqlite/i.test(code)) return false;
  const { volumes = {}, variables = {}, databases = {} } = settings;
  const hasServer =
    "DATABASE_URL" in variables
      ? !/sqlite|^file:/.test(variables.DATABASE_URL ?? "")
      : databasesOf(databases).some(([service]) => service !== "redis");
  if (hasServer && /DATABASE_URL|env\.db\(/i.test(code)) return false;
  const file = /["'](?!django\.)(?:sqlite:\/\/\/|file:)?([\w./-]{1,200}\.(?:sqlite3?|db))["'?]/.exec(code)?.[1];
  // Flask-SQLAlchemy resolves a relative name in `instance`. The line may join the name to a directory.
  const roots = /flask_sqlalchemy/.test(code) ? ["/app", "/app/instance"] : ["/app"];
  const line = code.split("\n").find((one) => file !== undefined && one.includes(file)) ?? "";
  const joined = [...line.replace(file ?? "", " ").matchAll(/["']([\w./-]+)["']/g)].map(
    ([, word]) => `${posix.resolve("/app", word ?? "")}/`,
  );
  const places = [...Object.values(variables), ...joined, ...roots.map((root) => posix.resolve(root, file ?? ""))];
  const directories = Object.keys(volumes).map((path) => posix.join(path, "/"));
  if (directories.some((directory) => places.some((place) => place.includes(directory)))) return false;
  if (file === undefined && directories.length > 0)
    return noteOf`SqliteFileUnknown: the app uses SQLite. Its file must be in ${Object.keys(volumes).join(" or ")}, or each deploy and restart loses its data`;
  const remedy = hasServer
    ? "The code does not read DATABASE_URL: make it connect to that URL (in Django, with dj-database-url)"
    : "Add --volume data:/data and keep the file in /data, or add --with postgres and connect to DATABASE_URL";
  return noteOf`SqliteOutsideVolume: the app ${directories.length > 0 ? "seems to use" : "uses"} SQLite${file ? ` (${file})` : ""} outside a volume, so each deploy and restart loses its data. ${remedy}`;
}
