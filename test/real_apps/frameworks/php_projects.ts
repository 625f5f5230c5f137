/** PHP projects. Laravel 10 and Symfony 6.4 are Debian's, as packages in a path repository, with handmade skeletons. */
import type { Framework } from "./projects.ts";

/** Returns a script that writes the files. An object becomes JSON. */
const write = (files: Readonly<Record<string, string | object>>) =>
  Object.entries(files)
    .map(([path, content]) => {
      const text = typeof content === "string" ? content : JSON.stringify(content);
      return `install -D -m 644 /dev/stdin ${path} <<'END'\n${text}\nEND\n`;
    })
    .join("");

/** Returns a script that makes the Debian packages one package of Composer's, and writes the lock file. */
const fromDebian = (name: string, debianPackages: string, autoloaders: readonly string[]) => `
apt-get update -qq; apt-get install -y -qq --no-install-recommends ${debianPackages} >/dev/null
mkdir -p packages; cp -rL /usr/share/php packages/debian; rm -r packages/debian/Composer
grep -rl /usr/share/php/ packages | xargs sed -i 's,/usr/share/php/,/app/packages/debian/,g'
${write({ "packages/debian/composer.json": { name, version: "1.0.0", require: { php: "^8.1", "ext-gmp": "*" }, autoload: { files: autoloaders } } })}
php -r 'require "Composer/autoload.php"; (new Composer\\Console\\Application)->run();' -- update --no-install --no-scripts --no-audit --ignore-platform-reqs
`;
const repositories = [{ type: "path", url: "packages/*" }, { "packagist.org": false }];

const plain = write({
  "index.php": `<?php file_put_contents("uploads/new.txt", "written"); echo $undefined;
    echo "Hello ", $_GET["page"] ?? "home", " port=", $_ENV["PORT"], " ", ini_get("upload_max_filesize"), " ", implode(",", get_loaded_extensions());`,
  ".htaccess": `RewriteEngine On\nRewriteCond %{REQUEST_FILENAME} !-f\nRewriteRule ^pages/(.+)$ index.php?page=$1 [L]
    Header set X-Shop yes\nExpiresActive On\nExpiresByType text/css "access plus 1 day"`,
  ".user.ini": "upload_max_filesize=7M",
  Procfile: "web: vendor/bin/heroku-php-apache2",
  ...{ "uploads/.keep": "", "icons/a.css": "a {}", "vendor/theme/a.css": "a {}", "vendor/tool/run.php": "<?php" },
  ...{
    "dump.sql": "secret",
    "data/shop.sqlite": "secret",
    "config.inc": "secret",
    "config.php.save": "secret",
    "site.tar.gz": "secret",
    "brochure.zip": "a download",
    "link.php": `<?php echo $_SERVER["REQUEST_SCHEME"], " ", $_SERVER["SERVER_PORT"];`,
    ".well-known/security.txt": "contact",
  },
});

const laravel = write({
  "composer.json": {
    require: { php: "^8.1", "laravel/framework": "*" },
    repositories,
    scripts: { "post-autoload-dump": "@php artisan package:discover" },
  },
  "package.json": {
    type: "module",
    scripts: { build: "vite build" },
    devDependencies: { vite: "^7", "laravel-vite-plugin": "^2" },
  },
  "vite.config.js": `import laravel from "laravel-vite-plugin";\nexport default { plugins: [laravel(["resources/js/app.js"])] };`,
  "resources/js/app.js": `import { name } from "../../vendor/laravel/framework/composer.json";\nconsole.log(name);`,
  "resources/views/home.blade.php": `@vite("resources/js/app.js") visits={{ $visits }} views={{ config("view.compiled") }}`,
  "public/hot": "http://localhost:5173",
  artisan: `<?php require __DIR__."/vendor/autoload.php"; $app = require __DIR__."/bootstrap/app.php";
    exit($app->make(Illuminate\\Contracts\\Console\\Kernel::class)->handle(new Symfony\\Component\\Console\\Input\\ArgvInput, new Symfony\\Component\\Console\\Output\\ConsoleOutput));`,
  "public/index.php": `<?php require __DIR__."/../vendor/autoload.php"; $app = require __DIR__."/../bootstrap/app.php";
    $app->booted(fn () => require __DIR__."/../routes/web.php");
    $app->make(Illuminate\\Contracts\\Http\\Kernel::class)->handle(Illuminate\\Http\\Request::capture())->send();`,
  "bootstrap/app.php": `<?php use Illuminate\\{Contracts, Foundation}; $app = new Foundation\\Application(dirname(__DIR__));
    $app->singleton(Contracts\\Http\\Kernel::class, Foundation\\Http\\Kernel::class);
    $app->singleton(Contracts\\Console\\Kernel::class, Foundation\\Console\\Kernel::class);
    $app->singleton(Contracts\\Debug\\ExceptionHandler::class, Foundation\\Exceptions\\Handler::class);
    return $app;`,
  "routes/web.php": `<?php use Illuminate\\Support\\Facades\\{DB, Route};
    Route::get("/", function () {
      DB::table("visits")->insert(["id" => null]); file_put_contents(storage_path("app/public/a.txt"), decrypt(encrypt("upload")));
      return view("home", ["visits" => DB::table("visits")->count()]);
    });
    Route::get("/vendor/list", fn () => "a route");`,
  "database/migrations/2024_01_01_000000_visits.php": `<?php return new class extends Illuminate\\Database\\Migrations\\Migration {
    function up() { Illuminate\\Support\\Facades\\Schema::create("visits", fn ($table) => $table->id()); } };`,
  "config/app.php": `<?php return ["env" => env("APP_ENV"), "debug" => env("APP_DEBUG"), "key" => env("APP_KEY"), "cipher" => "AES-256-CBC",
    "locale" => "en", "providers" => Illuminate\\Support\\ServiceProvider::defaultProviders()->toArray()];`,
  "config/view.php": `<?php return ["paths" => [resource_path("views")], "compiled" => env("VIEW_COMPILED_PATH")];`,
  "config/database.php": `<?php return [\n"default" => env("DB_CONNECTION", "sqlite"),\n"migrations" => "migrations",
    "connections" => ["sqlite" => ["driver" => "sqlite", "database" => database_path("database.sqlite")]]];`,
  "config/cache.php": `<?php return ["default" => "file", "stores" => ["file" => ["driver" => "file", "path" => storage_path("framework/cache/data")]]];`,
  "config/queue.php": `<?php return ["default" => "sync", "connections" => ["sync" => ["driver" => "sync"]]];`,
  "config/logging.php": `<?php return ["default" => env("LOG_CHANNEL"), "channels" => ["stderr" => ["driver" => "single", "path" => "php://stderr"]]];`,
  Procfile: "web: php artisan serve\nrelease: php artisan migrate --force\nworker: php artisan queue:work",
});

