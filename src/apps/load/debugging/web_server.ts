/** Reads the configuration of a container's nginx, Caddy or Apache. */
import { posix } from "node:path";
import { objectName } from "../../compose/project/names.ts";
import type { Upstream } from "../../model/record/debug_rules.ts";
import type { ReadText } from "./container_files.ts";
import type { ImageModel } from "./image_model.ts";

export const configurationDirectory = /^\/(etc|usr\/local)\/(nginx|caddy|apache2|httpd)(\/(?!htdocs|html)|$)/;

/** The reader cannot list a directory. */
const usualNames = ["nginx.conf", "default.conf", "default.conf.template", "app.conf", "site.conf", "Caddyfile"];

/** Returns the configuration that the project brings, without comments. */
export async function configurationOf(
  read: ReadText,
  image: ImageModel,
  mountPaths: readonly string[],
): Promise<string> {
  const copied = image.steps.flatMap((step) =>
    step.type === "copy" ? [step.to, posix.join(step.to, posix.basename(step.from))] : [],
  );
  const paths = [...mountPaths, ...copied]
    .filter((path) => configurationDirectory.test(path))
    .flatMap((path) => [path, ...usualNames.map((name) => posix.join(path, name))]);
  const texts: string[] = [];
  for (const path of new Set(paths)) texts.push((await read(path)) ?? "");
  return texts.join("\n").replace(/#.*/g, "");
}

const upstreamDirective =
  /(?:^|[{;])[ \t]*(?:(?:proxy|fastcgi|uwsgi)_pass|reverse_proxy|php_fastcgi|ProxyPass|server)[ \t]+(?:[/*@]\S*[ \t]+)?(?:\w+:\/\/)?([a-z][\w-]*)(?::(\d+)|(?=[:/;\s]|$))/gm;

/** Returns the hosts and ports to which the server passes requests. */
export function upstreamsIn(configuration: string): Upstream[] {
  return [...configuration.matchAll(upstreamDirective)]
    .filter(([, host]) => host !== "localhost" && host !== "unix")
    .map(([, host = "", port = "80"]) => ({ host: objectName(host), port: Number(port) }));
}

const rootDirective = /(?:^|[{;])[ \t]*(?:root|alias|DocumentRoot)[ \t]+(?:\*[ \t]+)?["']?(\/[^\s"';}]*)/gm;

/** Returns the directories whose files the server sends. */
export const documentRootsIn = (configuration: string): string[] =>
  [...configuration.matchAll(rootDirective)].map(([, path = ""]) => path);

/** A pattern for every name that starts with a dot: `/\.`, `^\.`, `/\.(?!well-known)` or Caddy's `/.*`. */
const everyDotFile = /[/^)]\\\.(?:\(\?!|[.\s"'[]|$)|(?:hide|path)[ \t]+\S*\.\*/m;

/** Whether the configuration has a rule for a file such as ".env". Nobody writes one in order to serve that file. */
export const hasRuleFor = (configuration: string, name: string): boolean =>
  everyDotFile.test(configuration) || new RegExp(`[.(|]${name.slice(1)}\\b`).test(configuration);
