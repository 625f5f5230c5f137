import { expect, test } from "bun:test";
import { Cluster } from "../../check/cluster.test_support.ts";
import { treeBuildFiles } from "../builds/files/build_files.ts";
import { readInThisProcess, resolveBundle } from "../resolve_bundle.ts";
import { examineDebugging } from "./examine.ts";

type Texts = Record<string, string>;

async function bundleOf(cluster: Cluster, keys: string, others: Texts = {}, settings: object = { host: "shop.test" }) {
  const texts = {
    "compose.yaml": `services: {web: {expose: [80], ${keys}}}`,
    "index.html": "hello",
    "public/index.php": "hello",
    ".env": "TOKEN=made-up",
    ".git/HEAD": "ref: refs/heads/main",
    ...others,
  };
  const files = new Map(Object.entries(texts).map(([path, text]) => [path, { bytes: Buffer.from(text) }]));
  const read = await readInThisProcess({ files, paths: ["compose.yaml"], project: "shop", variables: {}, ...settings });
  const bundle = await resolveBundle(cluster.api, read, "shop");
  return { ...bundle, debugRules: await examineDebugging(bundle, read.builds ?? [], { files: treeBuildFiles(files) }) };
}

const mounted = (image: string, path: string) => `image: "${image}", volumes: [".:${path}:ro"]`;
const nginx = mounted("nginx:1.27", "/usr/share/nginx/html");
const apache = mounted("php:8.4-apache", "/var/www/html");
const configured = 'image: nginx, volumes: [".:/app:ro", "./site.conf:/etc/nginx/conf.d/default.conf"]';
const site = (text: string) => ({ "site.conf": `server {\r\n\t${text}\r\n}` });
const htaccess = { ".htaccess": '<FilesMatch "^\\.">\nRequire all denied\n</FilesMatch>' };
const bothIn = (root: string) => `${root}/.env and ${root}/.git`;

test.each<[string, string, Texts, string | undefined]>([
  ["nginx", nginx, {}, bothIn("/usr/share/nginx/html")],
  ["Apache", mounted("httpd:2", "/usr/local/apache2/htdocs"), {}, bothIn("/usr/local/apache2/htdocs")],
  ["Caddy", mounted("caddy", "/usr/share/caddy"), {}, bothIn("/usr/share/caddy")],
  ["PHP with Apache", apache, {}, bothIn("/var/www/html")],
  ["BusyBox", `${mounted("busybox", "/www")}, command: httpd -f -h /www`, {}, bothIn("/www")],
  ["Python", `${mounted("python", "/site")}, command: python -m http.server`, {}, bothIn("/site")],
  ["a built server", 'build: ., volumes: [".:/www:ro"]', { Dockerfile: "FROM nginx AS a\nFROM a" }, bothIn("/www")],
  ["a mounted file", 'image: httpd, volumes: ["./.env:/www/.env"], command: httpd -h /www', {}, "/www/.env"],
  ["a configured root", configured, site("root /app;"), bothIn("/app")],
  ["a rule for other files", configured, site("root /app; location ~ /\\.ht { deny all; }"), bothIn("/app")],
  ["a rule in a comment", configured, site("root /app; # location ~ /\\. { deny all; }"), bothIn("/app")],
  ["a rule for one of them", configured, site("root /app; location ~ /\\.git { deny all; }"), "/app/.env"],
  ["a rule for dot files", configured, site("root /app; location ~ /\\.(?!well-known).* { deny all; }"), undefined],
  ["a rule for both", configured, site("root /app; location ~ /\\.(env|git) { deny all; }"), undefined],
  ["a root below the mount", configured, site("root /app/public;"), undefined],
  [".htaccess", apache, htaccess, undefined],
  [".htaccess for nginx", nginx, htaccess, bothIn("/usr/share/nginx/html")],
  [".htaccess for httpd", mounted("httpd", "/www"), htaccess, bothIn("/www")],
  ["Apache's variable", `${apache}, environment: [APACHE_DOCUMENT_ROOT=/var/www/html/public]`, {}, undefined],
  ["a directory of its own", 'image: nginx, volumes: ["./public:/usr/share/nginx/html:ro"]', {}, undefined],
  ["PHP-FPM", mounted("php:8.4-fpm", "/var/www/html"), {}, undefined],
  ["an app server", `${mounted("node", "/app")}, command: node server.js`, {}, undefined],
  ["a project of Apache's", mounted("apache/superset", "/app"), {}, undefined],
])("a mounted project under %s", async (_, keys, others, paths) => {
  const cluster = new Cluster();
  const bundle = await bundleOf(cluster, keys, others);
  const { hazards } = await cluster.deploy({}, bundle);
  expect(hazards.map(({ message }) => /could download (.*)/.exec(message)?.[1])).toEqual(paths ? [paths] : []);
  expect((await cluster.plan({}, bundle)).hazards).toEqual([]);
});

test("only a site that strangers can reach is asked about, also in a deploy without its files", async () => {
  const cluster = new Cluster();
  const hazardsOf = async (keys: string, settings: object) => {
    const bundle = await bundleOf(cluster, keys, {}, settings);
    const { hazards } = await cluster.plan({}, { ...bundle, isSaved: true, debugRules: undefined });
    return hazards.map(({ id }) => id);
  };
  expect((await cluster.deploy({}, await bundleOf(cluster, nginx, {}, {}))).hazards).toEqual([]);
  expect(await hazardsOf(nginx, { host: "shop.test", allowFrom: { "*": "192.0.2.0/24" } })).toEqual([]);
  expect(await hazardsOf(`${nginx}, ports: ["127.0.0.1:8080:80"]`, {})).toEqual([]);
  expect(await hazardsOf(`${nginx}, ports: ["8080:80"]`, {})).toEqual(["restriction:secrets:web"]);
  expect(await hazardsOf(nginx, { host: "shop.test" })).toEqual(["restriction:secrets:web"]);
});
