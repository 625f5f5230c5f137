import { expect, test } from "bun:test";
import { Cluster } from "../../check/cluster.test_support.ts";
import type { Bundle } from "../../model/bundle.ts";
import { treeBuildFiles } from "../builds/files/build_files.ts";
import { readInThisProcess, resolveBundle } from "../resolve_bundle.ts";
import { examineDebugging } from "./examine.ts";

type Values = Record<string, string>;

async function bundleOf(cluster: Cluster, texts: Values, variables: Values = {}): Promise<Bundle> {
  const files = new Map(Object.entries(texts).map(([path, text]) => [path, { bytes: Buffer.from(text) }]));
  const settings = { project: "shop", host: "shop.test", ignoresDotEnv: true, variables };
  const read = await readInThisProcess({ files, ...settings });
  const bundle = await resolveBundle(cluster.api, read, "shop");
  return { ...bundle, debugRules: await examineDebugging(bundle, read.builds ?? [], { files: treeBuildFiles(files) }) };
}

const image = (steps: string) => ({ Dockerfile: `FROM a\nWORKDIR /app\nEXPOSE 80\n${steps}` });
const compose = (keys: string) => ({ "compose.yaml": `services: {web: {expose: [80], ${keys}}}` });
const dotEnv = "APP_KEY=a\r\nAPP_DEBUG=true\r\n";
const laravel = (steps: string) => ({ ...image(steps), artisan: "", ".env": dotEnv });
const django = (settings: string, others: Values = {}) => ({
  ...image('COPY . .\nCMD ["gunicorn", "shop.wsgi:application"]'),
  "shop/wsgi.py": "os.environ.setdefault('DJANGO_SETTINGS_MODULE', 'shop.settings')",
  "shop/settings.py": settings,
  ...others,
});
const split = (settings: string) =>
  django(settings, { "shop/base.py": "DEBUG = True", "shop/live.py": "DEBUG = False" });
const flask = (command: string, code = "") => ({ ...image(`COPY *.py ./\nCMD ${command}`), "app.py": code });
const runsDebugger = 'if __name__ == "__main__":\n    app.run(host="0.0.0.0", debug=True)';
const fromVariable = 'DEBUG = os.environ.get("DEBUG", "False") == "True"';
const unlessFalse = "DEBUG = os.environ.get('DJANGO_DEBUG', '') != 'False'";
const nestedCalls = 'app.run(\n  port=int(os.environ.get("PORT", str(port(1)))),\n  debug=True,\n)';
const onByDefault = (load: string, others: Values = {}) =>
  django(`${load}\nDEBUG = os.getenv("DEBUG", "True") == "True"`, others);
const byDefault = "DEBUG in shop/settings.py";
const flaskRun = (files: Values, command = "flask run") => ({ ...image(`COPY . .\nCMD ${command}`), ...files });
const flaskEnv = { ".flaskenv": "FLASK_DEBUG=1" };
const afterSed = (script: string) => ({
  ...django("DEBUG = True"),
  ...image(`COPY . .\nRUN sed -i ${script} start.sh && chmod +x start.sh\nENTRYPOINT ["/app/start.sh"]`),
  "start.sh": "exec gunicorn shop.wsgi",
});
const behindProxy = (keys: string, configuration: string) => ({
  "compose.yaml": `services: {web: {expose: [80], ${keys}}, api: {image: a, command: flask run --debug}}`,
  "site.conf": configuration,
  ...(keys.startsWith("build") && image("COPY site.conf /etc/nginx/conf.d")),
});
const mountsSite = 'image: nginx, volumes: ["./site.conf:/etc/nginx/conf.d/default.conf"]';
const flag = "--debug in the start command";
const symfony = (steps = "", others: Values = {}) => ({
  ...image(`COPY . .\n${steps}`),
  "symfony.lock": "",
  ".env": "APP_ENV=dev",
  ...others,
});

