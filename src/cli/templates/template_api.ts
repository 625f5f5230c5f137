/** Sends the requests for templates, and prints their results. */
import {
  type Template,
  type TemplateList,
  type TemplateRepository,
  templateRepositoriesPath,
  templatesPath,
} from "../../apps/templates/protocol.ts";
import type { Cli } from "../cli.ts";
import { printable } from "../output/table.ts";
import { suggestionsFor } from "../suggestions.ts";

export async function listTemplates(cli: Cli, wanted?: string): Promise<TemplateList> {
  const { api } = await cli.session();
  const query = wanted === undefined ? [] : [["name", wanted] as const];
  const list = await api.json({ method: "GET", path: templatesPath, query });
  // Safe cast: the route responds with this type.
  return list as TemplateList;
}

/** Throws if there is no such template, or if it is unusable. */
export async function readTemplate(cli: Cli, name: string): Promise<Template> {
  const { items } = await listTemplates(cli, name);
  const template = items.find((one) => one.name === name);
  if (template?.problem !== undefined) throw new Error(`the template ${name} is unusable: ${template.problem}`);
  if (template !== undefined) return template;
  const ownName = (full: string) => full.slice(full.indexOf("/") + 1);
  const names = items.map((one) => one.name);
  const close = suggestionsFor(ownName(name), names.map(ownName));
  const similar = names.filter((one) => close.includes(ownName(one)) || (name !== "" && one.includes(name)));
  const hint = similar.length === 0 ? "." : `; did you mean ${similar.slice(0, 5).join(" or ")}?`;
  throw new Error(`there is no template ${JSON.stringify(name)}${hint} To list them, run: wherry template list`);
}

export async function callRepositoryApi(cli: Cli, method: "POST" | "DELETE", parts: readonly string[], body?: object) {
  const { api } = await cli.session();
  const path = [templateRepositoriesPath, ...parts.map(encodeURIComponent)].join("/");
  // Safe cast: the routes respond with this type.
  return (await api.json({ method, path, body })) as TemplateRepository;
}

export async function reportRepository(cli: Cli, { name, commit, templateCount, problems }: TemplateRepository) {
  for (const problem of problems) await cli.warn(printable(`warning: ${problem}`));
  const count = `${templateCount} template${templateCount === 1 ? "" : "s"}`;
  await cli.print(
    `${name} has ${count} at commit ${commit.slice(0, 7)}. To list them, run: wherry template list ${name}/`,
  );
}
