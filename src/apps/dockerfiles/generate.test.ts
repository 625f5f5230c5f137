import { describe, expect, test } from "bun:test";
import { textsOf } from "../../wherry_api/deploy/note.ts";
import { GitIgnore } from "../builds/context/gitignore.ts";
import { withoutIgnored } from "../builds/context/without_ignored.ts";
import { providedVariables } from "../compose/source_code/frameworks.ts";
import { parseProcfile, processArguments } from "../compose/source_code/procfile.ts";
import { treeBuildFiles } from "../load/builds/files/build_files.ts";
import { selectInput } from "../load/read/select.ts";
import { generateFor } from "../load/read/source_code.ts";
import type { ConversionSettings } from "../model/settings/schema.ts";

type Files = Record<string, string | Uint8Array>;
const treeOf = (files: Files) =>
  new Map(Object.entries(files).map(([path, one]) => [path, { bytes: Buffer.from(one) }]));

function generate(files: Files, settings: Omit<ConversionSettings, "files"> = {}, paths?: string[]) {
  const input = { ...settings, files: treeOf(files), paths };
  const { code } = selectInput(input);
  if (code === undefined) throw new Error("no source code was selected");
  return generateFor(input, code);
}

const node = (manifest: object, files: Files = {}) => ({ "package.json": JSON.stringify(manifest), ...files });
const built = (name: string, files: Files = {}) =>
  node({ scripts: { build: "b" }, dependencies: { [name]: "^2" } }, files);
const server = (manifest: object = {}, files: Files = {}) =>
  node({ scripts: { start: "node a.js" }, ...manifest }, files);
const flask = { "requirements.txt": "Flask==3.1\n", "app.py": "app = Flask(__name__)\n" };
const main = "package main\n";
const django = (settings: string) => ({
  "requirements.txt": "Django\n",
  "manage.py": 'os.environ.setdefault("DJANGO_SETTINGS_MODULE", "shop.settings")',
  "shop/wsgi.py": "",
  "shop/settings.py": settings,
});

