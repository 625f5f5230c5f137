/** What Laravel and Symfony need beyond Composer and Apache. */
import { posix } from "node:path";
import { type Note, noteOf } from "../../../wherry_api/deploy/note.ts";
import { defaultReleaseComment, defaultVolumeComment } from "../../compose/source_code/generated_dockerfile.ts";
import type { Lines, Project } from "../recipe/recipe.ts";
import type { Composer } from "./composer.ts";

export interface PhpFramework {
  readonly id: "laravel" | "symfony";
  readonly name: string;
  /** For the build and the app. The app's variables outrank it. */
  readonly environment: string;
  /** Before Composer's scripts. */
  readonly prepare: Lines;
  /** After the assets. */
  readonly buildLines: Lines;
  /** A shell command that precedes that of each service. */
  readonly start: string;
  /** See `Detected`. */
  readonly hasDefaultStorage?: boolean;
  /** The comments that stand in for settings which the owner has not given. */
  readonly defaults?: Lines;
  readonly notes: readonly (Note | false)[];
}

export function frameworkOf(project: Project, composer: Composer): PhpFramework | undefined {
  if (composer.uses("laravel/framework") && project.has("artisan")) return laravelOf(project);
  if (composer.uses("symfony/framework-bundle") && project.has("bin/console")) return symfonyOf(project, composer);
  return undefined;
}

const isInVolume = ({ settings }: Project, path: string) =>
  Object.keys(settings.volumes ?? {}).some((volume) => `/app/${path}/`.startsWith(posix.join(volume, "/")));

const lacksRelease = ({ settings, procfile, givenCommand = "" }: Project) =>
  !settings.releaseCommand && !procfile.has("release") && !givenCommand.includes("migrate");

const migrationsNote = (command: string) =>
  noteOf`PhpMigrations: migrations do not run by themselves. To run them before each release, add --release-command '${command}'`;

function laravelOf(project: Project): PhpFramework {
  const { variables = {}, databases = {}, host } = project.settings;
  const byDefault = /^\s*["']default["']\s*=>.*["'](\w+)["']/m.exec(project.read("config/database.php") ?? "")?.[1];
  const hasServer = Object.keys(databases).some((name) => name !== "redis");
  const hasDefaultSqlite =
    (variables.DB_CONNECTION || hasServer || (byDefault ?? "sqlite")) === "sqlite" &&
    !variables.DB_URL &&
    /^((\/app\/)?database\/database\.sqlite)?$/.test(variables.DB_DATABASE ?? "") &&
    !isInVolume(project, "database/database.sqlite");
  const lacksVolume = hasDefaultSqlite && !isInVolume(project, "storage/database");
  const volumes = Object.entries(project.settings.volumes ?? {});
  const isFree = !volumes.some(([path, source]) => source === "storage" || path.startsWith("/app/storage"));
  // An existing app would restart, and one that has the volume must keep it, whatever its database is later.
  const isNew = project.settings.detected === undefined;
  const hasDefaultStorage = project.earlier?.hasDefaultStorage === true || (isNew && lacksVolume && isFree);
  const losesDatabase = lacksVolume && !hasDefaultStorage;
  const migrate = "php artisan migrate --force";
  const migrates = hasDefaultStorage && lacksRelease(project);
  const directories =
    "mkdir -p storage/app/public storage/framework/cache/data storage/framework/sessions storage/logs";
  const start = `${directories}${hasDefaultSqlite ? " storage/database" : ""}; [ -e public/storage ] || php artisan storage:link --quiet; php artisan config:cache >/dev/null`;
  return {
    id: "laravel",
    name: "Laravel",
    environment: "APP_ENV=production APP_DEBUG=false LOG_CHANNEL=stderr VIEW_COMPILED_PATH=/app/.cache/views",
    prepare: [
      `RUN rm -f public/hot bootstrap/cache/*.php && find public -name storage -type l -delete && ${directories} storage/framework/views bootstrap/cache .cache/views`,
    ],
    buildLines: hasDefaultSqlite
      ? [
          "# Sessions need the tables. The file moves to storage, because a volume at database would hide new migrations.",
          "RUN mkdir -p database storage/database && touch database/database.sqlite \\",
          "    && mv database/database.sqlite storage/database/ && ln -s ../storage/database/database.sqlite database/ \\",
          `    && { ${migrate} || echo 'The migrations do not run on SQLite. Add a database with --with.'; }`,
        ]
      : [],
    start,
    hasDefaultStorage,
    defaults: [
      hasDefaultStorage && defaultVolumeComment("storage", "/app/storage"),
      migrates && defaultReleaseComment(migrate),
    ],
    notes: [
      isNew &&
        hasDefaultStorage &&
        noteOf`LaravelStorage: the volume storage keeps Laravel's SQLite database and uploads${migrates ? ", and its migrations run before each release" : ""}`,
      losesDatabase &&
        noteOf`LaravelDatabase: Laravel's SQLite database starts afresh at each release, and workers do not share it. To keep it and the uploads, add --volume storage:/app/storage and --release-command '${migrate}'. Or add that command and --with postgres`,
      !losesDatabase &&
        !migrates &&
        lacksRelease(project) &&
        project.paths.some((path) => path.startsWith("database/migrations/")) &&
        migrationsNote(migrate),
      (hasDefaultStorage || isInVolume(project, "storage/framework/views")) &&
        project.read("config/view.php")?.includes("VIEW_COMPILED_PATH") === false &&
        noteOf`CompiledViewsInVolume: config/view.php compiles views into a volume, so a failed release can break the one that serves. Set 'compiled' => env('VIEW_COMPILED_PATH') there`,
      Boolean(host) &&
        (variables.APP_URL === undefined
          ? [...project.procfile.keys()].some((name) => name !== "web" && name !== "release")
          : /\/\/(localhost|127\.0\.0\.1)\b/.test(variables.APP_URL)) &&
        noteOf`LaravelUrl: links in mail from workers and commands lead to localhost. Add -e APP_URL=https://${host}`,
    ],
  };
}

function symfonyOf(project: Project, { uses }: Composer): PhpFramework {
  const commands = [
    uses("symfonycasts/tailwind-bundle") && "tailwind:build --minify",
    uses("symfonycasts/sass-bundle") && "sass:build",
    uses("symfony/asset-mapper") && "asset-map:compile",
  ];
  return {
    id: "symfony",
    name: "Symfony",
    // The compiled container belongs to one release, and var may be a volume.
    environment: "APP_ENV=prod APP_DEBUG=0 APP_CACHE_DIR=/app/.cache",
    prepare: [
      "RUN rm -rf var/cache && mkdir -p var/log && { [ -e .env.dist ] || touch .env; }",
      "# Doctrine connects to fill the cache, which then suits only that kind of database.",
      !project.settings.buildArgs?.DATABASE_URL && "ENV DATABASE_URL=sqlite:///:memory:",
    ],
    buildLines: [...commands.map((command) => command && `RUN php bin/console ${command}`), "RUN rm -rf .cache"],
    start: "php bin/console cache:warmup --quiet",
    notes: [
      uses("doctrine/doctrine-migrations-bundle") &&
        lacksRelease(project) &&
        migrationsNote("php bin/console doctrine:migrations:migrate -n --allow-no-migration"),
    ],
  };
}
