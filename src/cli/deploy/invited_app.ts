/** Finds the app that an invited person means, if their checkout is not named after it. */
import { posix } from "node:path";
import { builtImagePrefix } from "../../apps/builds/image_name.ts";
import { objectName } from "../../apps/compose/names.ts";
import { readRecord } from "../../apps/deploy/record/store.ts";
import { readSettings } from "../../apps/deploy/settings/saved.ts";
import { readDefinition } from "../../apps/deploy/settings/stored_definition.ts";
import { invitedApps } from "../access/own_role.ts";
import type { Cli } from "../cli.ts";
import type { ProjectDefinition } from "../compose/definition.ts";
import { ask, canAskAboutHazards } from "../hazard_prompt.ts";

const linesOf = (text: string) => text.split("\n").flatMap((line) => line.trim() || []);

/** Returns undefined if the project has the name of one of their apps, or if not exactly one of those fits. */
export async function findInvitedApp(
  cli: Cli,
  directory: string,
  local: ProjectDefinition,
): Promise<string | undefined> {
  const apps = (await invitedApps(cli.session())).filter(
    (one) => (cli.flags.namespace ?? one.namespace) === one.namespace,
  );
  if (apps.some(({ app }) => app === local.name)) return undefined;
  const matches = [];
  for (const { app, namespace, role } of apps) {
    const likeness = role === "deploy" && (await compare(cli, { name: app, namespace }, directory, local));
    if (likeness) matches.push({ app, likeness });
  }
  const [match, second] = matches;
  if (match === undefined || second !== undefined) return undefined;
  // Unrelated projects can look alike. A script means its directory.
  if (match.likeness === "same" || !canAskAboutHazards(cli)) return match.app;
  return /^y(es)?$/i.test(await ask(cli.env.terminal, `Deploy this directory as ${match.app}? [y/N] `))
    ? match.app
    : undefined;
}

async function compare(
  cli: Cli,
  app: { name: string; namespace: string },
  directory: string,
  local: ProjectDefinition,
) {
  const { api } = await cli.session();
  const id = { type: "compose", ...app } as const;
  if ((await readSettings(api, app))?.directories.includes(directory)) return "same";
  const { files = [], paths: [deployedPath = ""] = [] } = (await readDefinition(api, id)) ?? {};
  const [path = ""] = local.paths;
  if (posix.basename(path) !== posix.basename(deployedPath)) return undefined;
  const theirs = linesOf(files.find((one) => one.path === deployedPath)?.text ?? "");
  const mine = linesOf(local.readTexts.get(path) ?? "");
  if (mine.length > 0 && mine.join("\n") === theirs.join("\n")) return "same";
  if (local.fullProject.dockerfile)
    return theirs.filter((line) => mine.includes(line)).length > theirs.length / 2 ? "similar" : undefined;
  const { services = [] } = (await readRecord(api, id)) ?? {};
  const own = Object.entries(local.fullProject.services);
  const isDefined = (service: (typeof services)[number]) =>
    own.some(
      ([name, { build, image }]) =>
        objectName(name) === service.name &&
        (service.image.startsWith(builtImagePrefix)
          ? build !== undefined
          : repositoryOf(String(image)) === repositoryOf(service.image)),
    );
  return services.length > 0 && services.every(isDefined) ? "similar" : undefined;
}

const repositoryOf = (image: string) => image.replace(/(:[^:/@]+)?(@.*)?$/, "");