describe("what runs", () => {
  test.each<[string, Files]>([
    ["node a.js", server()],
    ["node a.js", server({}, { Procfile: "web: npm start" })],
    ["m && node a.js", node({ scripts: { prestart: "m", start: "npm run serve", serve: "node a.js" } })],
    ["node server.js", node({}, { "server.js": "" })],
    ["bun index.ts", node({}, { "index.ts": "", "bun.lock": "" })],
    ["next start", built("next")],
    ["serves out", built("next", { "next.config.ts": 'export default { output: "export" }' })],
    ["next start", built("next", { "next.config.ts": '// output: "export"' })],
    ["node .output/server/index.mjs", built("nuxt")],
    ["node build", built("@sveltejs/kit", { "svelte.config.js": "import a from '@sveltejs/adapter-auto'" })],
    ["serves dist", built("astro")],
    [
      "serves dist",
      built("vite", { "src/index.html": "", "vite.config.js": "root: resolve(__dirname, 'src'),\noutDir: '../dist'" }),
    ],
    [
      "serves dist",
      node(
        { scripts: { start: "vite", build: "b" }, dependencies: { vite: "" } },
        { "index.html": "", "src/main.js": "" },
      ),
    ],
    [
      "serves build",
      node({ scripts: { start: "docusaurus start", build: "b" }, dependencies: { "@docusaurus/core": "3" } }),
    ],
    [
      "serves _site",
      node({ scripts: { start: "npx @11ty/eleventy --serve", build: "b" }, dependencies: { "@11ty/eleventy": "3" } }),
    ],
    ["streamlit run --server.port $PORT app.py", { "requirements.txt": "", "app.py": "import streamlit as st" }],
    ["gunicorn app:app", flask],
    [
      "gunicorn 'shop:create_app()'",
      { "requirements.txt": "", "shop/__init__.py": "def create_app(c=None):\n  a = Flask(1)" },
    ],
    [
      "uvicorn app.main:api",
      { "pyproject.toml": "", "app/__init__.py": "", "app/main.py": "api: FastAPI = FastAPI()" },
    ],
    ["uvicorn main:app --app-dir src", { "pyproject.toml": "", "src/main.py": "app = FastAPI()" }],
    ["gunicorn shop.wsgi", { ...django(""), ...node({ devDependencies: { tailwindcss: "4" } }) }],
    ["bin/shop", { "go.mod": "module a.test/shop/v2\n", "main.go": main, "cmd/tool/main.go": main }],
    ["bin/server", { "go.mod": "module shop\n", "cmd/server/main.go": main, "cmd/seed/main.go": main }],
    ["serves the directory", { "index.html": "", "app.js": "" }],
  ])("%s", (expected, files) => expect(generate(files).summary[1]?.text).toContain(expected));

  test("--start-command outranks the Procfile, which outranks the start script", () => {
    const files = server({}, { Procfile: "web: node b.js" });
    expect(generate(files).dockerfile).toEndWith('USER node\nCMD ["node", "b.js"]\n');
    expect(generate(files, { startCommand: "node c.js" }).dockerfile).toEndWith('CMD ["node", "c.js"]\n');
  });

  test.each(["-c conf/web.py", "--config conf/web.py", "--config=./conf/web.py"])(
    "the port of gunicorn %s is exposed",
    (flag) => {
      const files = { ...flask, Procfile: `web: gunicorn ${flag} app:app`, "conf/web.py": 'bind = "0.0.0.0:8080"' };
      expect(generate(files).dockerfile).toContain("EXPOSE 8080");
    },
  );

  test.each([
    'name = "shop.cloud" if CLOUD else "shop.settings"\nos.environ.setdefault("DJANGO_SETTINGS_MODULE", name)',
    'os.environ.setdefault("DJANGO_SETTINGS_MODULE", "shop.cloud" if CLOUD else "shop.settings")',
    'os.environ.setdefault("DJANGO_SETTINGS_MODULE", os.getenv("SETTINGS", "shop.settings"))',
    '# os.environ.setdefault("DJANGO_SETTINGS_MODULE", "shop.cloud")\nos.environ["DJANGO_SETTINGS_MODULE"] = "shop.settings"',
  ])("Django's settings are found in %j", (manage) => {
    const { dockerfile } = generate({ ...django(""), "shop/cloud.py": "", "manage.py": manage });
    expect(dockerfile).toContain("from shop.settings import *");
  });

  test("a port that the code insists on is exposed", () => {
    expect(generate(server({}, { "a.js": "app.listen(5000)" })).dockerfile).toContain("EXPOSE 5000");
    const compiled = node({ scripts: { start: "node ./dist/a.js" } }, { "src/a.ts": "const port = 4000" });
    expect(generate(compiled).dockerfile).toContain("EXPOSE 4000");
    expect(generate(server({}, { "a.js": "const port = process.env.PORT; db({port: 9200})" })).dockerfile).toContain(
      "EXPOSE 3000",
    );
  });
});

