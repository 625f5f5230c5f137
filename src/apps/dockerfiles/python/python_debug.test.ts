import { afterAll, expect, test } from "bun:test";
import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { dirname, join } from "node:path";
import { generateDockerfile } from "../generate.ts";
import { sourceTreeOf } from "../recipe/source_tree.ts";

type Values = Record<string, string>;

const top = mkdtempSync(join(tmpdir(), "python-debug-"));
afterAll(() => rmSync(top, { recursive: true }));

/** Writes the project and the image's modules into one directory, and returns what the Python code prints there. */
function run(texts: Values, code: string, variables: Values = {}): string {
  const directory = mkdtempSync(join(top, "app-"));
  for (const [path, text] of Object.entries(texts)) {
    mkdirSync(dirname(join(directory, path)), { recursive: true });
    writeFileSync(join(directory, path), text);
  }
  const files = new Map(Object.entries(texts).map(([path, text]) => [path, { bytes: Buffer.from(text) }]));
  const { dockerfile } = generateDockerfile(sourceTreeOf({ files }, "."), {});
  const writes = [...dockerfile.replaceAll("\\\n", "").matchAll(/^RUN (printf .*)>\S*\/(\w+\.py)$/gm)];
  const script = [...writes.map(([, command, name]) => `${command}>${name}`), 'python3 -c "$0"'].join("\n");
  const result = Bun.spawnSync(["sh", "-c", script, `import wherry_debug\n${code}`], {
    cwd: directory,
    env: { PATH: process.env.PATH, ...variables },
  });
  return `${result.stdout}${result.stderr}`.trim();
}

/** The parts of Django that the image's module touches. */
const django = (settings: string, urls = ""): Values => ({
  "requirements.txt": "Django",
  "manage.py": 'os.environ.setdefault("DJANGO_SETTINGS_MODULE", "shop.settings")',
  "shop/wsgi.py": "",
  "shop/settings.py": `import os\nROOT_URLCONF = "shop.urls"\n${settings}`,
  "shop/urls.py": `from django.conf import settings\nfrom django.urls import *\n${urls}`,
  "django/__init__.py": "",
  "django/conf.py": `
import importlib
class Settings:
    def __init__(self, name):
        vars(self).update({key: value for key, value in vars(importlib.import_module(name)).items() if key.isupper()})`,
  "django/urls.py": `
from types import SimpleNamespace as Object
from django.conf import settings
def path(regex, view="shop.views"):
    return Object(pattern=Object(regex=regex), callback=Object(__module__=view))
def static(prefix):
    return [path(prefix, "django.views.static")] if settings.DEBUG else []`,
});

const load = (module = "wherry_settings") =>
  `from django import conf\ns = conf.settings = conf.Settings("${module}")\n`;

test.each<[string, Values, string]>([
  ["DEBUG = True", {}, "False"],
  ["DEBUG = 'RENDER' not in os.environ", {}, "False"],
  ["DEBUG = os.environ.get('DEBUG', True)", { DEBUG: "False" }, "False"],
  ["os.environ['DEBUG'] = '1'\nDEBUG = True", {}, "False"],
  ["DEBUG = False", { DEBUG: "1" }, "False"],
  ["DEBUG = True", { DEBUG: "1" }, "True"],
  ["DEBUG = os.getenv('SHOP_DEBUG') == 'True'", { SHOP_DEBUG: "True" }, "True"],
])("Django with %j and the variables %j has DEBUG = %s, whichever module it loads", (settings, variables, expected) => {
  for (const module of ["wherry_settings", "shop.settings"])
    expect(run(django(settings), `${load(module)}print(s.DEBUG)`, variables)).toBe(expected);
});

