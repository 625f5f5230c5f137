/** The settings files of a plain PHP app, which stay on the developer's computer. */
import { posix } from "node:path";
import { type Note, noteOf } from "../../../wherry_api/deploy/note.ts";
import { isPlainPath, type Lines, type Project } from "../recipe/recipe.ts";
import type { Composer } from "./composer.ts";

export function dotEnvLines({ paths }: Project, { uses }: Composer): Lines {
  if (!uses("vlucas/phpdotenv") && !uses("symfony/dotenv")) return [];
  const examples = paths.filter(
    (path) => /^(?!vendor\/)(.*\/)?\.env\.(example|sample)$/.test(path) && isPlainPath(path),
  );
  const files = new Set([".env", ...examples.map((path) => posix.join(path, "../.env"))]);
  return [
    "# The library fails without the file. The app's variables are in its environment.",
    `RUN touch ${[...files].join(" ")}`,
  ];
}

/** A directory further down is usually one that the app's installer writes. */
const settingsRule =
  /^\/?(([\w-]+\/)*(\w+[._-])?(conf(ig(uration)?)?|settings|db|database|connect(ion)?|credentials|secrets?|env)([._-]\w+)*\.php|config\/?(\*(\.php)?)?)$/i;

/** It reads the rules, because a Git source never has the files themselves. */
export function ignoredSettingsNote({ paths, read, settings }: Project): Note | false {
  const ignoreFiles = new Set([".gitignore", ...paths.filter((path) => /^(?!vendor\/).*\/\.gitignore$/.test(path))]);
  const named = [...ignoreFiles].flatMap((file) =>
    (read(file) ?? "")
      .split("\n")
      .map((line) => line.trim())
      .filter((line) => settingsRule.test(line))
      .map((line) => posix.join(file, "..", line.replace(/\/?(\*.*)?$/, ""))),
  );
  const volumes = Object.keys(settings.volumes ?? {});
  const present = [...paths.filter((path) => path.endsWith(".php")), ...volumes];
  const isSupplied = (name: string) =>
    present.some((path) => `/${path}/`.includes(`/${name}/`)) ||
    volumes.some((volume) => `/app/${name}`.startsWith(posix.join(volume, "/")));
  const missing = [...new Set(named)].filter((name) => !isSupplied(name));
  return (
    missing.length > 0 &&
    noteOf`IgnoredSettings: .gitignore keeps ${missing.slice(0, 5).join(", ")} out of the image. If the app needs it, commit a version that reads its secrets with getenv(), and set those with -e. Or mount yours, as with --volume ./${missing[0]}:/app/${missing[0]}:ro`
  );
}