test.each<[string, Files]>([
  ["FROM node:24-slim AS", server({ engines: { node: ">=18" } })],
  ["FROM node:20-slim AS", server({ engines: { node: "^18 || ^20.9" } })],
  ["FROM node:22-slim AS", server({ engines: { node: ">=18" } }, { ".nvmrc": "# ours\r\nv22.3.0\r\n" })],
  ["FROM node:20-slim AS", server({}, { ".nvmrc": "lts/iron" })],
  ["FROM node:24 AS", server({ dependencies: { "better-sqlite3": "12" } })],
  ["pnpm@8", server({}, { "pnpm-lock.yaml": "lockfileVersion: '6.0'" })],
  ["pnpm@10.4.1", server({ packageManager: "pnpm@10.4.1+sha512.a" }, { "package-lock.json": "" })],
  ["@yarnpkg/cli-dist@4", server({}, { "yarn.lock": "__metadata:\n  version: 8" })],
  ["RUN npm install &&", server({}, { "package-lock.json": "", ".gitignore": "package-lock.json" })],
  ["COPY package.json package-lock.json ./\nRUN npm ci", server({}, { "package-lock.json": "" })],
  ["COPY api/package.json api/", server({ workspaces: ["api"] }, { "api/package.json": "{}" })],
  ["COPY . .\nRUN npm install", server({ dependencies: { own: "file:own" } })],
  ["COPY . .\nRUN npm run postinstall", server({ scripts: { start: "a", postinstall: "b" } })],
  ["RUN --mount=type=secret,id=npmrc,target=/app/.npmrc npm", server({}, { ".npmrc": "", ".gitignore": ".npmrc" })],
  [
    "--openssl-legacy-provider\nRUN npm run build",
    node({ scripts: { build: "b" }, dependencies: { "react-scripts": "4.0.3" } }),
  ],
  [
    "rewrite ^/shop(",
    node({ homepage: "https://a.test/shop", scripts: { build: "b" }, dependencies: { "react-scripts": "5" } }),
  ],
  ["RUN npm install &&", server({}, { "bun.lockb": "", "package-lock.json": "" })],
  ["pnpm@11.0.0", server({ devEngines: { packageManager: { name: "pnpm", version: "^11.0.0" } } })],
  [
    "pnpm@11.5.1",
    server(
      {},
      { "pnpm-lock.yaml": "---\npackageManagerDependencies:\n  pnpm:\n    specifier: ^11.0.0\n    version: 11.5.1" },
    ),
  ],
  ["pnpm@11", server({}, { "pnpm-lock.yaml": `patchedDependencies:\n  ms@2.1.3: ${"a".repeat(64)}` })],
  ["FROM node:22-slim AS", server({ devEngines: { runtime: [{ name: "node", version: "^22" }] } })],
  ["npm pkg delete --force scripts.prepare", server({ scripts: { start: "a", prepare: "husky" } })],
  ["target=/root/.npmrc pnpm install", server({}, { "pnpm-lock.yaml": "", ".npmrc": "_authToken=$" + "{TOKEN}" })],
  ["/app/public /app", built("@11ty/eleventy", { ".eleventy.js": 'return { dir: { output: "public" } }' })],
  ["FROM python:3.12-slim", { ...flask, "requirements.txt": "flask\r\npsycopg2-binary==2.9.9\r\n" }],
  ["FROM python:3.11-slim", { ...flask, "pyproject.toml": "", "poetry.lock": 'name = "Pillow"\r\nversion = "9.4.0"' }],
  [
    "FROM python:3.11-slim",
    { "app.py": "", Pipfile: "", "Pipfile.lock": '{"lxml": {"hashes": [], "version": "==4.9.2"}}' },
  ],
  [
    "FROM python:3.11-slim",
    { "app.py": "", "pyproject.toml": '[project]\nrequires-python = ">=3.11"\ndependencies = ["lxml==4.7"]' },
  ],
  ["FROM python:3.11-slim", { ...flask, ".python-version": "3.11.4\n" }],
  ["FROM python:3.12-slim", { ...flask, "pyproject.toml": '[project]\nrequires-python = ">=3.9, <3.13"' }],
  ["FROM python:3.10-slim", { ...flask, "pyproject.toml": '[project]\nrequires-python = "~=3.10.2"' }],
  [
    "COPY requirements/a.txt requirements/",
    { ...flask, "requirements.txt": "-r requirements/a.txt", "requirements/a.txt": "" },
  ],
  ["libpq5", { ...flask, "requirements.txt": Buffer.from("\uFEFFflask\r\npsycopg2==2.9\r\n", "utf16le") }],
  ["pip install --no-cache-dir gunicorn\n", flask],
  ["uv sync", { ...flask, "pyproject.toml": "", "uv.lock": "" }],
  ["poetry install", { ...flask, "pyproject.toml": "", "poetry.lock": "" }],
  ["RUN python manage.py collectstatic", django("")],
  ['ENTRYPOINT ["/bin/sh", "-c", "python manage.py collectstatic', django('KEY = os.environ["KEY"]')],
  ["FROM golang:1.26-trixie", { "go.mod": "module a\n\ngo 1.22\ntoolchain go1.23.4\n", "main.go": main }],
  ["FROM golang:1.27-trixie", { "go.mod": "module a\n\ngo 1.27.1\n", "main.go": main }],
])("the Dockerfile has %j", (expected, files) => expect(generate(files).dockerfile).toContain(expected));

