import { expect, test } from "bun:test";
import {
  Cluster,
  dropDeploymentRecords,
  type HazardTestCase,
  hazardsAfter,
  service,
} from "../../check/cluster.test_support.ts";
import { generatedHeading } from "../../compose/source_code/generated_dockerfile.ts";
import { readInThisProcess, resolveBundle } from "../../load/resolve_bundle.ts";
import { generatedLogin } from "../../model/settings/password_hash.ts";
import type { ConversionSettings } from "../../model/settings/schema.ts";

const host = "web=shop.test";
const web = (variables: string) => service("web", `expose: [80], environment: {${variables}}`);
const debugging = { host, services: web("APP_DEBUG: 'true'") };
const published = (port: string) => service("web", `ports: ["${port}"], environment: [APP_DEBUG=1]`);
const asked = ["restriction:debug:web"];

test.each<HazardTestCase>([
  ["debugging on an open domain", [debugging], asked],
  ["debugging without a domain", [{ services: debugging.services }], []],
  ["a published port", [{ services: published("5000:5000") }], asked],
  ["a port at another address", [{ services: published("10.0.0.1:5000:5000") }], asked],
  ["a confirmed port", [{ services: published("5000:5000") }, { services: published("5000:5000") }], []],
  ["a port at 127.0.0.1", [{ services: published("127.0.0.1:5000:5000") }], []],
  [
    "a database that shares the app's variables",
    [
      {
        services: `${service("web", "ports: ['80:80'], depends_on: [db]")}, db: {image: 'postgres:17', environment: [APP_DEBUG=1]}`,
      },
    ],
    [],
  ],
  ["a domain for an app that debugs", [{ services: debugging.services }, debugging], asked],
  ["a variable that may mean anything", [{ host, services: web("DEBUG: 'true', APP_DEBUG: 'false'") }], []],
  ["a confirmed variable", [debugging, debugging, debugging], []],
  ["debugging that comes back", [debugging, { host, services: web("") }, debugging], asked],
  [
    "an env file",
    [{ host, services: service("web", "expose: [80], env_file: a"), files: { a: "FLASK_DEBUG=1\r\n" } }],
    asked,
  ],
  ["a worker", [{ host, services: `${web("")}, ${service("worker", "environment: [APP_DEBUG=1]")}` }], []],
  [
    "a service behind the app's own proxy",
    [
      {
        host,
        services: `${service("web", "expose: [80], depends_on: [php]")}, ${service("php", "environment: [APP_DEBUG=1]")}`,
      },
    ],
    ["restriction:debug:php"],
  ],
  ["an app of an earlier version, in its owner's deploy", [debugging, dropDeploymentRecords, debugging], asked],
])("%s", async (_, scenario, expected) => expect(await hazardsAfter(scenario)).toEqual([...expected]));

type Files = Record<string, string>;

async function bundleOf(cluster: Cluster, texts: Files, settings: Omit<ConversionSettings, "files"> = {}) {
  const files = new Map(Object.entries(texts).map(([path, text]) => [path, { bytes: Buffer.from(text) }]));
  const read = await readInThisProcess({ files, project: "shop", host: "shop.test", ...settings });
  return resolveBundle(cluster.api, read, "shop");
}

const laravel = { "composer.json": '{"require": {"laravel/framework": "^12"}}', artisan: "", "public/index.php": "" };
const django = (settings: string) => ({
  "requirements.txt": "Django",
  "manage.py": 'os.environ.setdefault("DJANGO_SETTINGS_MODULE", "shop.settings")',
  "shop/wsgi.py": "",
  "shop/settings.py": settings,
});
const spring = (properties: string) => ({
  "pom.xml": "<project><parent><groupId>org.springframework.boot</groupId></parent></project>",
  "src/main/resources/application.properties": properties,
});
const heroku = (server: string, rules: string) => ({
  "composer.json": "{}",
  "web/index.php": "",
  Procfile: `web: heroku-php-${server} -C conf/site.conf web/`,
  "conf/site.conf": rules,
});
const rules = ["restriction:rules:web"];
const appDebug = { variables: { APP_DEBUG: "true", APP_KEY: "a" } };
const login = generatedLogin("ann", "secret");

