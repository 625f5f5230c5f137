/** Finds the hosts to which a container's nginx, Caddy or Apache passes requests. */
import { posix } from "node:path";
import { objectName } from "../../compose/names.ts";
import type { ReadText } from "./container_files.ts";
import type { ImageModel } from "./image_model.ts";

const configurationDirectory = /^\/(etc|usr\/local)\/(nginx|caddy|apache2|httpd)(\/|$)/;

/** The reader cannot list a directory. */
const usualNames = ["nginx.conf", "default.conf", "default.conf.template", "app.conf", "site.conf", "Caddyfile"];

const directive =
  /(?:^|[{;])[ \t]*(?:(?:proxy|fastcgi|uwsgi)_pass|reverse_proxy|php_fastcgi|ProxyPass|server)[ \t]+(?:[/*@]\S*[ \t]+)?(?:\w+:\/\/)?([a-z][\w-]*)(?=[:/;\s]|$)/gm;

export async function upstreamsOf(read: ReadText, image: ImageModel, mountPaths: readonly string[]): Promise<string[]> {
  const copied = image.steps.flatMap((step) =>
    step.type === "copy" ? [step.to, posix.join(step.to, posix.basename(step.from))] : [],
  );
  const paths = [...mountPaths, ...copied]
    .filter((path) => configurationDirectory.test(path))
    .flatMap((path) => [path, ...usualNames.map((name) => posix.join(path, name))]);
  const hosts = new Set<string>();
  for (const path of new Set(paths)) {
    const text = (await read(path))?.replace(/#.*/g, "") ?? "";
    for (const [, host = ""] of text.matchAll(directive))
      if (host !== "localhost" && host !== "unix") hosts.add(objectName(host));
  }
  return [...hosts];
}
