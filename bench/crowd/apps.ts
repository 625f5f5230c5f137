/** The five kinds of app, as Compose projects that both Wherry and Docker Compose run. */
import { cpSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { parse, stringify } from "yaml";
import { z } from "zod";
import { root } from "../../test/e2e/support/node_under_test.ts";
import type { Page } from "./visits.ts";

/** By the name in the projects: the image that test/real_apps/images/build.sh builds. */
export const images = {
  "python:3": "python:3",
  "postgres:15": "postgres:15",
  "wordpress:6": "wordpress:6",
  "mariadb:10": "mariadb:10",
  "crowd:wagtail": "crowd:wagtail",
  "crowd:rails": "crowd:rails",
  "nodered/node-red:4.0": "node-red:4.0",
  "gitea/gitea:1.25.4": "gitea:1.25.4",
};

const Service = z.record(z.string(), z.unknown());
const Project = z.looseObject({ services: z.record(z.string(), Service) });
type Project = z.infer<typeof Project>;

interface Kind {
  /** Also the name of its directory in test/fixtures/real_apps. */
  readonly name: string;
  readonly service: string;
  readonly port: number;
  /** The home page contains it. */
  readonly text: string;
  /** Replaces the fixture's Compose file. */
  readonly project?: Project;
  /** A request that the app needs once. */
  readonly install?: Pick<Page, "post" | "text"> & { readonly path: string };
}

const withVolume = (service: object): Project => ({
  services: { web: { restart: "always", volumes: ["data:/data"], ...service } },
  volumes: { data: {} },
});

const wordpressOwner = new URLSearchParams({
  weblog_title: "Logbook",
  user_name: "ada",
  admin_password: "made-for-the-test",
  admin_password2: "made-for-the-test",
  admin_email: "ada@example.com",
});

const kinds: readonly Kind[] = [
  { name: "wagtail", service: "web", port: 8000, text: "edition" },
  {
    name: "wordpress",
    service: "wordpress",
    port: 80,
    text: "Hello world",
    install: {
      path: "wp-admin/install.php?step=2",
      post: { type: "application/x-www-form-urlencoded", body: wordpressOwner.toString() },
      text: "Success",
    },
  },
  {
    name: "rails",
    service: "web",
    port: 3000,
    text: "first",
    project: withVolume({ image: "crowd:rails", environment: { DATABASE_URL: "sqlite3:/data/rails.sqlite3" } }),
  },
  { name: "node-red", service: "node-red", port: 1880, text: "Node-RED" },
  {
    name: "gitea",
    service: "web",
    port: 3000,
    text: "Gitea",
    project: withVolume({ image: "gitea/gitea:1.25.4", environment: { GITEA__security__INSTALL_LOCK: "true" } }),
  },
];

export const kindCount = kinds.length;

export interface App {
  readonly name: string;
  readonly domain: string;
  readonly kind: Kind;
  /** The port that it publishes under Compose, which has no proxy. */
  readonly hostPort: number;
}

/** The kinds take turns, so the first apps of the list are a fair sample. */
export function appsOf(count: number): App[] {
  return Array.from({ length: Math.ceil(count / kindCount) }, () => kinds)
    .flat()
    .slice(0, count)
    .map((kind, index) => {
      const name = `${kind.name}-${Math.floor(index / kindCount) + 1}`;
      return { name, domain: `${name}.home.arpa`, kind, hostPort: 20_000 + index };
    });
}

export function replaceIn(path: string, old: string, replacement: string): void {
  const text = readFileSync(path, "utf8");
  if (!text.includes(old)) throw new Error(`${path} does not contain "${old}"`);
  writeFileSync(path, text.replaceAll(old, replacement));
}

/** Writes the app's files. `overrides` replaces keys of its web service. */
export function writeProject(directory: string, { kind }: App, overrides: object = {}): void {
  cpSync(join(root, "test/fixtures/real_apps", kind.name), directory, { recursive: true });
  const file = join(directory, "compose.yaml");
  const project = kind.project ?? Project.parse(parse(readFileSync(file, "utf8")));
  const web = { ...project.services[kind.service], ports: undefined, expose: [String(kind.port)], ...overrides };
  writeFileSync(file, stringify({ ...project, services: { ...project.services, [kind.service]: web } }));
  if (kind.name === "wagtail") {
    // Wherry shares no build cache between apps, so each copy would be built again.
    replaceIn(file, "build: .", "image: crowd:wagtail");
    replaceIn(join(directory, "mysite/settings.py"), '["wagtail.home', '[".home');
  }
  // WordPress would request its own domain, which no DNS server knows here.
  const noCron = `WORDPRESS_CONFIG_EXTRA: define('DISABLE_WP_CRON', true);\n      WORDPRESS_DB_HOST`;
  if (kind.name === "wordpress") replaceIn(file, "WORDPRESS_DB_HOST", noCron);
}

/** `origin` has the server's address. */
export const homePage = ({ name, domain, kind }: App, origin: string): Page => ({
  app: name,
  url: `${origin}/`,
  domain,
  text: kind.text,
});

/** The form that installs the app, and its submission. */
export function installPages(home: Page, { kind: { install } }: App): { form: Page; submit: Page } | undefined {
  if (install === undefined) return undefined;
  const url = home.url + install.path;
  return {
    form: { ...home, url: url.replace(/\?.*/, ""), text: "" },
    submit: { ...home, url, text: install.text, post: install.post },
  };
}
