/** What users can do with sources. Every method authorizes its caller, and rejects with StatusError or SourceError. */
import { preview } from "../deploy/preview.ts";
import { nameSuffix } from "../env/random.ts";
import { secretKind } from "../kinds/core/secret.ts";
import { isAlreadyExists, isConflict, isNotFound, StatusError } from "../kinds/meta/status_error.ts";
import { equalJson } from "../lib/json/fields.ts";
import { onSources, type SourceContext, type User } from "./context.ts";
import { parseRepositoryUrl } from "./git/repository_url.ts";
import { attemptOf, type Draft, failureOf, loadCommit, newestCommit, requireNoProblems } from "./load_commit.ts";
import { type Credentials, defaultSettings, type NewSource, type SourceChange } from "./source.ts";
import { SourceError } from "./source_error.ts";
import { secretOfSource, sourceSecretType } from "./source_secrets.ts";
import { nameFromUrl } from "./source_text.ts";
import { requireSignature, userToRecord } from "./source_user.ts";
import {
  type Control,
  type Definition,
  encodeValue,
  listStoredSources,
  readStoredSource,
  type StoredSource,
  signedData,
} from "./stored_source.ts";

const maxSources = 200;
const maxVariableBytes = 128 * 1024;

const conflict = (message: string) => new StatusError(409, "Conflict", message, {});
const invalid = (message: string) => new SourceError("Invalid", message);

export class SourceService {
  readonly #context: SourceContext;
  readonly #caller: User;

  constructor(context: SourceContext, caller: User) {
    this.#context = context;
    this.#caller = caller;
  }