test.each<[string, Values, Values, string | undefined]>([
  ["a copied .env", laravel("COPY . /var/www"), {}, "APP_DEBUG in .env"],
  ["a variable over .env", laravel("COPY . /var/www"), { APP_DEBUG: "false" }, undefined],
  ["ENV over .env", laravel("COPY . .\nENV APP_DEBUG=false"), {}, undefined],
  ["an ignored .env", { ...laravel("COPY . ."), ".dockerignore": ".env" }, {}, undefined],
  ["an edited .env", laravel("COPY . .\nRUN sed -i s/true/false/ .env"), {}, undefined],
  ["a replaced .env", { ...laravel("COPY . .\nCOPY live .env"), live: "APP_DEBUG=false" }, {}, undefined],
  ["an environment's file", { ...laravel("COPY . ."), ".env.live": "" }, { APP_ENV: "live" }, undefined],
  ["an example", { ...image("COPY . .\nRUN a && cp example .env"), example: dotEnv }, {}, "APP_DEBUG in .env"],
  ["a stage's .env", laravel("COPY . .\nFROM b\nEXPOSE 80\nCOPY --from=0 /app /www"), {}, "APP_DEBUG in .env"],
  ["a stage's assets", laravel("COPY . .\nFROM b\nEXPOSE 80\nCOPY --from=0 /app/public /www"), {}, undefined],
  [
    "a mounted .env",
    { ...compose('image: a, volumes: ["./.env:/var/www/.env:ro"]'), ".env": dotEnv },
    {},
    "APP_DEBUG in .env",
  ],
  ["a Compose file's Dockerfile", { ...compose("build: ."), ...image("ENV FLASK_DEBUG=1") }, {}, "FLASK_DEBUG"],
  ["Node's DEBUG", { ...image("COPY . .\nCMD node a.js"), "a.js": "" }, { DEBUG: "1" }, undefined],
  ["startproject", django('"""\nDEBUG = False\n"""\r\nDEBUG = True\r\n'), {}, "DEBUG = True in shop/settings.py"],
  ["imported settings", split("from .base import *"), {}, "DEBUG = True in shop/base.py"],
  ["overridden settings", split("from .base import *\nDEBUG = False"), {}, undefined],
  ["a later import", split("DEBUG = True\ntry:\n  from .live import *\nexcept: pass"), {}, undefined],
  ["a conditional import", split("if DEV:\n  from .base import *"), {}, undefined],
  ["a conditional setting", django("DEBUG = True\nif LIVE:\n  DEBUG = False"), {}, undefined],
  ["other settings", split("DEBUG = True"), { DJANGO_SETTINGS_MODULE: "shop.live" }, undefined],
  ["a variable that is read", django(fromVariable), { DEBUG: "True" }, "DEBUG"],
  ["a value that does not match", django(fromVariable), { DEBUG: "1" }, undefined],
  ["no variable", django(fromVariable), {}, undefined],
  ["a number", django('DEBUG = bool(int(os.environ.get("DEBUG", default=0)))'), { DEBUG: "1" }, "DEBUG"],
  ["a zero", django('DEBUG = bool(int(os.environ.get("DEBUG", default=0)))'), { DEBUG: "0" }, undefined],
  ["a list", django('DEBUG = os.getenv("DEBUG", "").lower() in ("1", "true")'), { DEBUG: "True" }, "DEBUG"],
  ["a library", django('DEBUG = env.bool(\n  "MY_DEBUG", default=False\n)'), { MY_DEBUG: "on" }, "MY_DEBUG"],
  ["a default", django('DEBUG = os.getenv("DEBUG", "1") == "1"'), {}, "DEBUG in shop/settings.py"],
  ["an unequal value", django(unlessFalse), {}, "DJANGO_DEBUG in shop/settings.py"],
  ["another unequal value", django(unlessFalse), { DJANGO_DEBUG: "0" }, "DJANGO_DEBUG"],
  ["an equal value", django(unlessFalse), { DJANGO_DEBUG: "False" }, undefined],
  ["an equal default", django('DEBUG = os.getenv("STAGE", "live") != "live"'), {}, undefined],
  ["a value outside a list", django('DEBUG = os.getenv("ENV") not in ("live", "a")'), {}, "ENV in shop/settings.py"],
  ["a missing variable", django("DEBUG = 'RENDER' not in os.environ"), {}, "RENDER in shop/settings.py"],
  ["a present variable", django("DEBUG = 'RENDER' not in os.environ"), { RENDER: "1" }, undefined],
  ["a negation", django('DEBUG = not env.bool("LIVE", default=False)'), {}, "LIVE in shop/settings.py"],
  ["a negated variable", django('DEBUG = not env.bool("LIVE", default=False)'), { LIVE: "True" }, undefined],
  ["a reversed choice", django('DEBUG = False if os.getenv("LIVE") else True'), {}, "LIVE in shop/settings.py"],
  ["a comparison with a name", django('DEBUG = os.getenv("STAGE") != LIVE'), {}, undefined],
  ["a negation with a condition", django('DEBUG = not os.getenv("LIVE") and LOCAL'), {}, undefined],
  ["a variable that is ignored", django("DEBUG = False"), { DEBUG: "1" }, undefined],
  [
    "Django in Compose",
    { ...django('DEBUG = os.getenv("DEBUG")'), ...compose("build: ., environment: [DEBUG=1]") },
    {},
    "DEBUG",
  ],
  ["Flask's flag", flask('["flask", "run", "--debug"]'), {}, "--debug in the start command"],
  ["Compose's command", compose("image: a, command: flask --app a --debug run"), {}, "--debug in the start command"],
  ["a replaced command", { ...flask("flask run --debug"), ...compose("build: ., command: gunicorn a") }, {}, undefined],
  ["Flask's run()", flask("python app.py", runsDebugger), {}, "debug=True in app.py"],
  ["Flask's run() with nested calls", flask("python app.py", nestedCalls), {}, "debug=True in app.py"],
  ["Flask under Gunicorn", flask("gunicorn app:app", runsDebugger), {}, undefined],
  ["a conditional run()", flask("python app.py", "if DEV:\n    app.run(debug=True)"), {}, undefined],
  ["a default without .env", onByDefault("load_dotenv()"), {}, byDefault],
  ["a default that .env leaves", onByDefault("load_dotenv(BASE / '.env')", { ".env": "A=1" }), {}, byDefault],
  ["a default under .env", onByDefault("load_dotenv()", { "shop/.env": "DEBUG=False" }), {}, undefined],
  ["a default under a named file", onByDefault("load_dotenv('.env.a')", { ".env.a": "DEBUG=0" }), {}, undefined],
  ["a default under a computed file", onByDefault("load_dotenv(path)"), {}, undefined],
  ["a default under a variable", onByDefault("load_dotenv()"), { DEBUG: "False" }, undefined],
  ["decouple's default", django('import decouple\nDEBUG = config("DEBUG", cast=bool, default=True)'), {}, byDefault],
  [".flaskenv", flaskRun(flaskEnv), {}, "FLASK_DEBUG in .flaskenv"],
  ["Flask's .env", flaskRun({ ".env": "FLASK_DEBUG=1" }), {}, "FLASK_DEBUG in .env"],
  [".env over .flaskenv", flaskRun({ ...flaskEnv, ".env": "FLASK_DEBUG=0" }), {}, undefined],
  ["a variable over .flaskenv", flaskRun(flaskEnv), { FLASK_DEBUG: "0" }, undefined],
  [".flaskenv under Gunicorn", flaskRun(flaskEnv, "gunicorn app:app"), {}, undefined],
  ["Flask's attribute", flask("python app.py", "app.debug = True\napp.run()"), {}, "app.debug = True in app.py"],
  ["an overridden attribute", flask("python app.py", "app.debug = True\napp.run(debug=False)"), {}, undefined],
  ["a conditional attribute", flask("python app.py", "if DEV:\n  app.debug = True\napp.run()"), {}, undefined],
  ["a script's line endings", afterSed('"s/\\r$//g"'), {}, "DEBUG = True in shop/settings.py"],
  ["an edited script", afterSed("-e 's/\\r$//' -e s/shop/live/"), {}, undefined],
  ["a mounted proxy_pass", behindProxy(mountsSite, "location / { proxy_pass http://api:8000; }"), {}, flag],
  ["a copied upstream", behindProxy("build: .", "upstream app {\n  server api:8000;\n}"), {}, flag],
  ["another upstream", behindProxy(mountsSite, "# proxy_pass http://api;\nproxy_pass http://api.test;"), {}, undefined],
  ["Symfony's .env", symfony(), {}, "APP_ENV in .env"],
  ["Symfony's variable", symfony("ENV APP_ENV=prod"), { APP_ENV: "dev" }, "APP_ENV"],
  ["Symfony in production", symfony(), { APP_ENV: "prod" }, undefined],
  ["Symfony's image for production", symfony("ENV APP_ENV=prod"), {}, undefined],
  ["Symfony with APP_DEBUG", symfony(), { APP_DEBUG: "0" }, undefined],
  ["Symfony's local file", symfony("", { ".env.local": "APP_ENV=prod" }), {}, undefined],
  ["Symfony's dumped variables", symfony("RUN composer dump-env prod"), {}, undefined],
  ["another framework's APP_ENV", image("COPY . ."), { APP_ENV: "dev" }, undefined],
])("%s", async (_, files, variables, cause) => {
  const cluster = new Cluster();
  const bundle = await bundleOf(cluster, files, variables);
  const { hazards } = await cluster.deploy({}, bundle);
  expect(hazards.map(({ message }) => /because of (.*), so anyone/.exec(message)?.[1])).toEqual(cause ? [cause] : []);
  expect((await cluster.plan({}, bundle)).hazards).toEqual([]);
});