test.each<[string, Files]>([
  ["bin/rails generate dockerfile", server({}, { Gemfile: "" })],
  ["may belong to a Hugo site", { "config.toml": "", "layouts/index.html": "" }],
  ["may belong to a Hugo site", node({}, { "config.toml": "", "content/a.md": "" })],
  ["could then download api/login.php", { "index.html": "", "api/login.php": "" }],
  ["could then download app.js", { "index.html": "", "app.js": 'require("express")' }],
  ["could then download serviceAccountKey.json", { "index.html": "", "serviceAccountKey.json": "" }],
  ["backend/main.py suggests a server", built("vite", { "index.html": "", "backend/main.py": "" })],
  ["could then download deploy.sh", { "index.html": "", "deploy.sh": "" }],
  ["could then download old/id_rsa", { "index.html": "", "old/id_rsa": "" }],
  ["choose index.html with -f", node({ scripts: { start: "live-server" } }, { "index.html": "", "app.js": "" })],
  ["download a.key, deploy.sh.", { "index.html": "", "deploy.sh": "", "a.key": "" }],
  ["download api/contact.js", { "index.html": "", "api/contact.js": "" }],
  [
    "app/package.json suggests a server",
    built("vite", { "index.html": "", "app/package.json": '{"dependencies": {"koa": "3"}}' }),
  ],
  [".dockerignore is malformed", server({}, { ".dockerignore": "[" })],
  ["Run jekyll build", { Gemfile: "", "_config.yml": "", "index.html": "" }],
  ["-f: a, b", { "a/index.html": "", "a/package.json": "{}", "b/go.mod": "" }],
  [
    "package.json suggests a server",
    node({ scripts: { build: "b" }, dependencies: { vite: "7", express: "5" } }, { "index.html": "" }),
  ],
  ["'cd api && npm start'", node({ workspaces: ["api"] }, { "api/package.json": '{"scripts": {"start": "a"}}' })],
  ["lib seems to belong to a monorepo", server({ dependencies: { lib: "*" } })],
  ["package.json and requirements.txt could each be the app", { ...server(), ...flask }],
  ["any of bin/a, bin/b could be", { "go.mod": "module m", "cmd/a/a.go": main, "cmd/b/b.go": main }],
  ["package.json cannot be parsed", { "package.json": "{,}" }],
  ['.nvmrc asks for the version "20 AS x"', server({}, { ".nvmrc": "20 AS x" })],
  ["no-break space", server({}, { Procfile: "web: node\u00a0a.js" })],
  ["Procfile, line 2", server({}, { Procfile: "web: a\nnode worker.js" })],
])("the error says %j", (expected, files) => expect(() => generate(files)).toThrow(expected));

test("a named file chooses the language, also beside a Dockerfile", () => {
  const files = { ...server(), ...flask, Dockerfile: "" };
  expect(generate(files, {}, ["requirements.txt"]).detected.language).toBe("python");
});

test("a Compose file for development raises a question, except beside a static site", () => {
  const compose = { "compose.yaml": "services: {db: {image: postgres, ports: ['5432:5432']}}" };
  expect(selectInput({ files: treeOf(server({}, compose)) }).ambiguity).toContain("package.json and compose.yaml");
  expect(selectInput({ files: treeOf({ "index.html": "", ...compose }) }).ambiguity).toBeUndefined();
});

test("what an earlier version has detected stays until the project contradicts it", () => {
  const basis = generate(flask).detected.start?.basis ?? "";
  const detected = { language: "python", version: "3.10", start: { basis, command: "gunicorn app:app --old" } };
  expect(generate({ ...flask, ...server() }, { detected }).detected).toMatchObject(detected);
  const changed = generate({ ...flask, ".python-version": "3.12", "app.py": "app = FastAPI()" }, { detected });
  expect(changed.detected).toMatchObject({ version: "3.12", start: { command: expect.stringContaining("uvicorn") } });
});