test.each<[string, Files, Omit<ConversionSettings, "files">, string[]]>([
  ["Laravel's variable", laravel, appDebug, asked],
  ["Laravel's variable with any other text", laravel, { variables: { APP_DEBUG: "off", APP_KEY: "a" } }, asked],
  ["a password", laravel, { ...appDebug, passwords: { "*": login } }, []],
  ["an allow-list", laravel, { ...appDebug, allowFrom: { "*": "10.0.0.0/8" } }, []],
  ["an allow-list for everyone", laravel, { ...appDebug, allowFrom: { "*": "0.0.0.0/0" } }, asked],
  [
    "a second, open domain",
    laravel,
    { ...appDebug, domains: { "b.test": "" }, passwords: { "shop.test": login } },
    asked,
  ],
  ["another framework's variable", spring(""), appDebug, []],
  ["Django's DEBUG, which the image turns off", django("DEBUG = True"), {}, []],
  ["Django's DEBUG with the owner's variable", django("DEBUG = True"), { variables: { DEBUG: "True" } }, asked],
  ["a variable of Django's settings", django('DEBUG = env.bool("MY_DEBUG")'), { variables: { MY_DEBUG: "on" } }, asked],
  ["a variable that Django's settings ignore", django("DEBUG = False\r\n"), { variables: { DEBUG: "1" } }, []],
  ["Spring's settings, which the image overrides", spring("spring.h2.console.enabled=true"), {}, []],
  [
    "a variable of Spring's settings",
    spring(`spring.h2.console.enabled=\${H2:true}`),
    { variables: { H2: "true" } },
    asked,
  ],
  ["every endpoint", spring(""), { variables: { MANAGEMENT_ENDPOINTS_WEB_EXPOSURE_INCLUDE: "*" } }, asked],
  ["safe endpoints", spring(""), { variables: { MANAGEMENT_ENDPOINTS_WEB_EXPOSURE_INCLUDE: "health, info" } }, []],
  ["FastAPI's code", { "requirements.txt": "", "main.py": "app = FastAPI(title=name(), debug=True)" }, {}, asked],
  ["Yii's code", { "web/index.php": "defined('YII_DEBUG') or define('YII_DEBUG', true);" }, {}, asked],
  ["a comment in Yii's code", { "web/index.php": "// define('YII_DEBUG', true);" }, {}, []],
  ["the owner's Dockerfile", { Dockerfile: "FROM a\r\nENV A=1 \\\r\n FLASK_DEBUG=1\r\nEXPOSE 80" }, {}, asked],
  ["an earlier stage", { Dockerfile: "FROM a\nENV FLASK_DEBUG 1\nFROM a\nEXPOSE 80" }, {}, []],
  [
    "a saved Dockerfile",
    { Dockerfile: `${generatedHeading}\n# Framework: laravel\nFROM a\nEXPOSE 80` },
    appDebug,
    asked,
  ],
  ["nginx's deny", heroku("nginx", "location /private/ { deny all; }"), {}, rules],
  ["nginx's internal", heroku("nginx", "location /a/ {\r\n\tinternal;\r\n}"), {}, rules],
  ["nginx's login", heroku("nginx", 'auth_basic "staff";'), {}, rules],
  ["Apache's Require", heroku("apache2", "<Location /a>\n  Require all denied\n</Location>"), {}, rules],
  ["rules that deny nothing", heroku("nginx", "# deny all;\nlocation / { try_files $uri /index.php; }"), {}, []],
])("source code with %s", async (_, files, settings, expected) => {
  const cluster = new Cluster();
  const bundle = await bundleOf(cluster, files, settings);
  expect((await cluster.deploy({}, bundle)).hazards.map(({ id }) => id)).toEqual(expected);
  expect((await cluster.plan({}, bundle)).hazards).toEqual([]);
});

const withPort = (port: string, value = 1) => ({
  "compose.yaml": `services: {web: {image: a, ports: ["${port}"], environment: [APP_DEBUG=${value}]}}`,
});

test.each([
  ["5000:5000", []],
  ["0.0.0.0:5000:5000", asked],
])("a new domain with a password beside the port %s", async (port, expected) => {
  const cluster = new Cluster();
  await cluster.deploy({}, await bundleOf(cluster, withPort(port, 0), { host: undefined }));
  const bundle = await bundleOf(cluster, withPort(port), { passwords: { "*": login } });
  expect((await cluster.plan({}, bundle)).hazards.map(({ id }) => id)).toEqual(expected);
});

test.each<[string, Files, Omit<ConversionSettings, "files">]>([
  ["a port", withPort("5000:5000"), { host: undefined }],
  ["a domain", laravel, appDebug],
])(
  "only the owner's deploy asks about debugging that is live at %s, and a rollback never asks",
  async (_, files, settings) => {
    const cluster = new Cluster();
    const bundle = await bundleOf(cluster, files, settings);
    const saved = { ...bundle, isSaved: true };
    expect((await cluster.plan({}, saved)).hazards).toHaveLength(1);
    expect((await cluster.deploy({}, { ...bundle, copyOf: "release" })).hazards).toEqual([]);
    expect((await cluster.deploy({}, saved)).hazards).toEqual([]);
    expect((await cluster.plan({}, bundle)).hazards).toHaveLength(1);
  },
);