  async list(): Promise<StoredSource[]> {
    const all = await listStoredSources(this.#context.client);
    return all.filter(({ definition }) => this.#may("list", definition.namespace));
  }

  async get(name: string, verb = "get"): Promise<StoredSource> {
    const secret = await this.#context.client.get(secretKind, secretOfSource(name)).catch((error: unknown) => {
      if (!isNotFound(error)) throw error;
    });
    const source = secret && readStoredSource(secret);
    // A user without any right to the source does not learn its namespace.
    if (!source || ![verb, "get"].some((each) => this.#may(each, source.definition.namespace, name)))
      throw new StatusError(404, "NotFound", `there is no source "${name}" that you may see. Run: wherry source list`);
    this.#authorize(verb, source.definition.namespace, name);
    return source;
  }

  /** Stores the source only if its newest commit could be applied now. */
  async add(request: NewSource, signal: AbortSignal): Promise<StoredSource> {
    const { client, signingKey } = this.#context;
    const { url, name = nameFromUrl(url), namespace, defaultNamespace = "default" } = request;
    // The files may decide the namespace, but no connection is made for a user who cannot add a source.
    if (namespace !== undefined) this.#authorize("create", namespace);
    else if (name === "" || !this.#may("create", name)) this.#authorize("create", defaultNamespace);
    parseRepositoryUrl(url);
    if (name === "") throw invalid("the URL does not end in a usable name. Give the source a name");
    const others = await listStoredSources(client);
    const taken = new StatusError(409, "AlreadyExists", `a source named ${name} already exists. Choose another name`);
    if (others.some((other) => other.name === name)) throw taken;
    if (others.length >= maxSources) throw conflict(`the cluster already has ${maxSources} sources. Remove one first`);
    const user = await userToRecord(this.#context, this.#caller);
    const empty = { version: 1 as const, namespace, user, credentials: {}, variables: {} };
    const draft = withChange({ ...empty, spec: { ...defaultSettings, url } }, request);
    const definition = await this.#check(name, draft, defaultNamespace, signal);
    const data = { ...signedData(signingKey, name, definition), control: encodeValue({ revision: this.#revision() }) };
    await client.create(secretKind, { metadata: secretOfSource(name), type: sourceSecretType, data }).catch((error) => {
      throw isAlreadyExists(error) ? taken : error;
    });
    return this.get(name, "create");
  }

  /** The caller becomes the source's user. */
  async change(name: string, change: SourceChange, signal: AbortSignal): Promise<StoredSource> {
    const source = await this.get(name, "update");
    requireSignature(this.#context, source);
    const before = source.definition;
    this.#authorize("create", before.namespace);
    const user = await userToRecord(this.#context, this.#caller);
    if (user.name !== before.user.name || user.uid !== before.user.uid) {
      const hasSecrets = Object.keys({ ...before.credentials, ...before.variables }).length > 0;
      const readSecret = { verb: "get", group: "", resource: "secrets", ...secretOfSource(name) };
      if (hasSecrets && !this.#context.isAllowed(user, readSecret))
        throw new SourceError(
          "Forbidden",
          `the source has the credentials or variables of ${before.user.name}, which you may not read. Remove the source, and add it again with your own`,
        );
      if (change.takeOver !== true)
        throw conflict(
          `the source runs with the rights of ${before.user.name}. If you change it, the repository gets your rights instead. To confirm that, use --take-over`,
        );
    }
    const definition = await this.#check(name, withChange({ ...before, user }, change), before.namespace, signal);
    return this.#modify(name, "update", (present) => {
      if (present.uid !== source.uid || !equalJson(present.definition, before))
        throw conflict("the source was changed by another request. Try again");
      return { definition, control: { revision: this.#revision(), pausedBy: present.pausedBy } };
    });
  }

  sync(name: string): Promise<StoredSource> {
    return this.#modify(name, "patch", ({ pausedBy }) => {
      if (pausedBy !== undefined) throw conflict(`the source is paused. Run: wherry source resume ${name}`);
      return { control: { revision: this.#revision() } };
    });
  }

  pause(name: string): Promise<StoredSource> {
    return this.#modify(name, "patch", ({ revision, pausedBy, definition: { user } }) => {
      // Otherwise, pausing again would allow anyone to resume.
      const mayReplace = this.#isAdmin() || this.#caller.name === user.name;
      return { control: { revision, pausedBy: (mayReplace ? undefined : pausedBy) ?? this.#caller.name } };
    });
  }

  /** The source's user may have paused it because the repository can no longer be trusted with their rights. */
  resume(name: string): Promise<StoredSource> {
    return this.#modify(name, "patch", ({ pausedBy, revision, definition: { user } }) => {
      if (pausedBy === undefined) return { control: { revision } };
      if (!this.#isAdmin() && ![user.name, pausedBy].includes(this.#caller.name))
        throw new SourceError("Forbidden", `${pausedBy} paused the source. Ask them or an administrator to resume it`);
      return { control: { revision: this.#revision() } };
    });
  }

  #isAdmin(): boolean {
    return this.#context.isAllowed(this.#caller, { verb: "*", group: "*", resource: "*" });
  }

  async remove(name: string): Promise<StoredSource> {
    const source = await this.get(name, "delete");
    await this.#context.client.delete(secretKind, secretOfSource(name), { preconditions: { uid: source.uid } });
    return source;
  }

  /** Fetches the newest commit and previews it as the caller. Resolves to the definition with its namespace. */
  async #check(name: string, draft: Draft, defaultNamespace: string, signal: AbortSignal): Promise<Definition> {
    const attempt = attemptOf(this.#context, draft, signal);
    try {
      const ref = await newestCommit(this.#context, draft, signal);
      const loaded = await loadCommit(this.#context, attempt, name, draft, ref, defaultNamespace);
      if ("error" in loaded) throw loaded.error;
      const { namespace, project } = loaded.bundle;
      this.#authorize("create", namespace);
      if (project === undefined && Object.keys(draft.variables).length + draft.spec.profiles.length > 0)
        throw invalid("variables and profiles apply only to Compose files, but the path has manifests. Remove them");
      const twin = (await listStoredSources(this.#context.client)).find(
        (other) =>
          other.name !== name &&
          project !== undefined &&
          other.definition.project === project &&
          other.definition.namespace === namespace,
      );
      if (twin !== undefined)
        throw invalid(
          `the source ${twin.name} already deploys the project ${project} to ${namespace}. Use another namespace`,
        );
      requireNoProblems(await preview(attempt, loaded.bundle, {}));
      return { ...draft, namespace, project };
    } catch (error) {
      if (error instanceof StatusError && error.code >= 500) throw error;
      const { reason, message } = failureOf(error, draft);
      throw new SourceError(reason, message);
    }
  }

  /** Retries if the leader stores a status between the read and the write. */
  async #modify(
    name: string,
    verb: string,
    plan: (present: StoredSource) => { readonly control: Control; readonly definition?: Definition },
  ): Promise<StoredSource> {
    const { client, signingKey } = this.#context;
    for (let attempt = 1; ; attempt++) {
      const present = await this.get(name, verb);
      const { control, definition } = plan(present);
      const data = { control: encodeValue(control), ...(definition && signedData(signingKey, name, definition)) };
      const patch = { metadata: { resourceVersion: present.resourceVersion }, data };
      try {
        const secret = await client.patch(secretKind, secretOfSource(name), "application/merge-patch+json", patch);
        return readStoredSource(secret) ?? present;
      } catch (error) {
        if (!isConflict(error) || attempt === 5) throw error;
      }
    }
  }

  #revision(): string {
    return nameSuffix(this.#context.random, 10);
  }

  #may(verb: string, namespace: string, name?: string): boolean {
    return this.#context.isAllowed(this.#caller, onSources(verb, namespace, name));
  }

  #authorize(verb: string, namespace: string, name?: string): void {
    if (!this.#may(verb, namespace, name))
      throw new SourceError(
        "Forbidden",
        `User "${this.#caller.name}" cannot ${verb} resource "sources" in API group "wherry" in the namespace "${namespace}". Ask an administrator for a Role that allows it`,
      );
  }
}

function withChange(before: Draft, change: SourceChange): Draft {
  const { spec } = before;
  const { ref = spec.ref, path = spec.path, profiles = spec.profiles, prune = spec.prune } = change;
  const { intervalSeconds = spec.intervalSeconds } = change;
  const credentials = { ...before.credentials, ...change.credentials };
  checkCredentials(spec.url, credentials);
  const variables = Object.entries({ ...before.variables, ...change.variables }).flatMap(([name, value]) =>
    value === null ? [] : [[name, value] as const],
  );
  if (Buffer.byteLength(JSON.stringify(variables)) > maxVariableBytes)
    throw invalid(`the variables are larger than ${maxVariableBytes / 1024} KiB. Put large values in a Secret`);
  return {
    ...before,
    spec: { url: spec.url, ref, path, profiles, intervalSeconds, prune },
    credentials,
    variables: Object.fromEntries(variables),
  };
}

function checkCredentials(url: string, { username, token, ca, sshKey, knownHosts }: Credentials): void {
  const { transport, host, port } = parseRepositoryUrl(url);
  if (transport === "ssh" && sshKey === undefined)
    throw invalid("an SSH URL requires a deploy key. Give one, or use the https URL if the repository is public");
  if (transport === "ssh" && knownHosts === undefined)
    throw invalid(
      `an SSH URL requires the server's host key. Get it with "ssh-keyscan -p ${port} ${host}", verify it, and give it as the known hosts`,
    );
  if (transport !== "ssh" && (sshKey ?? knownHosts) !== undefined)
    throw invalid("an SSH key and known hosts apply only to an SSH URL");
  if (!transport.startsWith("http") && token !== undefined)
    throw invalid("a token applies only to an https or http URL");
  if (transport !== "https" && ca !== undefined) throw invalid("a CA certificate applies only to an https URL");
  if (username !== undefined && token === undefined) throw invalid("a user name requires a token");
}
