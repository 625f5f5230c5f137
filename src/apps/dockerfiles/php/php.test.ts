import { describe, expect, test } from "bun:test";
import { textsOf } from "../../../wherry_api/deploy/note.ts";
import { dockerfileComposeFile } from "../../compose/dockerfile_app.ts";
import { selectInput } from "../../load/read/select.ts";
import { generateFor } from "../../load/read/source_code.ts";
import type { ConversionSettings } from "../../model/settings/schema.ts";

type Files = Record<string, string | object>;
type Settings = Omit<ConversionSettings, "files">;

function generate(files: Files, settings: Settings = {}) {
  const bytesOf = (one: string | object) => Buffer.from(typeof one === "string" ? one : JSON.stringify(one));
  const tree = new Map(Object.entries(files).map(([path, one]) => [path, { bytes: bytesOf(one) }]));
  const input = { ...settings, files: tree, paths: undefined };
  const { code } = selectInput(input);
  if (code === undefined) throw new Error("no source code was selected");
  return generateFor(input, code);
}

const codesOf = (files: Files, settings?: Settings) => generate(files, settings).notes.map(({ code }) => code);
const composer = (manifest: object, files: Files = {}) => ({
  "composer.json": manifest,
  "public/index.php": "",
  ...files,
});
const lockOf = (...packages: object[]) => ({
  "composer.lock": { packages: packages.map((one) => ({ name: "a/b", ...one })) },
});
const laravel = (files: Files = {}) =>
  composer({ require: { "laravel/framework": "^12" } }, { artisan: "", "database/migrations/a.php": "", ...files });
const symfony = (require: object = {}) =>
  composer({ require: { "symfony/framework-bundle": "^8", ...require } }, { "bin/console": "" });

describe("the version", () => {
  test.each([
    ["^8.2", "8.4"],
    ["~8.1", "8.4"],
    ["~8.1.0", "8.1"],
    ["8.2.*", "8.2"],
    ["^7.3|^8.0", "8.4"],
    [">=8.1,<8.3", "8.2"],
    [">= 7.1 < 8.2", "8.1"],
    ["8.1 - 8.3", "8.3"],
    [">8.4 <8.5", "8.4"],
    ["^8.5@dev", "8.5"],
    [">=5.3.2.1 !=8.0.1", "8.4"],
    ["^7.2", "7.4"],
  ])("%s gives %s", (php, version) => {
    expect(generate(composer({ require: { php } })).detected.version).toBe(version);
  });

  test("fits the locked packages, unless the lock file stays out of the build", () => {
    const files = composer({ require: { php: "^8.1" } }, lockOf({ require: { php: "~8.1.0 || ~8.2.0" } }));
    expect(generate(files).dockerfile).toContain("FROM php:8.2-apache");
    expect(generate({ ...files, ".gitignore": "composer.lock" }).detected.version).toBe("8.4");
  });

  test.each<[Files, string]>([
    [composer({}, { ".php-version": "8.3\r\n" }), "8.3"],
    [composer({}, { ".tool-versions": "php 8.2.9" }), "8.2"],
    [composer({ config: { platform: { php: "8.3.1" } } }), "8.3"],
    [composer({ config: { platform: { php: "8.2.0" } } }), "8.4"],
    [composer({ config: { platform: { php: "7.2.5" } } }), "8.4"],
    [composer({ require: [], config: [], scripts: [] }), "8.4"],
  ])("follows %j", (files, version) => expect(generate(files).detected.version).toBe(version));

  test("stays while the project allows it", () => {
    const detected = { language: "php", version: "8.2" };
    expect(generate(composer({ require: { php: "^8.1" } }), { detected }).detected.version).toBe("8.2");
    expect(generate(composer({ require: { php: "^8.3" } }), { detected }).detected.version).toBe("8.4");
  });

  test("an exact patch does not stop Composer", () => {
    expect(generate(composer({ require: { php: "8.3.6" } })).dockerfile).toContain("--ignore-platform-req=php+");
    expect(generate(composer({ require: { php: "8.3.*" } })).dockerfile).not.toContain("--ignore-platform-req");
  });

  test("a conflict names both sides", () => {
    const files = composer({ require: { php: "^8.3" } }, lockOf({ require: { php: "<8.2" } }));
    expect(() => generate(files)).toThrow('composer.json asks for PHP "^8.3", and a/b asks for PHP "<8.2"');
  });
});

