/** Serves files with nginx: a directory with an index.html, or what a Node project has built. */
import { noteOf } from "../../../wherry_api/deploy/note.ts";
import { DeployError } from "../../model/api/context.ts";
import { type Lines, ownedDirectories, type Project, type Recipe, writeFile } from "../recipe/recipe.ts";

const sourcePattern =
  /\.(php\d?|phtml|py|rb|go|rs|java|cs|exs?|cgi|jsp|aspx?|[jt]sx|vue|svelte|sh|ps1|bat)$|^Procfile$/i;
const dataPattern =
  /(?<!thumbs)\.(sql(\.gz)?|sqlite3?|db|dump|pem|key|p12|pfx|ppk)$|(^|\/)(id_(rsa|ecdsa|ed25519)|(credentials|secrets?|service-?account[\w-]*|sftp-config)\.(json|ya?ml)|backups?\b[^/]*\.(zip|t?gz))$/i;
const serverPattern =
  /^(server|(api|backend|server|(netlify\/)?functions)\/.+)\.[cm]?[jt]s$|^(api|backend|server)\/(\w+\.(py|go|php|rb)|go\.mod|requirements\.txt|pyproject\.toml)$/;

const listOf = (paths: readonly string[]) => `${paths.slice(0, 5).join(", ")}${paths.length > 5 ? " and more" : ""}`;

/** Returns the files that suggest a server, which nginx would not run. */
export const serverFilesOf = ({ paths, read }: Project): string[] =>
  paths.filter((path) =>
    /^([^/]+\/)?package\.json$/.test(path)
      ? /"dependencies"\s*:[^}]*"(express|fastify|koa|hono)"/.test(read(path) ?? "")
      : serverPattern.test(path),
  );

/** Throws if visitors would get source code or data, unless the owner has chosen index.html. */
export function staticRecipe(project: Project, isChosen: boolean): Recipe {
  const served = project.paths.filter((path) => !/(^|\/)\./.test(path));
  const isServerScript = (path: string) => /\bcreateServer\(|["'](node:\w+|express)["']/.test(project.read(path) ?? "");
  const data = served.filter((path) => dataPattern.test(path));
  const code = served.filter((path) => sourcePattern.test(path) || (path.endsWith("js") && isServerScript(path)));
  const doubtful = [...new Set([...data, ...serverFilesOf(project), ...code])];
  if (doubtful.length > 0 && !isChosen)
    throw new DeployError(
      `index.html is not served, because visitors could then download ${listOf(doubtful)}. To leave a file out, list it in .dockerignore. If a server runs this code, put its package.json, requirements.txt, go.mod or composer.json beside index.html, or choose its directory with -f. If every file is meant to be public, choose index.html with -f`,
    );
  if (project.givenCommand !== undefined)
    throw new DeployError("a static site has no start command, because nginx serves it. Remove the command");
  const isSinglePage =
    served.every((path) => path === "index.html" || !path.endsWith(".html")) &&
    /<script[^>]{0,200}type=["']?module|<div id=["']?(root|app)\b/.test(project.read("index.html") ?? "");
  const notes = [
    doubtful.length > 0 &&
      noteOf`PublicFiles: visitors can download ${listOf(doubtful)}. To leave a file out, list it in .dockerignore`,
  ];
  return { title: "a static site", version: "1", notes, ...siteStage(project, { directory: ".", isSinglePage }) };
}

interface Site {
  readonly directory: string;
  readonly isSinglePage: boolean;
  /** The path that its links begin with, as for GitHub Pages. */
  readonly base?: string | undefined;
}

/** With `buildLines`, the site is the build stage's `directory`. */
export function siteStage(project: Project, { directory, isSinglePage, base = "" }: Site, buildLines?: Lines) {
  const [, prefix] = /^((?:\/[\w.-]+)+)\/?$/.exec(base) ?? [];
  const configuration = [
    "daemon off; pid /tmp/nginx.pid; error_log stderr; events {}",
    "http {",
    "  include /etc/nginx/mime.types; default_type application/octet-stream; charset utf-8;",
    "  types { text/javascript mjs; application/manifest+json webmanifest; }",
    "  access_log /dev/stdout; server_tokens off; absolute_redirect off; sendfile on;",
    "  gzip on; gzip_vary on; gzip_proxied any; gzip_min_length 256;",
    "  gzip_types text/css text/plain text/xml text/javascript application/javascript application/json image/svg+xml;",
    "  # Only a name with a hash of its content is cached without asking again.",
    "  map $uri $cache {",
    "    default no-cache;",
    `    "~^/(_astro|_next/static|_app/immutable)/" "max-age=31536000, immutable";`,
    // A name such as logo-original.png looks like one of Vite's.
    `    "~^/assets/[^/]+-${buildLines ? "" : "(?=[\\w-]*[A-Z0-9])"}[\\w-]{8}\\.(js|css)$" "max-age=31536000, immutable";`,
    "  }",
    isSinglePage && "  # A route of the app gets index.html, but a missing script or image does not.",
    isSinglePage && `  map "$http_accept $uri" $page { default /index.html; ~text/html /index.html; "~\\.\\w+$" /-; }`,
    "  server {",
    "    listen PORT; root /app; add_header Cache-Control $cache; error_page 403 404 =404 /404.html;",
    prefix && `    if ($uri = /) { return 302 ${prefix}/$is_args$args; } rewrite ^${prefix}(?:/(.*))?$ /$1;`,
    `    location ~ "/\\.(?!well-known/)|\\.env$|^/(Dockerfile|(docker-)?compose\\.ya?ml)$" { return 404; }`,
    `    location / { try_files $uri $uri.html $uri/ ${isSinglePage ? "$page " : ""}=404; }`,
    "    location = /404.html { try_files $uri =404; }",
    "  }",
    "}",
  ];
  const lines = [
    ...(buildLines ? [...buildLines, ""] : []),
    "FROM nginx:1-alpine",
    writeFile("/etc/nginx/site.conf", configuration),
    "RUN chown -R nginx:nginx /var/cache/nginx",
    ownedDirectories(project, "nginx"),
    `COPY ${buildLines ? `--from=build --chown=nginx:nginx /app/${directory}` : "--chown=nginx:nginx ."} /app`,
  ];
  return { lines, site: directory, port: 8080, user: "nginx" };
}

export const nginxCommand = "sed s/PORT/$PORT/ /etc/nginx/site.conf >/tmp/nginx.conf && nginx -c /tmp/nginx.conf";