test.each<[string, Values, string]>([
  ["django-insecure-a", { WHERRY_SECRET_KEY: "new" }, "new new"],
  ["django-insecure-a", {}, "django-insecure-a django-insecure-a"],
  ["own", { WHERRY_SECRET_KEY: "new" }, "own own"],
])("the key %s with %j becomes %s", (key, variables, expected) => {
  const files = django(`SECRET_KEY = "${key}"\nJWT = {"KEY": SECRET_KEY}`);
  expect(run(files, `${load()}print(s.SECRET_KEY, s.JWT["KEY"])`, variables)).toBe(expected);
});

test.each([
  ["True", 'urlpatterns = [path("a")] + static("media") + [path("rest")]', "a media rest"],
  ["True", 'urlpatterns = []\nif settings.DEBUG:\n    urlpatterns += [path("toolbar")] + static("media")', "media"],
  ["True", 'urlpatterns = [path("a")]', "a"],
  [
    "True",
    'del settings.ROOT_URLCONF\nurlpatterns = []\nif settings.DEBUG:\n    urlpatterns += static("media")',
    "media",
  ],
  ["True", 'urlpatterns = []\nif settings.DEBUG:\n    import no_toolbar\n    urlpatterns += static("media")', "media"],
  ["False", 'urlpatterns = [path("a")] + static("media")', "a"],
])("with DEBUG = %s, the routes %j become %j", (debug, urls, expected) => {
  const code = `${load()}import shop.urls\nprint(*[one.pattern.regex for one in shop.urls.urlpatterns], s.DEBUG)`;
  expect(run(django(`DEBUG = ${debug}`, urls), code)).toBe(`${expected} False`);
});

test.each(["my-site/manage.py", "backend/src/manage.py"])("Django is secured in a project with %s", (path) => {
  const { "manage.py": manage = "", ...files } = django('DEBUG = True\nSECRET_KEY = "django-insecure-a"');
  const project = { ...files, [path]: manage, Procfile: "web: gunicorn shop.wsgi" };
  const code = `${load("shop.settings")}print(s.DEBUG, s.SECRET_KEY)`;
  expect(run(project, code, { WHERRY_SECRET_KEY: "new" })).toBe("False new");
  expect(run(project, code, { DEBUG: "1" })).toBe("True django-insecure-a");
});

test.each<[string, Values, string]>([
  ["DEBUG", {}, "False"],
  ["True", {}, "False"],
  ["DEBUG", { DEBUG: "1" }, "True"],
])("Debug Toolbar, whose callback returns %s, with the variables %j is shown: %s", (result, variables, expected) => {
  const files = django(`DEBUG = True\nDEBUG_TOOLBAR_CONFIG = {"SHOW_TOOLBAR_CALLBACK": lambda request: ${result}}`);
  expect(run(files, `${load()}print(s.DEBUG_TOOLBAR_CONFIG["SHOW_TOOLBAR_CALLBACK"](None))`, variables)).toBe(expected);
});

test("Django's errors reach the log without DEBUG", () => {
  const code = `${load()}import logging.config
logging.getLogger("django").addHandler(logging.NullHandler())
logging.config.dictConfig(s.LOGGING)
logging.getLogger("django.request").error("traceback")`;
  expect(run(django("DEBUG = True"), code)).toBe("traceback");
});

test.each<[Values, string]>([
  [{ FLASK_DEBUG: "0" }, "False page"],
  [{ FLASK_DEBUG: "1" }, "True debugger"],
])("Flask's code cannot turn on debugging, but the owner can: %j", (variables, expected) => {
  const files = {
    "requirements.txt": "Flask",
    "app.py": "",
    "flask/__init__.py": "",
    "flask/app.py": "class Flask: pass",
    "werkzeug/__init__.py": "",
    "werkzeug/debug.py": 'DebuggedApplication = lambda app, evalex: lambda *request: "debugger"',
  };
  const code = `import flask.app, werkzeug.debug
app = flask.app.Flask()
app.debug = True
print(app.debug, werkzeug.debug.DebuggedApplication(lambda *request: "page", evalex=True)({}, None))`;
  expect(run(files, code, variables)).toBe(expected);
});