describe("extensions", () => {
  test("follow the usual ones, which no project changes", () => {
    const files = composer(
      { require: { "ext-GMP": "*", "ext-pdo": "*" } },
      lockOf({ require: { "ext-imagick": "*" } }),
    );
    const { dockerfile } = generate(files, { databases: { redis: "" } });
    expect(dockerfile).toMatch(/pgsql zip\n.*libgmp-dev.*install -j2 gmp.*pecl install imagick.*pecl install redis/s);
  });

  test("an unknown one is an error, unless something provides it", () => {
    const require = { "ext-oci8": "*" };
    expect(() => generate(composer({}, lockOf({ require })))).toThrow("a/b requires ext-oci8");
    expect(generate(composer({ require }, lockOf({ provide: require }))).dockerfile).not.toContain("oci8");
    expect(generate(composer({ require, config: { platform: require } })).dockerfile).not.toContain("oci8");
  });
});

describe("the start command", () => {
  const site = (web: string) => ({ "index.php": "", "web/index.php": "", "public/a": "", Procfile: `web: ${web}` });

  test.each<[string, string, string[]]>([
    ["vendor/bin/heroku-php-apache2", "start-apache .", []],
    ["heroku-php-apache2 web/", "start-apache web/", []],
    ["$(composer config bin-dir)/heroku-php-apache2 /web", "start-apache /web", []],
    [
      "php a.php && vendor/bin/heroku-php-nginx -C nginx.conf web/",
      "php a.php && start-apache web/",
      ["ReplacedServer"],
    ],
    ["heroku-php-apache2 -i php.ini web", "start-apache web", ["ReplacedServer"]],
    ["php artisan serve --host=0.0.0.0 --port=$PORT", "start-apache public", ["ReplacedServer"]],
    ["apache2-foreground", "start-apache .", []],
    ["php -S 0.0.0.0:$PORT", "php -S 0.0.0.0:$PORT", ["DevelopmentServer"]],
  ])("%s runs %s", (web, command, codes) => {
    expect(generate(site(web)).summary[1]?.values?.[0]).toBe(`Starts with: ${command}`);
    expect(codesOf(site(web))).toEqual(codes);
  });

  test("a framework serves public, although its top has an index.php", () => {
    expect(generate(laravel({ "index.php": "" })).detected.start?.command).toBe("start-apache public");
  });

  test("a directory that the project lacks is an error", () => {
    expect(() => generate(site("start-apache ../etc"))).toThrow('serves "../etc"');
    expect(() => generate({ "composer.json": {} })).toThrow("has no index.php");
  });

  test("index.php answers for missing files only if it seems to be a front controller", () => {
    expect(generate({ "index.php": "" }).dockerfile).not.toContain("FallbackResource");
    expect(generate(composer({}, { "public/.htaccess": "" })).dockerfile).not.toContain("FallbackResource");
    expect(generate(composer({})).dockerfile).toContain("FallbackResource");
  });
});