test("a deploy without the code keeps the answer, and asks about a variable that the code reads", async () => {
  const cluster = new Cluster();
  const deploySaved = async (variables: Values) => {
    const bundle = await bundleOf(cluster, django(fromVariable), variables);
    return (await cluster.deploy({}, { ...bundle, isSaved: true, debugRules: undefined })).hazards;
  };
  await cluster.deploy({}, await bundleOf(cluster, django(fromVariable)));
  expect(await deploySaved({ DEBUG: "True" })).toHaveLength(1);
  expect(await deploySaved({ DEBUG: "True", A: "1" })).toEqual([]);
  const bundle = await bundleOf(cluster, django(fromVariable), { DEBUG: "True", A: "1" });
  expect((await cluster.plan({}, bundle)).hazards).toEqual([]);
});

test.each([
  ["an app whose record has no rules", undefined, 0],
  ["an app that had debugging off", { web: [] }, 1],
])("a push with DEBUG = True to %s", async (_, debugRules, count) => {
  const cluster = new Cluster();
  const owner = { type: "source", name: "shop" } as const;
  const bundle = { ...(await bundleOf(cluster, django("DEBUG = True"))), owner };
  await cluster.deploy({ source: "shop" }, { ...bundle, debugRules });
  expect((await cluster.plan({}, bundle)).hazards).toHaveLength(count);
});
