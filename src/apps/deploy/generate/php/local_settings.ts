/** The settings files of a plain PHP app, which stay on the developer's computer. */
import { posix } from "node:path";
import { type Note, noteOf } from "../../../../wherry_api/deploy/note.ts";
import { isPlainPath, type Lines, type Project } from "../recipe.ts";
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

/** It reads the rules, because a Git source never has the files themselves. */
export function ignoredSettingsNote({ paths, read, settings }: Project): Note | false {
  const ignoreFiles = new Set([".gitignore", ...paths.filter((path) => /^(?!vendor\/).*\/\.gitignore$/.test(path))]);
  const named = [...ignoreFiles].flatMap((file) =>
    (read(file) ?? "")
      .split("\n")
      .map((line) => line.trim())
      .filter((line) => /^\/?([\w-]+\/)*([a-z][\w.-]*\.php|config\/?(\*(\.php)?)?)$/i.test(line))
      .map((line) => posix.join(file, "..", line.replace(/\/?(\*.*)?$/, ""))),
  );
  const present = [...paths.filter((path) => path.endsWith(".php")), ...Object.keys(settings.volumes ?? {})];
  const missing = [...new Set(named)].filter((name) => !present.some((path) => `/${path}/`.includes(`/${name}/`)));
  return (
    missing.length > 0 &&
    noteOf`IgnoredSettings: .gitignore keeps ${missing.slice(0, 5).join(", ")} out of the image, so a page that needs it answers 500. Commit a version that reads its secrets with getenv(), and set those with -e. Or mount yours, as with --volume ./${missing[0]}:/app/${missing[0]}:ro`
  );
}
