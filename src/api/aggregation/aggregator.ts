/** The aggregation layer: adds extension servers' groups to discovery and OpenAPI, and proxies requests to them. */
import type { Peer, ProtocolSwitch } from "../../env/http.ts";
import type { APIService } from "../../kinds/apiregistration/api_service.ts";
import type { Observed } from "../../kinds/kind.ts";
import { isRecord } from "../../lib/record.ts";
import type { Identity } from "../core.ts";
import { arrayAt, recordAt, stringAt } from "../http/codec/json_value.ts";
import { type AggregatedDefinitions, definitionsOfVersion } from "../http/openapi/v2_aggregated.ts";
import { jsonResponse } from "../http/respond.ts";
import { type ExtensionOptions, proxyToExtension, readExtension } from "./extension_server.ts";

export interface AggregatorOptions extends ExtensionOptions {
  /** As they are now: local ones too. */
  readonly apiServices: () => readonly Observed<APIService>[];
}

/** What is known of a server's documents is asked again after this time; one that is away is not waited for by each request. */
const freshMs = 10_000;

interface Known {
  readonly askedAt: number;
  /** Since when it was said to answer: one that is back is asked at once. */
  readonly since: string | undefined;
  readonly asked: Promise<unknown>;
  /** The last good answer. */
  last: unknown;
}

export class Aggregator {
  readonly #options: AggregatorOptions;
  readonly #documents = new Map<string, Known>();

  constructor(options: AggregatorOptions) {
    this.#options = options;
  }

  /** The APIService of another server that answers for this version. */
  find(group: string, version: string): Observed<APIService> | undefined {
    return this.#remote().find(({ spec }) => spec.group === group && spec.version === version);
  }