describe("the build", () => {
  test("installs from the manifests and the local packages, and keeps auth.json out of the image", () => {
    const repositories = [{ type: "path", url: "./packages/*" }, { "packagist.org": false }];
    const { dockerfile } = generate(composer({ repositories }, { "auth.json": {}, "packages/a/composer.json": {} }));
    expect(dockerfile).toMatch(
      /COPY packages\/ packages\/\nRUN --mount=type=secret,id=composer,.*composer install.*\nCOPY \. \.\n.*RUN rm auth.json\n.*FROM base\n/s,
    );
  });

  test("builds assets after Composer's autoloader, unless Mix's are committed", () => {
    const files = laravel({ "package.json": { scripts: { production: "mix --production" } } });
    expect(generate(files).dockerfile).toMatch(/rm -f public\/hot.*dump-autoload.*npm run production/s);
    expect(generate({ ...files, "public/mix-manifest.json": {} }).dockerfile).not.toContain("npm");
  });

  test("compiles Symfony's assets", () => {
    expect(generate(symfony({ "symfony/asset-mapper": "*" })).dockerfile).toMatch(/APP_ENV=prod.*asset-map:compile/s);
  });

  test("needs no database for Symfony, and leaves no cache that was made without it", () => {
    const [, build, image] = generate(symfony()).dockerfile.split(/^FROM base.*/m);
    expect(build).toMatch(/DATABASE_URL=sqlite.*dump-autoload.*rm -rf \.cache/s);
    expect(image).toContain("cache:warmup");
  });

  test("leaves an SQLite file that is in a volume where it is", () => {
    for (const variables of [{ DB_DATABASE: "" }, { DB_DATABASE: "/app/database/database.sqlite" }])
      expect(generate(laravel(), { variables }).dockerfile).toContain("ln -s ../storage/database");
    expect(generate(laravel(), { volumes: { "/app/database": "db" } }).dockerfile).not.toContain("ln -s");
    expect(generate(laravel(), { databases: { postgres: "" } }).dockerfile).not.toContain("ln -s");
  });
});

test("a new Laravel app on SQLite gets a volume and a release command, and keeps them", () => {
  const servicesOf = (settings: Settings) => {
    const dockerfile = { path: "/shop/Dockerfile.wherry", text: generate(laravel(), settings).dockerfile };
    return dockerfileComposeFile({ ...settings, name: "shop", root: "/shop", dockerfile }).services;
  };
  const shell = (command: string) => ["/bin/sh", "-c", command];
  const volumes = [{ type: "volume", source: "storage", target: "/app/storage" }];
  const expected = { web: { volumes }, release: { volumes, entrypoint: shell("php artisan migrate --force") } };
  const { detected } = generate(laravel());
  expect(servicesOf({})).toMatchObject(expected);
  expect(servicesOf({ detected, databases: { postgres: "" } })).toMatchObject(expected);
  expect(servicesOf({ detected, releaseCommand: "own" })).toMatchObject({ release: { entrypoint: shell("own") } });
  for (const settings of [{ detected: { ...detected, hasDefaultStorage: undefined } }, { databases: { postgres: "" } }])
    expect(JSON.stringify(servicesOf(settings))).not.toMatch(/"target":"\/app\/storage"|"release"/);
});

describe("notes", () => {
  const volumes = { "/app/storage": "storage" };
  const kept = { volumes, releaseCommand: "m" };

  test.each<[Files, Settings, string[]]>([
    [laravel(), {}, ["LaravelStorage"]],
    [laravel(), { detected: { language: "php", version: "8.4" } }, ["LaravelDatabase"]],
    [laravel(), { volumes }, ["PhpMigrations"]],
    [laravel(), { databases: { pgvector: "" } }, ["PhpMigrations"]],
    [laravel({ "config/database.php": "  'default' => env('DB_CONNECTION', 'mysql')," }), {}, ["PhpMigrations"]],
    [laravel(), kept, []],
    [laravel(), { ...kept, host: "a.example", variables: { APP_URL: "http://localhost" } }, ["LaravelUrl"]],
    [laravel({ "config/view.php": "realpath(storage_path('framework/views'))" }), kept, ["CompiledViewsInVolume"]],
    [symfony({ "doctrine/doctrine-migrations-bundle": "*" }), {}, ["PhpMigrations"]],
    [composer({ require: { php: "^7.4" } }), {}, ["OldPhp"]],
    [{ "index.php": "", "config.php": "", ".gitignore": "vendor\r\n/config.php\r\n" }, {}, ["IgnoredSettings"]],
    [{ "index.php": "", "inc/.gitignore": "db.php" }, {}, ["IgnoredSettings"]],
    [{ "index.php": "", ".gitignore": "config/*.php" }, {}, ["IgnoredSettings"]],
    [{ "index.php": "", ".gitignore": "config.php" }, { volumes: { "/app/config.php": "./config.php:ro" } }, []],
    [{ "index.php": "", ".gitignore": ".php-cs-fixer.php\ncache/*.php\n# a.php" }, {}, []],
    [{ "index.php": "", ".gitignore": "dbgenerator.php\ntest-php85.php\nfp-content/config/" }, {}, []],
    [{ "index.php": "", ".gitignore": "data/config.php" }, { volumes: { "/app/data": "data" } }, []],
  ])("%#", (files, settings, codes) => expect(codesOf(files, settings)).toEqual(codes));
});

