/** Finds the `.env` and `.git` that a container's web server would send from a mounted directory. See DESIGN.md. */
import { posix } from "node:path";
import { containerReader, type MountedFiles } from "./container_files.ts";
import { unknownImage } from "./image_model.ts";
import { configurationDirectory, documentRootsIn, hasRuleFor } from "./web_server.ts";

export interface ServerModel {
  /** The image that the container runs, or that its Dockerfile starts from. */
  readonly image: string;
  readonly commandLine: string;
  readonly configuration: string;
  /** APACHE_DOCUMENT_ROOT, as PHP's images document it. */
  readonly rootVariable: string | undefined;
  readonly mounts: readonly MountedFiles[];
}

/** Each secret, with a file that shows that it is there. */
const secrets = [
  { name: ".env", file: ".env" },
  { name: ".git", file: ".git/HEAD" },
];

const serverImage = /nginx|openresty|caddy|httpd|apache2?\b(?!\/)|static-web-server|(^|\/)wordpress(?!.*(fpm|cli))/;
/** The image `httpd` ignores that file, as other servers do. */
const readsHtaccess = /apache|wordpress/;
const serverCommand = /\b(httpd|nginx|caddy|apache2|http\.server|http-server|php -S)\b/;

/** Returns their paths in the container. */
export async function servedSecretsOf(server: ServerModel): Promise<string[]> {
  const { image, commandLine, configuration } = server;
  if (!serverImage.test(image) && !serverCommand.test(commandLine)) return [];
  // The image's own files have been asked about at the build.
  const read = containerReader(unknownImage, async () => undefined, server.mounts);
  const served: string[] = [];
  for (const root of rootsOf(server)) {
    const htaccess = readsHtaccess.test(image) ? await read(posix.join(root, ".htaccess")) : undefined;
    const rules = `${configuration}\n${htaccess ?? ""}`;
    for (const { name, file } of secrets) {
      const exists = (await read(posix.join(root, file))) !== undefined;
      if (exists && !hasRuleFor(rules.replace(/#.*/g, ""), name)) served.push(posix.join(root, name));
    }
  }
  return [...new Set(served)];
}

/** If nothing names a document root, any mount may be one, because each image has another default. */
function rootsOf({ commandLine, configuration, rootVariable, mounts }: ServerModel): string[] {
  const ofCommand = /\s(?:-h|-t|-d|--directory|--root)[ =](\/\S*)/.exec(commandLine)?.[1];
  const named = [...documentRootsIn(configuration), rootVariable, ofCommand].filter((one) => one !== undefined);
  if (named.length > 0) return named;
  const paths = mounts.map(({ path }) => path).filter((path) => !configurationDirectory.test(path));
  return paths.flatMap((path) => [path, posix.join(path, "html")]);
}
