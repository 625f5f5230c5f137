/** Projects without a Dockerfile. Each is made by its framework's own generator, if it has one. */

export interface Framework {
  readonly name: string;
  readonly language: "node" | "python" | "go" | "php";
  /** A shell script that makes the project in the current directory. */
  readonly make: string;
  readonly flags?: readonly string[];
  /** The stand-ins for the images that `flags` add, by their usual names. */
  readonly images?: Readonly<Record<string, string>>;
  /** What the deploy must print. */
  readonly prints: RegExp;
  /** For the second deploy. */
  readonly updateFlags?: readonly string[];
  /** By path: what the page must contain, or its status. */
  readonly pages: Readonly<Record<string, RegExp | number>>;
}

const lock = "npm install --package-lock-only";
const express = "npx --yes express-generator --force --no-view --git .";
const expressPages = { "/": /Welcome to Express/, "/stylesheets/style.css": /font/ };
const flaskApp = `printf '%s\\n' 'from flask import Flask' 'app = Flask(__name__)' '@app.get("/")' 'def home(): return "Hello, Flask"'`;
const fastApiApp = `printf '%s\\n' 'from fastapi import FastAPI' 'app = FastAPI()' '@app.get("/")' 'def home(): return "Hello, FastAPI"'`;

/** The cheapest come first. */
export const frameworks: readonly Framework[] = [
  {
    name: "static",
    language: "node",
    make: `echo '<h1>Hello</h1>' >index.html; mkdir .well-known docs; echo contact >.well-known/security.txt
      echo docs >docs/index.html; echo draft >draft.txt; echo draft.txt >.gitignore; echo KEY=1 | tee .env >.htpasswd
      seq 1000 >long.txt`,
    prints: /Detected a static site/,
    pages: {
      ...{ "/": /Hello/, "/docs/": /docs/, "/.well-known/security.txt": /contact/, "/long.txt": /gzip/ },
      ...{ "/.env": 404, "/.htpasswd": 404, "/draft.txt": 404, "/missing": 404, "/.well-known/": 404 },
    },
  },
  {
    name: "express",
    language: "node",
    make: `${express} && ${lock} && echo '//registry.invalid/:_authToken=made-up-token' >.npmrc
      printf '%s\\n' 'web: npm start' 'release: touch /data/released' 'clock: node -e "setInterval(Date, 1000)"' >Procfile`,
    flags: ["--volume", "data:/data"],
    prints: /Node.js 24 with npm.*Starts with: node .\/bin\/www.*clock/s,
    pages: expressPages,
  },
  {
    name: "flask",
    language: "python",
    make: `echo flask >requirements.txt; ${flaskApp} >app.py`,
    prints: /with pip and Flask/,
    pages: { "/": /Hello, Flask/ },
  },
  {
    name: "go",
    language: "go",
    make: `go mod init example.test/shop; mkdir -p cmd/server templates; echo 'Hello, {{.}}' >templates/home.html
      printf '%s\\n' 'package main' 'import ("net/http"; "os"; "text/template"; "github.com/google/uuid")' \\
        'func main() { page := template.Must(template.ParseFiles("templates/home.html"))' \\
        'http.ListenAndServe(":"+os.Getenv("PORT"), http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { page.Execute(w, uuid.Nil) })) }' >cmd/server/main.go
      go mod tidy`,
    prints: /Starts with: bin\/server/,
    pages: { "/": /Hello, 0000/ },
  },
  {
    name: "django",
    language: "python",
    make: "pip install -q django && django-admin startproject mysite . && pip freeze | grep -i ^django >requirements.txt",
    prints: /migrations reach an SQLite file only in a volume/,
    pages: { "/": 404, "/admin/login/": /csrfmiddlewaretoken/, "/static/admin/css/base.css": /body/ },
  },
  {
    // Gunicorn 20 imports pkg_resources, and Flask 2.0 accepts a Werkzeug with which it cannot start.
    name: "flask-pinned",
    language: "python",
    make: `printf '%s\\n' Flask==2.0.3 gunicorn==20.0.4 psycopg2-binary==2.9.5 Pillow==9.4.0 >requirements.txt
      (echo 'import psycopg2, PIL.Image'; ${flaskApp}) >app.py`,
    prints: /Python 3.11 with pip and Flask/,
    pages: { "/": /Hello, Flask/ },
  },
  {
    name: "fastapi-uv",
    language: "python",
    make: `pip install -q uv && uv init --name shop --no-package --vcs none && uv add --no-sync fastapi && ${fastApiApp} >main.py`,
    prints: /with uv and FastAPI/,
    pages: { "/": /Hello, FastAPI/ },
  },
  {
    name: "vite",
    language: "node",
    make: `npx --yes create-vite@latest . --template react-ts --no-interactive && ${lock}
      sed -i 's|<title>[^<]*|<title>%VITE_TITLE%|' index.html`,
    flags: ["-e", "VITE_TITLE=Shop"],
    prints: /nginx serves dist/,
    pages: { "/": /<title>Shop/, "/orders/7": /<title>Shop/, "/assets/missing.js": 404 },
  },
  {
    name: "flask-poetry",
    language: "python",
    make: `pip install -q poetry && poetry init -n --name shop && poetry add --lock flask && ${flaskApp} >app.py`,
    prints: /with Poetry and Flask/,
    pages: { "/": /Hello, Flask/ },
  },
  {
    name: "express-pnpm",
    language: "node",
    make: `${express} && npx --yes pnpm@10 install --lockfile-only
      echo '//registry.invalid/:_authToken=\${NPM_TOKEN}' >.npmrc
      npm pkg set 'scripts.build=test -s /root/.npmrc'`,
    flags: ["--build-arg", "NPM_TOKEN=made-up-token"],
    prints: /with pnpm/,
    pages: expressPages,
  },
  {
    name: "express-yarn",
    language: "node",
    make: `${express} && npx --yes yarn@1 install --registry "$(npm config get registry)" && rm -r node_modules`,
    prints: /with yarn/,
    pages: expressPages,
  },
  {
    name: "bun",
    language: "node",
    make: `npm install --global bun && bun init --yes && rm -r node_modules
      echo 'Bun.serve({ fetch: (): Response => new Response("Hello, Bun") });' >index.ts`,
    prints: /Starts with: bun index.ts/,
    pages: { "/": /Hello, Bun/ },
  },
  {
    name: "typescript-native",
    language: "node",
    make: `npm init --yes && npm pkg set type=module scripts.build=tsc 'scripts.start=node dist/server.js'
      ${lock} bufferutil@4.0.8 nan && ${lock} --save-dev typescript @types/node && mkdir src
      npm pkg set 'scripts.postinstall=npm rebuild bufferutil --build-from-source'
      echo '{"compilerOptions":{"module":"nodenext","rootDir":"src","outDir":"dist","types":["node"]}}' >tsconfig.json
      printf '%s\\n' 'import { createServer } from "node:http"; import { createRequire } from "node:module";' \\
        'const addon: object = createRequire(import.meta.url)("bufferutil/build/Release/bufferutil.node");' \\
        'createServer((_, response) => response.end(Object.getOwnPropertyNames(addon).join())).listen(process.env.PORT);' >src/server.ts`,
    prints: /Starts with: node dist\/server.js/,
    pages: { "/": /unmask/ },
  },
  {
    name: "sveltekit",
    language: "node",
    make: `npx --yes sv create . --template minimal --types ts --no-add-ons --no-install --no-dir-check && ${lock}`,
    prints: /and SvelteKit/,
    pages: { "/": /Welcome to SvelteKit/ },
  },
  {
    // create-astro and create-nuxt download their templates from GitHub, so these two follow the manual setup.
    name: "astro",
    language: "node",
    make: `npm init --yes && npm pkg set type=module 'scripts.build=astro build' && ${lock} astro
      mkdir -p src/pages && echo '<h1>Hello, Astro</h1>' | tee src/pages/index.astro >src/pages/about.astro`,
    prints: /and Astro/,
    pages: { "/": /Hello, Astro/, "/about/": /Hello, Astro/, "/missing": 404 },
  },
  {
    name: "next",
    language: "node",
    // The default page downloads its fonts from Google.
    make: `npx --yes create-next-app@latest . --yes --empty --skip-install --disable-git --use-npm && ${lock}`,
    prints: /and Next.js/,
    pages: { "/": /Hello world/i },
  },
  {
    name: "nuxt",
    language: "node",
    make: `npm init --yes && npm pkg set type=module 'scripts.build=nuxt build' 'scripts.postinstall=nuxt prepare'
      ${lock} --ignore-scripts nuxt && mkdir app && echo '<template><h1>Hello, Nuxt</h1></template>' >app/app.vue`,
    prints: /and Nuxt/,
    pages: { "/": /Hello, Nuxt/ },
  },
];