const symfonyStart = `<?php require dirname(__DIR__)."/vendor/autoload.php";
  (new Symfony\\Component\\Dotenv\\Dotenv)->bootEnv(dirname(__DIR__)."/.env");
  $kernel = new App\\Kernel($_SERVER["APP_ENV"], (bool) $_SERVER["APP_DEBUG"]);`;
const symfony = write({
  "composer.json": {
    require: { php: ">=8.2", "symfony/framework-bundle": "*" },
    repositories,
    autoload: { "psr-4": { "App\\": "src/" } },
    scripts: { "post-install-cmd": "@php bin/console cache:clear" },
  },
  ".env": "APP_ENV=dev\nAPP_SECRET=",
  "bin/console": `${symfonyStart} (new Symfony\\Bundle\\FrameworkBundle\\Console\\Application($kernel))->run();`,
  "public/index.php": `${symfonyStart} $kernel->handle(Symfony\\Component\\HttpFoundation\\Request::createFromGlobals())->send();`,
  "config/bundles.php": `<?php return [Symfony\\Bundle\\FrameworkBundle\\FrameworkBundle::class => ["all" => true]];`,
  "config/services.yaml": `framework: { secret: "%env(APP_SECRET)%", http_method_override: false }`,
  "config/packages/.keep": "",
  "config/routes/.keep": "",
  "config/routes.yaml": `page: { path: "/{name}", defaults: { name: home }, controller: "kernel::page" }`,
  "src/Kernel.php": `<?php namespace App; class Kernel extends \\Symfony\\Component\\HttpKernel\\Kernel {
    use \\Symfony\\Bundle\\FrameworkBundle\\Kernel\\MicroKernelTrait;
    function page(string $name) {
      $secret = strlen($this->container->getParameter("kernel.secret"));
      return new \\Symfony\\Component\\HttpFoundation\\Response("$name in $this->environment from {$this->getCacheDir()} secret=$secret");
    } }`,
});

export const phpProjects: readonly Framework[] = [
  {
    name: "php",
    language: "php",
    make: plain,
    prints: /Detected PHP 8.4\..*Starts with: start-apache \./s,
    // The first page writes an upload, and the app has no volume.
    updateFlags: ["--allow", "data:web:/app/uploads"],
    pages: {
      ...{ "/": /X-Shop: yes.*\r\n\r\n\s*Hello home port=8080 7M .*pdo_pgsql/is, "/pages/a.sql": /Hello a.sql/ },
      ...{ "/uploads/new.txt": /written/, "/icons/a.css": /max-age=86400/, "/vendor/theme/a.css": 200 },
      ...{ "/.well-known/security.txt": 200, "/missing": 404, "/uploads/": 403, "/.user.ini": 403, "/Procfile": 403 },
      ...{ "/dump.sql": 403, "/data/shop.sqlite": 403, "/config.inc": 403, "/vendor/tool/run.php/more": 403 },
      ...{ "/config.php.save": 403, "/site.tar.gz": 403, "/brochure.zip": 200, "/link.php": /http 80$/ },
    },
  },
  {
    name: "symfony",
    language: "php",
    make:
      symfony +
      fromDebian("symfony/framework-bundle", "php-symfony-framework-bundle php-symfony-dotenv php-symfony-yaml", [
        "Symfony/Bundle/FrameworkBundle/autoload.php",
        ...["Console", "Dotenv", "Yaml"].map((name) => `Symfony/Component/${name}/autoload.php`),
      ]),
    flags: ["--volume", "var:/app/var"],
    prints: /PHP 8.4 with Composer and Symfony/,
    pages: { "/": /home in prod from \/app\/.cache\/prod secret=[1-9]/, "/about": /about in prod/, "/a/b": 404 },
  },
  {
    name: "laravel",
    language: "php",
    make: laravel + fromDebian("laravel/framework", "php-laravel-framework", ["Illuminate/autoload.php"]),
    flags: ["--volume", "storage:/app/storage"],
    prints: /PHP 8.4 with Composer and Laravel.*start-apache public.*worker/s,
    pages: {
      "/": /\/build\/assets\/app-.*visits=\d+ views=\/app\/.cache\/views/s,
      ...{ "/storage/a.txt": /upload/, "/vendor/list": /a route/, "/missing": 404 },
    },
  },
];
