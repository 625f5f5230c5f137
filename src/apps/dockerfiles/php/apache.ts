// biome-ignore-all lint/suspicious/noTemplateCurlyInString: they are variables of Apache and the shell
/** Configures Apache and PHP for production behind Wherry's proxy, and finds the command that starts them. */

import { posix } from "node:path";
import { type Note, noteOf } from "../../../wherry_api/deploy/note.ts";
import { apacheProgram, apacheProgramPath, withApache } from "../../compose/source_code/php_server.ts";
import { defaultApacheWorkers } from "../../compose/source_code/runtime_limits.ts";
import { DeployError } from "../../model/api/context.ts";
import {
  chooseStart,
  isPlainPath,
  type Lines,
  NothingToStartError,
  type Project,
  writeFile,
} from "../recipe/recipe.ts";

const roots = ["public", "web", "public_html", "htdocs", "www", "webroot", "html", "src"];

/** `root` is the document root. It is undefined if the owner's command does not start Apache. */
export function startOf(project: Project, isFramework: boolean) {
  const found = (isFramework ? roots : [".", ...roots]).filter((one) => project.has(posix.join(one, "index.php")));
  if (project.has("index.html") && project.paths.some((path) => path.endsWith(".php"))) found.push(".");
  const guesses = found.map((basis) => ({ basis, command: `${apacheProgram} ${basis}` }));
  const chosen = chooseStart(project, guesses);
  if (chosen === undefined)
    throw new NothingToStartError(
      "the PHP project has no index.php, at its top or in a directory such as public. Name the directory to serve with --start-command 'start-apache DIRECTORY'",
    );
  const { command, replaced } = withApache(
    chosen.command.replace(/^apache2-foreground$/, `${apacheProgram} ${found[0] ?? "."}`),
  );
  const [starts, given = "."] = /\bstart-apache\b(?: +["']?([^\s"';&|]+))?/.exec(command) ?? [];
  const root = starts && posix.join(".", given, "./");
  if (root && root !== "./" && !(isPlainPath(root) && project.paths.some((path) => path.startsWith(root))))
    throw new DeployError(
      `the start command serves ${JSON.stringify(given)}, which is not a directory of the project. Name one such as public`,
    );
  const notes: (Note | false)[] = [
    replaced !== undefined &&
      !/apache2(\s+[^-\s]\S*)?\s*$/.test(replaced) &&
      noteOf`ReplacedServer: Apache serves the app instead of "${replaced.trim()}", whose options have no effect. Put rules for URLs in .htaccess, and settings of PHP in .user.ini`,
  ];
  return { start: { ...chosen, command }, root, droppedRules: droppedRulesOf(project, replaced), notes };
}

/** The directives with which nginx or Apache refuses visitors. */
const accessRule =
  /(^|[;{}])\s*(deny\s|internal\s*;|auth_(basic|request)\s|return\s+(40[134]|410|444)\b|AuthType\s|Require\s+(?!all\s+granted)\S|Redirect(Match)?\s+40[34]\s|RewriteRule\s.*[[,](F|R=40[34])[\],])/im;

/** Returns the configuration file of Heroku's server if that file may refuse visitors, because Apache ignores it. */
function droppedRulesOf({ read }: Project, replaced = ""): string | undefined {
  const mayRefuse = (path: string) => {
    // Of a file with an unusual name, only the path is known.
    const text = read(path)?.replace(/(^|\s)#.*/g, "");
    return text === undefined || accessRule.test(text) || /^\s*include\s+(?!\S*(fastcgi|mime\.types))/im.test(text);
  };
  const paths = [...replaced.matchAll(/\s-[Cc]\s*["']?(?:\.\/|\/app\/)?([\w./@+-]+)/g)].map(([, path = ""]) => path);
  return paths.find(mayRefuse);
}

const archive = "(zip|tar|t?gz|bz2|xz|zst|7z|rar)";
const privateFiles = [
  "/\\.(?!well-known/)",
  `\\.(sql|sqlite3?|db3?|s3db|sl3|mdb|dump)((\\.${archive})*|-wal|-shm|-journal)$`,
  "(\\.(log|env|ini|inc|phtml|php[0-9]|conf|bak|backup|old|orig|save|dist|swp|pem|key|p12|pfx|ppk|jks)|~)$",
  "\\.log[._-][0-9][^/]*$|/logs?/[^/]*\\.txt$",
  // A copy of a script would be sent as text. Libraries for the browser have names such as mode.php.js.
  "\\.php[._-](?![^/]*(?<=\\.)(php|css|m?js|map|svg|png|jpe?g|gif|webp|html|pdf)$)[^/]*$",
  "/(id_(rsa|dsa|ecdsa|ed25519)|error_log|(auth|composer|s?ftp-config|credentials|secrets?)\\.(json|xml|ya?ml))$",
  "^/app/((package(-lock)?|config)\\.json|[^/]*\\.(lock|md|sh)|Procfile|Dockerfile|(config|settings|phpunit)\\.xml)$",
  "^/app/(config/.*\\.(xml|ya?ml)|[^/]*\\.ya?ml)$",
  // Any other archive may be a download.
  `^/app/([^/]*backups?|site|www|htdocs|public_html|dump|db|database)[-_.0-9]*(\\.${archive})+$`,
  "^/app/vendor/(?!.*\\.(css|m?js|map|svg|png|jpe?g|gif|webp|woff2?|ttf|eot)$)",
  "^/app/public/storage/.*\\.php$",
];

const proxyScript = "/usr/local/etc/behind-proxy.php";

/** `hasFrontController` makes index.php answer for the paths that are no files. */
export function apacheLines(hasFrontController: boolean, isFramework: boolean): Lines {
  const site = [
    "ServerName localhost",
    "DocumentRoot /app/${DOCUMENT_ROOT}",
    "ServerTokens Prod",
    "ServerSignature Off",
    "# Each request takes a process, and so would each idle connection of the proxy.",
    "KeepAlive Off",
    "MaxRequestWorkers ${WEB_CONCURRENCY}",
    "StartServers 2",
    "MinSpareServers 2",
    "MaxSpareServers 4",
    "# The proxy replaces these headers in every request.",
    "RemoteIPHeader X-Real-IP",
    "RemoteIPInternalProxy 0.0.0.0/1 128.0.0.0/1 ::/1 8000::/1",
    "SetEnvIf X-Forwarded-Proto ^ PROXY_HTTPS=off",
    "SetEnvIf X-Forwarded-Proto ^https$ PROXY_HTTPS=on HTTPS=on",
    "<Directory /app>",
    "  Options FollowSymLinks",
    "  AllowOverride All",
    "  Require all granted",
    "  CGIPassAuth On",
    hasFrontController && "  FallbackResource /index.php",
    "</Directory>",
    "# Only files are refused, so that the app can have routes with such names.",
    `<If "%{REQUEST_FILENAME} =~ m#${privateFiles.join("|")}#i && -f %{REQUEST_FILENAME}">`,
    "  Require all denied",
    "</If>",
  ];
  const settings = ["variables_order=EGPCS", "expose_php=Off", "memory_limit=256M", "upload_max_filesize=64M"];
  return [
    "# Debian's settings would answer /icons/ and /server-status instead of the app.",
    "RUN a2enmod -q expires headers remoteip rewrite && a2dismod -q status && cd /etc/apache2 \\",
    "    && : >mods-available/alias.conf && echo 'Listen ${PORT}' >ports.conf \\",
    "    && cp $PHP_INI_DIR/php.ini-production $PHP_INI_DIR/php.ini",
    writeFile("/etc/apache2/sites-available/000-default.conf", site),
    writeFile("$PHP_INI_DIR/conf.d/wherry.ini", [
      ...settings,
      "post_max_size=64M",
      `auto_prepend_file=${proxyScript}`,
      !isFramework && "short_open_tag=On",
    ]),
    "# Apache describes its own connection, and no directive changes these two variables.",
    writeFile(proxyScript, [
      '<?php if (PHP_SAPI === "apache2handler" && isset($_SERVER["HTTP_X_FORWARDED_PROTO"], $_SERVER["HTTP_X_FORWARDED_PORT"])) {',
      '  apache_setenv("REQUEST_SCHEME", $_SERVER["REQUEST_SCHEME"] = $_SERVER["HTTP_X_FORWARDED_PROTO"]);',
      '  apache_setenv("SERVER_PORT", $_SERVER["SERVER_PORT"] = $_SERVER["HTTP_X_FORWARDED_PORT"]);',
      "}",
    ]),
    `${writeFile(apacheProgramPath, [
      "#!/bin/sh",
      "# Apache finishes its requests only after SIGWINCH, which workers ignore.",
      `trap "kill -WINCH \\$!; wait \\$!; exit \\$?" TERM INT`,
      "DOCUMENT_ROOT=${1:-.} setsid apache2-foreground &",
      "wait $!",
    ])} && chmod +x ${apacheProgramPath}`,
    "STOPSIGNAL SIGTERM",
    `ENV WEB_CONCURRENCY=${defaultApacheWorkers} LANG=C.UTF-8`,
  ];
}

export const htaccessLine = `RUN find . -name .htaccess -type f -exec sed -i 's/%{HTTPS}/%{ENV:PROXY_HTTPS}/g; s/%{REQUEST_SCHEME}/%{HTTP:X-Forwarded-Proto}/g; s/%{SERVER_PORT}/%{HTTP:X-Forwarded-Port}/g' {} +`;