  ask(
    apiService: Observed<APIService>,
    request: Request,
    identity: Identity,
    peer: Peer,
  ): Promise<Response | ProtocolSwitch> {
    return proxyToExtension(this.#options, apiService, request, identity, peer.address);
  }

  /** `local`, the answer to GET /apis in any of its forms, with the groups of the others. */
  async withGroups(local: Response): Promise<Response> {
    const remote = this.#remote();
    if (remote.length === 0 || local.status !== 200) return local;
    const object: unknown = await local.json();
    if (!isRecord(object)) return local;
    const contentType = local.headers.get("content-type") ?? "application/json";
    if (object.kind === "APIGroupDiscoveryList") {
      const items = [...arrayAt(object, "items")];
      for (const [apiService, version] of await Promise.all(remote.map((one) => this.#discovered(one)))) {
        const { group = "" } = apiService.spec;
        const at = items.findIndex((item) => stringAt(recordAt(item, "metadata"), "name") === group);
        const metadata = { name: group, creationTimestamp: null };
        if (at < 0) items.push({ metadata, versions: [version] });
        else items[at] = { metadata, versions: [...arrayAt(items[at], "versions"), version] };
      }
      return jsonResponse(200, { ...object, items }, contentType);
    }
    const groups = [...arrayAt(object, "groups")];
    for (const name of new Set(remote.map(({ spec }) => spec.group ?? ""))) {
      const at = groups.findIndex((group) => stringAt(group, "name") === name);
      const merged = mergeGroup(name, at < 0 ? undefined : groups[at], remote);
      if (at < 0) groups.push(merged);
      else groups[at] = merged;
    }
    return jsonResponse(200, { ...object, groups }, contentType);
  }

  /** The same of GET /apis/GROUP, which may be a 404 here. */
  async withVersions(name: string, local: Response): Promise<Response> {
    const remote = this.#remote().filter(({ spec }) => spec.group === name);
    if (remote.length === 0) return local;
    const group: unknown = local.status === 200 ? await local.json() : undefined;
    return jsonResponse(200, { kind: "APIGroup", apiVersion: "v1", ...mergeGroup(name, group, remote) });
  }

  /** The same of GET /openapi/v3. What a server does not say in time is left out until it does. */
  async withOpenApi(local: Response): Promise<Response> {
    const remote = this.#remote();
    if (remote.length === 0) return local;
    const index: unknown = await local.json();
    const paths: Record<string, unknown> = { ...recordAt(index, "paths") };
    await Promise.all(
      remote.map(async (apiService) => {
        const path = `apis/${apiService.spec.group}/${apiService.spec.version}`;
        const found = recordAt((await this.#document(apiService, "/openapi/v3")).value, "paths")[path];
        if (found !== undefined) paths[path] = found;
      }),
    );
    return jsonResponse(200, { paths });
  }

  /** What each of the others defines in OpenAPI v2; those that say nothing in time, or know no v2, are left out. */
  async definitions(): Promise<readonly AggregatedDefinitions[]> {
    const found = await Promise.all(
      this.#remote().map(async (apiService) => {
        const { group = "", version = "" } = apiService.spec;
        // The whole document may have megabytes, and is not kept.
        const read = (document: unknown) => definitionsOfVersion(document, group, version);
        return (await this.#document(apiService, "/openapi/v2", read)).value;
      }),
    );
    return found.flatMap((definitions) => (isRecord(definitions) ? [definitions] : []));
  }

  /** The server that has the document "apis/GROUP/VERSION". */
  findDocument(path: string): Observed<APIService> | undefined {
    const [root, group = "", version = "", ...more] = path.split("/");
    return root === "apis" && more.length === 0 ? this.find(group, version) : undefined;
  }

  #remote(): readonly Observed<APIService>[] {
    const all = this.#options.apiServices();
    return all.some(({ spec }) => spec.service) ? all.filter(({ spec }) => spec.service) : [];
  }

  /** Its version in aggregated discovery. A server that is away keeps its resources there, marked as stale. */
  async #discovered(apiService: Observed<APIService>): Promise<[Observed<APIService>, unknown]> {
    const { group = "", version = "" } = apiService.spec;
    const { value, isFresh } = await this.#document(apiService, `/apis/${group}/${version}`);
    const resources = aggregatedResources(group, version, arrayAt(value, "resources"));
    return [apiService, { version, resources, freshness: isFresh ? "Current" : "Stale" }];
  }

  /** `read` takes from it what is worth to be kept. */
  async #document(
    apiService: Observed<APIService>,
    path: string,
    read: (document: unknown) => unknown = (document) => document,
  ): Promise<{ value: unknown; isFresh: boolean }> {
    const key = `${apiService.metadata.uid} ${path}`;
    const now = this.#options.clock.monotonicMs();
    let known = this.#documents.get(key);
    const available = apiService.status.conditions?.find(({ type }) => type === "Available");
    // control/api_service.ts looks after it; who wants discovery need not wait for a server that is known to be away.
    if (available?.status === "False") return { value: known?.last, isFresh: false };
    const since = available?.lastTransitionTime;
    if (known === undefined || now - known.askedAt > freshMs || known.since !== since) {
      known = {
        askedAt: now,
        since,
        asked: readExtension(this.#options, apiService, path).then(read),
        last: known?.last,
      };
      known.asked.catch(() => undefined);
      this.#documents.set(key, known);
    }
    try {
      known.last = await known.asked;
      return { value: known.last, isFresh: true };
    } catch {
      // Its APIService says why.
      return { value: known.last, isFresh: false };
    }
  }
}

function mergeGroup(name: string, local: unknown, remote: readonly Observed<APIService>[]): Record<string, unknown> {
  const added = remote
    .filter(({ spec }) => spec.group === name)
    .sort((a, b) => b.spec.versionPriority - a.spec.versionPriority)
    .map(({ spec: { version = "" } }) => ({ groupVersion: `${name}/${version}`, version }));
  const versions = [...arrayAt(local, "versions"), ...added];
  return { name, versions, preferredVersion: versions[0] };
}

/** An APIResourceList's entries in the form of aggregated discovery, where subresources stand below their resource. */
function aggregatedResources(group: string, version: string, resources: readonly unknown[]): unknown[] {
  const kindOf = (resource: unknown) => ({
    group: stringAt(resource, "group") || group,
    version: stringAt(resource, "version") || version,
    kind: stringAt(resource, "kind"),
  });
  const named = resources.map((resource) => ({ resource, path: stringAt(resource, "name").split("/") }));
  return named.flatMap(({ resource, path }) => {
    if (path.length !== 1 || !isRecord(resource)) return [];
    const subresources = named
      .filter((other) => other.path.length === 2 && other.path[0] === path[0])
      .map((other) => ({
        subresource: other.path[1],
        responseKind: kindOf(other.resource),
        verbs: arrayAt(other.resource, "verbs"),
      }));
    const { shortNames, categories } = resource;
    return [
      {
        resource: path[0],
        responseKind: kindOf(resource),
        scope: resource.namespaced === true ? "Namespaced" : "Cluster",
        singularResource: stringAt(resource, "singularName"),
        verbs: arrayAt(resource, "verbs"),
        ...(shortNames === undefined ? {} : { shortNames }),
        ...(categories === undefined ? {} : { categories }),
        ...(subresources.length > 0 ? { subresources } : {}),
      },
    ];
  });
}