test("a library that loads .env finds an empty one", () => {
  const files = composer({ require: { "vlucas/phpdotenv": "^5" } }, { ".env": "A=1", "config/.env.example": "" });
  expect(generate(files).dockerfile).toContain("RUN touch .env config/.env\n");
  expect(generate(composer({})).dockerfile).not.toContain("touch .env");
});

test("Apache refuses what is plainly private, and serves downloads", () => {
  const rule = new RegExp(/=~ m#(.*)#i/.exec(generate({ "index.php": "" }).dockerfile)?.[1] ?? "", "i");
  const refused = `config.php.save config.php.dist inc/db.php.1 config.php_old config.php.txt id_rsa keys/id_ed25519 cert.p12
    db.s3db data/a.sqlite-wal db.sql.tgz dump.sql.7z a.sql.tar.gz site.tar.gz backup-2024.zip settings.xml README.md
    error_log admin/auth.json views/a.phtml nginx.conf credentials.json config/db.xml
    logs/app.log.1 a.log-20250101.gz logs/error.txt config.json sftp-config.json deploy.sh shop_backup.zip`;
  const served = `index.php a.php.inc.php js/mode.php.js js/mode.php.min.js sitemap.xml manifest.json robots.txt id_rsa.pub
    brochure.zip site-plan.zip tool-1.0.tar.gz downloads/site.zip docs/guide.md public/feed.xml
    public/config.json logs/index.php blog.1.html`;
  expect(refused.split(/\s+/).filter((path) => !rule.test(`/app/${path}`))).toEqual([]);
  expect(served.split(/\s+/).filter((path) => rule.test(`/app/${path}`))).toEqual([]);
});

test("no ignore file removes a .htaccess", () => {
  for (const name of [".gitignore", ".dockerignore"])
    expect(generate(composer({}, { "public/.htaccess": "", [name]: "public/.ht*" })).dockerfile).not.toContain(
      "Fallback",
    );
});

test("a missing variable of the build does not lead to the developer's .env", () => {
  const files = laravel({ "package.json": {}, ".env": "APP_DEBUG=true\nVITE_APP_NAME=a" });
  expect(textsOf(generate(files, { variables: { A: "1" } }).notes).join()).toContain("Add -e VITE_APP_NAME=VALUE");
});

test.each([
  ["8.1.*", true],
  ["8.2.*", true],
  ["8.3.*", false],
])("PHP %s is warned of if it gets no security fixes", (php, isWarned) => {
  expect(generate(composer({ require: { php } })).notes.some(({ code }) => code === "OldPhp")).toBe(isWarned);
});

test.each([
  ["7.4", true],
  ["8.0", true],
  ["8.1", false],
])("PHP %s installs its packages from Debian's snapshot: %p", (version, isOnDebian11) => {
  const { dockerfile } = generate(composer({ require: { php: `${version}.*` } }));
  const beforeApt = dockerfile.slice(0, dockerfile.indexOf("apt-get"));
  expect(/check-valid-until=no.* bullseye-security main/.test(beforeApt)).toBe(isOnDebian11);
});

test("squashed migrations get the client that loads them", () => {
  const clientsOf = (files: Files) => generate(laravel(files)).dockerfile.match(/\S+-client\b/g);
  expect(clientsOf({})).toBeNull();
  expect(clientsOf({ "database/schema/pgsql-schema.sql": "" })).toEqual(["postgresql-client"]);
  expect(clientsOf({ "database/schema/mariadb-schema.sql": "" })).toEqual(["default-mysql-client"]);
});
