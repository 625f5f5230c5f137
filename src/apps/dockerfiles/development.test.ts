import { expect, test } from "bun:test";
import type { ConversionSettings } from "../model/settings/schema.ts";
import { generateDockerfile } from "./generate.ts";
import { sourceTreeOf } from "./recipe/source_tree.ts";

type Files = Record<string, string>;

function generate(texts: Files, settings: ConversionSettings = {}) {
  const files = new Map(Object.entries(texts).map(([path, text]) => [path, { bytes: Buffer.from(text) }]));
  const { summary, notes, detected } = generateDockerfile(sourceTreeOf({ files }, "."), settings);
  const textOf = (code: string) => notes.find((note) => note.code === code)?.text;
  return { runs: summary[1]?.text, codes: notes.map(({ code }) => code), textOf, detected };
}

const node = (dependency: string, start: string, scripts = {}): Files => ({
  "package.json": JSON.stringify({ scripts: { start, build: "b", ...scripts }, dependencies: { [dependency]: "1" } }),
  "index.html": "",
});

test.each([
  ["react-scripts", "react-scripts --openssl-legacy-provider start", "serves build"],
  ["react-scripts", "cross-env PORT=3000 react-scripts start", "serves build"],
  ["react-scripts", "set PORT=3000 && rescripts start", "serves build"],
  ["react-scripts", "craco start", "serves build"],
  ["react-scripts", "serve -s build", "serve -s build"],
  ["vite", "npm run dev", "serves dist"],
  ["vite", "run-p dev lint", "serves dist"],
  ["vite", "vite build && vite preview --host", "serves dist"],
  ["vite", "NODE_ENV=production node dist/index.js", "node dist/index.js"],
  ["vite", "tsx server/index.ts", "tsx server/index.ts"],
  ["next", "cross-env A=1 next dev -p 3000", "next start"],
  ["next", "prisma migrate deploy && next start -p $PORT", "prisma migrate"],
  ["nuxt", "nuxt", "node .output"],
  ["express", "npm run serve", "node a.js"],
])("with %s, the start script %j leads to %j, without a warning", (dependency, start, expected) => {
  const { runs, codes } = generate(node(dependency, start, { dev: "vite --host", serve: "node a.js" }));
  expect(runs).toContain(expected);
  expect(codes).not.toContain("DevelopmentServer");
});

test("a deployed app keeps its development server and gets a warning, and a new one stays a site", () => {
  const files = node("react-scripts", "craco start");
  const kept = generate(files, { detected: { language: "node", version: "24" } });
  expect(generate(files, { detected: kept.detected }).runs).toContain("craco start");
  expect(kept.codes).toContain("DevelopmentServer");
  expect(generate(files, { detected: generate(files).detected }).runs).toContain("serves build");
});

const python = (command: string, code = "") => ({
  "requirements.txt": "",
  "app.py": code,
  Procfile: `web: ${command}`,
});
const flask = "from flask import Flask\napp = Flask(__name__)\napp.run(host='0.0.0.0', debug=True)";

test.each<[Files, boolean]>([
  [node("express", "nodemon a.js"), true],
  [node("express", "npm run dev", { dev: "tsx watch a.ts" }), true],
  [node("express", "npm run dev", { dev: "node a.js" }), false],
  [node("express", "node dev.js"), false],
  [node("vite", 'concurrently "node a.js" "npm:dev"', { dev: "vite" }), true],
  [{ ...node("vite", ""), Procfile: "web: npx vite --host" }, true],
  [python("python manage.py migrate && python3 manage.py runserver 0.0.0.0:$PORT"), true],
  [python("python -m flask --app app run --debug"), true],
  [python("uvicorn app:app --reload"), true],
  [python("uv run fastapi dev"), true],
  [python("fastapi run"), false],
  [python("python app.py", flask), true],
  [python("python app.py", "uvicorn.run(app, host='0.0.0.0')"), false],
  [python("gunicorn app:app", flask), false],
])("%j is warned of: %p", (files, expected) =>
  expect(generate(files).codes.includes("DevelopmentServer")).toBe(expected),
);

test("Node's development mode is warned of", () => {
  const files = node("express", "node a.js");
  expect(generate(files, { variables: { NODE_ENV: "development" } }).codes).toContain("DebugMode");
  expect(generate(files).codes).not.toContain("DebugMode");
});

const django = (settings: string): Files => ({
  "requirements.txt": "Django\n",
  "manage.py": 'os.environ.setdefault("DJANGO_SETTINGS_MODULE", "shop.settings")',
  "shop/wsgi.py": "",
  "shop/settings.py": settings,
});

test("a start command that migrates ends the note on migrations", () => {
  const startCommand = "python manage.py migrate && gunicorn shop.wsgi";
  expect(generate(django("")).codes).toContain("DjangoMigrations");
  expect(generate(django(""), { startCommand }).codes).not.toContain("DjangoMigrations");
});

test("the note on migrations asks for a volume until they can reach the SQLite file", () => {
  const sqlite = 'DATABASES = {"default": {"ENGINE": "django.db.backends.sqlite3"}}\n';
  const noteFor = (text: string, settings = {}) => generate(django(text), settings).textOf("DjangoMigrations");
  const releaseCommand = "python manage.py migrate";
  expect(noteFor(sqlite)).toContain("--volume /data --release-command");
  expect(noteFor(sqlite, { releaseCommand })).toContain("--volume /data");
  expect(noteFor(sqlite, { releaseCommand, volumes: { "/data": "data" } })).toBeUndefined();
  expect(noteFor(`${sqlite}DATABASES["default"] = dj_database_url.config()`)).not.toContain("--volume");
});

test.each([
  ["browser-sync start --server dist", "", true],
  ["node scripts/start.js", "const Server = require('webpack-dev-server');", true],
  ["npm run build && node ./scripts/start.js", 'const path = resolve("node_modules/.bin/browser-sync");', true],
  ["node scripts/start.js", 'if (isLocal) {\n  require("browser-sync");\n}', false],
  ["node scripts/start.js", '// require("browser-sync")', false],
])("the start script %j with the code %j is a development server: %p", (start, code, expected) => {
  const { codes } = generate({ ...node("express", start), "scripts/start.js": code });
  expect(codes.includes("DevelopmentServer")).toBe(expected);
});