test("a deployed app keeps its version although its pins or its go line would now choose another", () => {
  const pinned = { ...flask, "requirements.txt": "gunicorn==20.0.4" };
  expect(generate(pinned, { detected: { language: "python", version: "3.13" } }).detected.version).toBe("3.13");
  const go = { "go.mod": "module a\n\ngo 1.22\n", "main.go": main };
  expect(generate(go, { detected: { language: "go", version: "1.22" } }).dockerfile).toContain("FROM golang:1.22 ");
});

test("no text of a project becomes an instruction", () => {
  const text = '1\nRUN injected\r\nRUN injected "] \\';
  const projects = [
    node({
      scripts: { start: text, build: text, prepare: text },
      packageManager: `pnpm@1.2.3${text}`,
      engines: { pnpm: text },
    }),
    server({ workspaces: [text], main: text }, { [`${text}/package.json`]: "{}" }),
    {
      ...flask,
      "requirements.txt": `-r ${text}`,
      "pyproject.toml": `[project]\ndependencies = [${JSON.stringify(text)}]`,
    },
    { "go.mod": `module ${text}\ngo ${text}`, "main.go": main, [`cmd/${text}/a.go`]: main },
  ];
  for (const files of projects)
    for (const startCommand of [undefined, text]) {
      const { dockerfile } = generate(files, {
        startCommand,
        buildArgs: { [text]: "" },
        volumes: { [`/${text}`]: "a" },
      });
      for (const line of dockerfile.split(/[\r\n]/).filter((one) => one.includes("injected")))
        expect(line).toMatch(/^(CMD \[|RUN \["install"|# From).*[\]"]$/);
    }
});

test("uploads that nothing serves, published keys and variables in the image are warned of", () => {
  expect(textsOf(generate({ "index.html": "", id_rsa: "" }, {}, ["index.html"]).notes).join()).toContain(
    "download id_rsa",
  );
  expect(textsOf(generate(django("MEDIA_ROOT = 'media'")).notes).join()).toContain("serves no uploads");
  expect(textsOf(generate(server({}, { ".env.production": "" })).notes).join()).toContain("copied into the image");
});

test.each([
  ["/repo/apps/web", ["a.js", "keep.log", ".gitignore"]],
  ["/repo/dist", ["a.js", "a.log"]],
])("the .gitignore files above %s apply unless they ignore all of it", async (directory, kept) => {
  const files = treeBuildFiles(
    treeOf({
      "/.gitignore": "*.js",
      "/repo/.git/HEAD": "",
      "/repo/.gitignore": "*.log\ndist/*\n/apps/web/drafts",
      "/repo/apps/.gitignore": "web/b.js",
      "/repo/dist/a.js": "",
      "/repo/dist/a.log": "",
      ...Object.fromEntries(
        ["a.js", "b.js", "a.log", "keep.log", "drafts/a", "venv/a"].map((name) => [`/repo/apps/web/${name}`, ""]),
      ),
      "/repo/apps/web/.gitignore": "!keep.log",
    }),
  );
  const entries = await Array.fromAsync(withoutIgnored(files, directory, (enter) => files.walk(directory, enter)));
  expect(entries.flatMap(({ type, path }) => (type === "file" ? path : []))).toEqual(kept);
});

test("the files that stay out are those that Git ignores, and secrets", () => {
  const rules = new GitIgnore();
  rules.add("", "*.log\r\n!keep.log\n/dist\ncache/\n!cache/a\ndocs/**/*.pdf\n[\n!.env\n\\#x\n");
  rules.add("web", "!*.log\n/own\n");
  const ignored = [
    "a/b.log",
    "dist/a",
    "a/cache/a",
    "cache/a",
    "docs/a.pdf",
    ".env",
    "a/.env.test.local",
    "#x",
    "web/own",
  ];
  const kept = ["keep.log", "a/dist/a", "cache", "web/a.log", "own", ".env.production", "a/docs/a.pdf"];
  expect([...ignored, ...kept].filter((path) => rules.excludes(path))).toEqual(ignored);
});

test("a Procfile's last program receives signals", () => {
  expect([...parseProcfile("# a\r\nweb:a: b\r\nSend_Mail : c\n")]).toEqual([
    ["web", "a: b"],
    ["send-mail", "c"],
  ]);
  expect(["a && B=1 c $PORT", "a | b", "a 'b && c'"].map((one) => processArguments(one)[2])).toEqual([
    "a && exec env B=1 c $PORT",
    "a | b",
    "a 'b && c'",
  ]);
});

test.each<[string, Files]>([
  ["need Python 3.9, which gets no", { ...flask, "requirements.txt": "flask\nPillow==8.1.0" }],
  ["yarn.lock is ignored", server({}, { "yarn.lock": "", "package-lock.json": "" })],
  ["client/package.json is not built", server({}, { "client/package.json": '{"scripts": {"build": "b"}}' })],
  [".env.local is not read, so the build lacks NEXT_PUBLIC_A", built("next", { ".env.local": "NEXT_PUBLIC_A=1" })],
  ["--env-file client/.env", server({}, { "client/package.json": "{}", "client/.env": "VITE_A=1" })],
])("a note says %j", (expected, files) => expect(textsOf(generate(files).notes).join()).toContain(expected));

test.each([
  ["vite", "/shop/", "/shop"],
  ["astro", "/docs/v1.2", "/docs/v1.2"],
  ["vite", "./", undefined],
  ["vite", "/", undefined],
  ["vite", "https://cdn.example.com/a/", undefined],
  ["vite", "/a; root /etc", undefined],
])("a site of %s with the base %s is served under %s", (tool, base, prefix) => {
  const { dockerfile } = generate(built(tool, { "index.html": "", [`${tool}.config.js`]: `base: "${base}"` }));
  expect(/rewrite \^([^(]*)/.exec(dockerfile)?.[1]).toBe(prefix);
});

test("a volume over code is warned of", () => {
  const files = server({}, { "db/index.js": "" });
  const { notes } = generate(files, { volumes: { "/app/db": "a" } });
  expect(textsOf(notes).join()).toMatch(/db\/index.js is inside a volume/);
});

test("a static site may have a script that .dockerignore names", () => {
  expect(generate({ "index.html": "", "deploy.sh": "", "Thumbs.db": "", ".dockerignore": "*.sh" }).notes).toEqual([]);
});

test("a front end's variable that is only in .env is named", () => {
  const files = built("vite", { "index.html": "", ".env": "VITE_A=1\nVITE_B=2\nKEY=3" });
  expect(textsOf(generate(files, { variables: { VITE_A: "1" } }).notes).join()).toContain("lacks VITE_B. ");
});

test("NODE_ENV reaches the build, but not the installation of its tools", () => {
  const { dockerfile } = generate(server({ scripts: { build: "tsc", start: "node dist" } }), {
    buildArgs: { NODE_ENV: "production" },
  });
  expect(dockerfile).toMatch(/npm install.*^ARG NODE_ENV$.*npm run build/ms);
  expect(dockerfile.split("npm install")[0]).not.toContain("NODE_ENV");
});

describe("the URL of --with", () => {
  const go = (code = "") => ({ "go.mod": "module a\n", "main.go": main + code });
  function urlOf(files: Files, settings: Omit<ConversionSettings, "files"> = {}, database = "postgres") {
    const dockerfile = { text: generate(files, settings).dockerfile };
    return providedVariables({ dockerfile, databases: { [database]: "" } }).DATABASE_URL;
  }

  test("turns TLS off for a new Go app, also at its later deploys", () => {
    const { detected } = generate(go());
    for (const url of [urlOf(go()), urlOf(go(), { detected }), urlOf(go(), {}, "pgvector")])
      expect(url).toEndWith("@postgres:5432/app?sslmode=disable");
  });

  test("has no query for other apps and databases, and for an app that may append one", () => {
    const urls = [
      urlOf(server()),
      urlOf(go(), {}, "mariadb"),
      urlOf(go(), { detected: { language: "go", version: "1.26" } }),
      urlOf(go('var url = os.Getenv("DATABASE_URL") + "?sslmode=disable"')),
      urlOf(go('var url = fmt.Sprintf("%s?search_path=a", os.Getenv("DATABASE_URL"))')),
      urlOf(go(), { releaseCommand: 'migrate -database "$DATABASE_URL?sslmode=disable" up' }),
    ];
    for (const url of urls) expect(url).toEndWith("/app");
  });
});
