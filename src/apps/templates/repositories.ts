/** Stores Git repositories of templates. Each is one Secret, with its credentials and a copy of its templates. */
import { gunzipSync, gzipSync } from "node:zlib";
import { z } from "zod";
import type { Client } from "../../client/client.ts";
import { type RestClient, resourcePath } from "../../client/rest/api_connection.ts";
import { type AnyObject, findObject } from "../../client/rest/object.ts";
import { type Clock, rfc3339 } from "../../env/clock.ts";
import { secretKind } from "../../kinds/core/secret.ts";
import { StatusError } from "../../kinds/meta/status_error.ts";
import { fieldOf } from "../../lib/record.ts";
import { NewSource } from "../sources/definition/source.ts";
import { nameFromUrl } from "../sources/definition/source_text.ts";
import { checkCredentials } from "../sources/definition_change.ts";
import type { Git } from "../sources/git/git.ts";
import { SourceError } from "../sources/git/source_error.ts";
import { builtInTemplates, describeTemplate, StoredTemplate } from "./catalog.ts";
import { coolifyCredit, type TemplateList, type TemplateRepository } from "./protocol.ts";
import { limits, readTemplates } from "./repository_files.ts";

export const NewRepository = NewSource.pick({ url: true, name: true, ref: true, credentials: true });
export type NewRepository = z.infer<typeof NewRepository>;

const StoredRepository = z.object({
  ...NewRepository.omit({ name: true }).shape,
  commit: z.string(),
  fetchedAt: z.string(),
  templates: z.array(StoredTemplate),
});
type StoredRepository = z.infer<typeof StoredRepository>;

export const repositoryNamespace = "kube-system";
const secretType = "wherry.io/template-repository";
const secretPrefix = "wherry-templates-";
const secretKey = "content.json.gz";
/** A Secret holds 1 MiB. */
const maxStoredBytes = 900_000;
const secretPath = (name: string) => resourcePath(secretKind, repositoryNamespace, secretPrefix + name);

const creditOf = (url = "") =>
  /github\.com[/:]coollabsio\/coolify(\.git)?\/?$/i.test(url) ? coolifyCredit : undefined;

/** `api` has the caller's rights. */
export interface RepositoryContext {
  readonly api: RestClient;
  readonly git: Git;
  readonly clock: Clock;
}

/** Only the template `wanted` has its files. A damaged repository is listed with a problem. */
export async function listTemplates(client: Client, wanted: string | null): Promise<Required<TemplateList>> {
  const select = { namespace: repositoryNamespace, fieldSelector: `type=${secretType}` };
  const repositories = (await client.list(secretKind, select)).items.map((secret) => ({
    name: secret.metadata.name.slice(secretPrefix.length),
    stored: parseSecret(secret),
  }));
  const items = [
    ...builtInTemplates.map((template) => describeTemplate(template)),
    ...repositories.flatMap(({ name, stored }) => {
      const credit = creditOf(stored?.url);
      return stored?.templates.map((one) => ({ ...describeTemplate(one, name), credit })) ?? [];
    }),
  ];
  return {
    items: items.map((one) => (one.name === wanted ? one : { ...one, files: undefined })),
    repositories: repositories.map(({ name, stored }) => summaryOf(name, stored)),
  };
}

export async function addRepository(context: RepositoryContext, request: NewRepository, signal: AbortSignal) {
  const { name = nameFromUrl(request.url), ...remote } = request;
  checkCredentials(remote.url, remote.credentials ?? {});
  if (name === "") throw new SourceError("Invalid", "the URL gives the repository no name. Add one with --name");
  if ((await findObject(context.api, secretPath(name))) !== undefined)
    throw new StatusError(409, "AlreadyExists", `there is already a repository ${name}. Refresh it, or use --name`);
  const stored = await fetchRepository(context, remote, signal);
  const body = secretOf({ name: secretPrefix + name }, stored);
  await context.api.json({ method: "POST", path: resourcePath(secretKind, repositoryNamespace), body });
  return summaryOf(name, stored);
}

/** If the fetch fails, the stored templates stay. */
export async function refreshRepository(context: RepositoryContext, name: string, signal: AbortSignal) {
  const secret = await readSecret(context, name);
  const before = parseSecret(secret);
  if (before === undefined) throw new SourceError("Invalid", `${name}: ${damagedText}`);
  const stored = await fetchRepository(context, before, signal);
  await context.api.json({ method: "PUT", path: secretPath(name), body: secretOf(secret.metadata, stored) });
  return summaryOf(name, stored);
}

export async function removeRepository(context: RepositoryContext, name: string): Promise<TemplateRepository> {
  const stored = parseSecret(await readSecret(context, name));
  await context.api.json({ method: "DELETE", path: secretPath(name) });
  return summaryOf(name, stored);
}

async function fetchRepository(
  { git, clock }: RepositoryContext,
  { url, ref, credentials = {} }: Omit<NewRepository, "name">,
  signal: AbortSignal,
): Promise<StoredRepository> {
  const remote = { url, credentials };
  return git.fetch(remote, await git.resolve(remote, ref || undefined, signal), signal, async (fetched) => ({
    url,
    ref,
    credentials,
    commit: fetched.commit.id,
    fetchedAt: rfc3339(clock.now()),
    templates: await readTemplates(fetched),
  }));
}

async function readSecret({ api }: RepositoryContext, name: string): Promise<AnyObject> {
  const secret = NewRepository.shape.name.safeParse(name).success ? await findObject(api, secretPath(name)) : undefined;
  if (secret?.type === secretType) return secret;
  const message = `there is no repository ${JSON.stringify(name)}. To list them, run: wherry template list --repositories`;
  throw new StatusError(404, "NotFound", message);
}

/** JSON's escapes make the content larger than its files. */
const maxContentBytes = 2 * limits.totalBytes;

function secretOf(metadata: AnyObject["metadata"], stored: StoredRepository) {
  const json = Buffer.from(JSON.stringify(stored));
  const content = gzipSync(json);
  if (content.length > maxStoredBytes || json.length > maxContentBytes)
    throw new SourceError(
      "TooLarge",
      `the templates take more than ${maxStoredBytes / 1000} kB compressed. Split them`,
    );
  const data = { [secretKey]: content.toString("base64") };
  return { apiVersion: "v1", kind: "Secret", metadata, type: secretType, data };
}

function parseSecret(secret: unknown): StoredRepository | undefined {
  try {
    const content = Buffer.from(String(fieldOf(secret, "data", secretKey)), "base64");
    return StoredRepository.parse(JSON.parse(gunzipSync(content, { maxOutputLength: maxContentBytes }).toString()));
  } catch {
    return undefined;
  }
}

const damagedText = "its Secret is damaged. Remove the repository, and add it again";

function summaryOf(name: string, stored: StoredRepository | undefined): TemplateRepository {
  const { url = "", ref, commit = "", fetchedAt = "", templates = [] } = stored ?? {};
  const problems = templates.flatMap((one) => (one.problem ? `${name}/${one.name} is unusable: ${one.problem}` : []));
  const templateCount = templates.length - problems.length;
  return {
    name,
    url,
    ref,
    commit,
    fetchedAt,
    templateCount,
    problems: stored ? problems : [`${name}: ${damagedText}`],
  };
}
