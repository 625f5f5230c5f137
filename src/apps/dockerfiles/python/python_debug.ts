/**
 * Writes the module that keeps Flask's and Django's debugging off in a Python image. See "Debugging" in ../DESIGN.md.
 */
import { trueWords } from "../../compose/source_code/exposures.ts";
import { djangoKey } from "../../compose/source_code/frameworks.ts";
import { jsonArray, type Lines, writeFile } from "../recipe/recipe.ts";

export const modulesDirectory = "/opt/venv/wherry";

const common = (variables: readonly string[]) => `
import os, sys
from importlib.machinery import PathFinder
# This is decided before the project runs, because the project may set variables for itself and its child processes.
is_on = any(os.environ.get(name, "").strip().lower() in ${jsonArray(trueWords)} for name in ${jsonArray(variables)})
is_on = os.environ.setdefault("WHERRY_DEBUG", str(is_on)) == "True"
actions = {}
class Finder:
    def find_spec(self, name, path=None, target=None):
        spec = PathFinder.find_spec(name, path) if name in actions else None
        if spec and spec.loader:
            run = spec.loader.exec_module
            def exec_module(module):
                run(module)
                actions[name](module)
            spec.loader.exec_module = exec_module
        return spec
sys.meta_path.insert(0, Finder())
def after_import(name, action):
    actions[name] = action
    if name in sys.modules:
        action(sys.modules[name])
def remove_debugger(module):
    class Unchanged:
        def __init__(self, app, *args, **options):
            self.app = app
            self.trusted_hosts = []
        def __call__(self, environ, start_response):
            return self.app(environ, start_response)
    module.DebuggedApplication = Unchanged
def fix_debug_mode(module):
    module.Flask.debug = property(lambda app: False, lambda app, value: None)
if not is_on:
    after_import("werkzeug.debug", remove_debugger)
    after_import("flask.app", fix_debug_mode)`;

const django = `
# Some statements fail when they run again, such as admin.site.unregister(). The routes do not depend on those.
def run_statements(statements, scope):
    import ast, logging
    for one in statements:
        try:
            if isinstance(one, ast.If):
                is_true = eval(compile(ast.Expression(one.test), scope["__file__"], "eval"), scope)
                run_statements(one.body if is_true else one.orelse, scope)
            else:
                exec(compile(ast.Module([one], []), scope["__file__"], "exec"), scope)
        except Exception as error:
            if "static" in ast.dump(one):
                logging.warning("%s may lack routes for files, because it fails with DEBUG: %r", scope["__name__"], error)
def urlpatterns_with_debug(module):
    import ast, threading
    from django.conf import settings
    class TrueInOneThread:
        thread = threading.get_ident()
        def __bool__(self):
            return self.thread == threading.get_ident()
        def __eq__(self, other):
            return bool(self) == other
    scope = {"__name__": module.__name__, "__package__": module.__package__, "__file__": module.__file__}
    settings.DEBUG = TrueInOneThread()
    try:
        run_statements(ast.parse(module.__loader__.get_source(module.__name__)).body, scope)
    finally:
        settings.DEBUG = False
        TrueInOneThread.thread = None
    return scope.get("urlpatterns", [])
# Of the routes that exist only with DEBUG, those that serve files are kept, each in its place.
def keep_file_routes(module):
    routes = list(getattr(module, "urlpatterns", []))
    for route in routes:
        included = getattr(route, "urlconf_name", None)
        if getattr(included, "__file__", None) and not included.__file__.startswith("/opt/venv/"):
            keep_file_routes(included)
    if "static" not in (module.__loader__.get_source(module.__name__) or ""):
        return
    at = 0
    for route in urlpatterns_with_debug(module):
        later = [repr(one.pattern.regex) for one in routes[at:]]
        view = getattr(getattr(route, "callback", None), "__module__", "")
        if repr(route.pattern.regex) in later:
            at += later.index(repr(route.pattern.regex)) + 1
        elif view in ("django.views.static", "django.contrib.staticfiles.views"):
            if "staticfiles" in view:
                route.default_args["insecure"] = True
            routes.insert(at, route)
            at += 1
    module.urlpatterns = routes
def keep_logging(module):
    module.RequireDebugTrue.filter = lambda self, record: True
# Other settings may have a copy of the key, such as the one that signs tokens.
def replace_key(values, old, new):
    for name, value in values.items():
        if type(value) is dict and name != "__builtins__":
            replace_key(value, old, new)
        elif type(value) is str and value == old:
            values[name] = new
def secure(settings):
    key = settings.get("SECRET_KEY")
    try:
        if isinstance(key, str) and key.startswith("django-insecure-"):
            replace_key(settings, key, os.environ["${djangoKey.name}"] or key)
    except KeyError:
        pass
    had_debug = settings.get("DEBUG")
    if had_debug and is_on:
        return
    settings["DEBUG"] = False
    # The project has run with its own DEBUG, which the callback of Debug Toolbar usually reads.
    if had_debug and "DEBUG_TOOLBAR_CONFIG" in settings:
        settings["DEBUG_TOOLBAR_CONFIG"] = {**settings["DEBUG_TOOLBAR_CONFIG"], "SHOW_TOOLBAR_CALLBACK": lambda request: False}
    if had_debug and settings.get("ROOT_URLCONF"):
        after_import(settings["ROOT_URLCONF"], keep_file_routes)
    # Without DEBUG, Django only sends its tracebacks by mail.
    if not settings.get("LOGGING"):
        handlers = {"stderr": {"class": "logging.StreamHandler", "level": "WARNING"}}
        root = {"handlers": ["stderr"]}
        settings["LOGGING"] = {"version": 1, "disable_existing_loggers": False, "handlers": handlers, "root": root}
    elif had_debug:
        after_import("django.utils.log", keep_logging)
# The owner or the project may choose other settings. If Django is loaded already, it is loading wherry_settings.
def secure_any_settings(module):
    load = module.Settings.__init__
    def load_and_secure(self, name):
        load(self, name)
        if name != "wherry_settings":
            secure(vars(self))
    module.Settings.__init__ = load_and_secure
actions["django.conf"] = secure_any_settings`;

/** `variables` are those with which the owner can turn debugging on. Python runs a .pth file at each start. */
export function debugModuleLines(variables: readonly string[], isDjango: boolean): Lines {
  const code = common(variables) + (isDjango ? django : "");
  const sitePackages = "$(python -c 'import site; print(site.getsitepackages()[0])')";
  return [
    `# Debugging is off${variables.length > 0 ? `, unless the app has ${variables.map((name) => `${name}=1`).join(" or ")}` : ""}.`,
    `RUN mkdir ${modulesDirectory}`,
    writeFile(`${modulesDirectory}/wherry_debug.py`, code.split("\n")),
    writeFile(`${sitePackages}/wherry.pth`, [modulesDirectory, "import wherry_debug"]),
  ];
}
