/** The aggregation layer: adds extension servers' groups to discovery and OpenAPI, and proxies requests to them. */
import type { Peer, ProtocolSwitch } from "../../env/http.ts";
import type { APIService } from "../../kinds/apiregistration/api_service.ts";
import type { Observed } from "../../kinds/kind.ts";
import { isRecord } from "../../lib/record.ts";
import type { Identity } from "../core.ts";
import { arrayAt, recordAt, stringAt } from "../http/codec/json_value.ts";
import { type AggregatedDefinitions, definitionsOfVersion } from "../http/openapi/v2_aggregated.ts";
import { jsonResponse } from "../http/respond.ts";
import { type ExtensionOptions, fetchExtensionJson, proxyToExtension } from "./extension_server.ts";

export interface AggregatorOptions extends ExtensionOptions {
  /** Returns all current APIServices, including local ones. */
  readonly apiServices: () => readonly Observed<APIService>[];
}

/**
 * How long an extension server's discovery and OpenAPI documents are cached. Failures are cached too, so that a server
 * that is down does not delay every request.
 */
const cacheTtlMs = 10_000;

interface CachedDocument {
  readonly fetchedAt: number;
  /** The Available condition's lastTransitionTime. If it changes, the document is fetched again immediately. */
  readonly availableSince: string | undefined;
  readonly valuePromise: Promise<unknown>;
  /** The last successfully fetched value. */
  lastValue: unknown;
}

export class Aggregator {
  readonly #options: AggregatorOptions;
  readonly #documents = new Map<string, CachedDocument>();

  constructor(options: AggregatorOptions) {
    this.#options = options;
  }

  /** The APIService of the extension server that serves this group version, if any. */
  find(group: string, version: string): Observed<APIService> | undefined {
    return this.#extensionApiServices().find(({ spec }) => spec.group === group && spec.version === version);
  }

  proxy(
    apiService: Observed<APIService>,
    request: Request,
    identity: Identity,
    peer: Peer,
  ): Promise<Response | ProtocolSwitch> {
    return proxyToExtension(this.#options, apiService, request, identity, peer.address);
  }

  /**
   * Adds the extension servers' groups to `localResponse`, which is this server's own response to GET /apis. Both
   * Kubernetes' legacy and the aggregated discovery formats are supported.
   */
  async withGroups(localResponse: Response): Promise<Response> {
    const extensionApiServices = this.#extensionApiServices();
    if (extensionApiServices.length === 0 || localResponse.status !== 200) return localResponse;
    const object: unknown = await localResponse.json();
    if (!isRecord(object)) return localResponse;
    const contentType = localResponse.headers.get("content-type") ?? "application/json";
    if (object.kind === "APIGroupDiscoveryList") {
      const items = [...arrayAt(object, "items")];
      for (const [apiService, version] of await Promise.all(
        extensionApiServices.map((service) => this.#discoveryEntry(service)),
      )) {
        const { group = "" } = apiService.spec;
        const itemIndex = items.findIndex((item) => stringAt(recordAt(item, "metadata"), "name") === group);
        const metadata = { name: group, creationTimestamp: null };
        if (itemIndex < 0) items.push({ metadata, versions: [version] });
        else items[itemIndex] = { metadata, versions: [...arrayAt(items[itemIndex], "versions"), version] };
      }
      return jsonResponse(200, { ...object, items }, contentType);
    }
    const groups = [...arrayAt(object, "groups")];
    for (const name of new Set(extensionApiServices.map(({ spec }) => spec.group ?? ""))) {
      const groupIndex = groups.findIndex((group) => stringAt(group, "name") === name);
      const merged = mergeGroup(name, groupIndex < 0 ? undefined : groups[groupIndex], extensionApiServices);
      if (groupIndex < 0) groups.push(merged);
      else groups[groupIndex] = merged;
    }
    return jsonResponse(200, { ...object, groups }, contentType);
  }

  /**
   * Adds the extension servers' versions to `localResponse`, which is this server's own response to GET /apis/GROUP.
   * That response is a 404 if only extension servers serve the group.
   */
  async withVersions(name: string, localResponse: Response): Promise<Response> {
    const extensionApiServices = this.#extensionApiServices().filter(({ spec }) => spec.group === name);
    if (extensionApiServices.length === 0) return localResponse;
    const group: unknown = localResponse.status === 200 ? await localResponse.json() : undefined;
    return jsonResponse(200, { kind: "APIGroup", apiVersion: "v1", ...mergeGroup(name, group, extensionApiServices) });
  }

  /**
   * Adds the extension servers' documents to the index at /openapi/v3. Servers that have never responded are omitted.
   */
  async withOpenApi(localResponse: Response): Promise<Response> {
    const extensionApiServices = this.#extensionApiServices();
    if (extensionApiServices.length === 0) return localResponse;
    const index: unknown = await localResponse.json();
    const paths: Record<string, unknown> = { ...recordAt(index, "paths") };
    await Promise.all(
      extensionApiServices.map(async (apiService) => {
        const path = `apis/${apiService.spec.group}/${apiService.spec.version}`;
        const indexEntry = recordAt((await this.#fetchDocument(apiService, "/openapi/v3")).value, "paths")[path];
        if (indexEntry !== undefined) paths[path] = indexEntry;
      }),
    );
    return jsonResponse(200, { paths });
  }

  /** Each extension server's OpenAPI v2 definitions. Servers that have never served a v2 document are omitted. */
  async definitions(): Promise<readonly AggregatedDefinitions[]> {
    const definitionsPerServer = await Promise.all(
      this.#extensionApiServices().map(async (apiService) => {
        const { group = "", version = "" } = apiService.spec;
        // Cache only the definitions, because the full document may take megabytes.
        const extract = (document: unknown) => definitionsOfVersion(document, group, version);
        return (await this.#fetchDocument(apiService, "/openapi/v2", extract)).value;
      }),
    );
    return definitionsPerServer.flatMap((definitions) => (isRecord(definitions) ? [definitions] : []));
  }

  /** The APIService that serves the OpenAPI v3 document "apis/GROUP/VERSION". */
  findByDocumentPath(path: string): Observed<APIService> | undefined {
    const [root, group = "", version = "", ...extraSegments] = path.split("/");
    return root === "apis" && extraSegments.length === 0 ? this.find(group, version) : undefined;
  }

  #extensionApiServices(): readonly Observed<APIService>[] {
    const all = this.#options.apiServices();
    return all.some(({ spec }) => spec.service) ? all.filter(({ spec }) => spec.service) : [];
  }

  /**
   * Builds the APIService's entry in aggregated discovery. If the server is unreachable, its last known resources are
   * listed and marked as stale.
   */
  async #discoveryEntry(apiService: Observed<APIService>): Promise<[Observed<APIService>, unknown]> {
    const { group = "", version = "" } = apiService.spec;
    const { value, isFresh } = await this.#fetchDocument(apiService, `/apis/${group}/${version}`);
    const resources = aggregatedResources(group, version, arrayAt(value, "resources"));
    return [apiService, { version, resources, freshness: isFresh ? "Current" : "Stale" }];
  }

  /** Fetches a document through the cache. `extract` selects the part of the document to cache. */
  async #fetchDocument(
    apiService: Observed<APIService>,
    path: string,
    extract: (document: unknown) => unknown = (document) => document,
  ): Promise<{ value: unknown; isFresh: boolean }> {
    const key = `${apiService.metadata.uid} ${path}`;
    const now = this.#options.clock.monotonicMs();
    let cached = this.#documents.get(key);
    const available = apiService.status.conditions?.find(({ type }) => type === "Available");
    // Do not contact a server whose Available condition is False, because that would only delay the response.
    if (available?.status === "False") return { value: cached?.lastValue, isFresh: false };
    const availableSince = available?.lastTransitionTime;
    if (cached === undefined || now - cached.fetchedAt > cacheTtlMs || cached.availableSince !== availableSince) {
      cached = {
        fetchedAt: now,
        availableSince,
        valuePromise: fetchExtensionJson(this.#options, apiService, path).then(extract),
        lastValue: cached?.lastValue,
      };
      cached.valuePromise.catch(() => undefined);
      this.#documents.set(key, cached);
    }
    try {
      cached.lastValue = await cached.valuePromise;
      return { value: cached.lastValue, isFresh: true };
    } catch {
      // Ignore the error, because the APIService's Available condition already reports it to users.
      return { value: cached.lastValue, isFresh: false };
    }
  }
}

function mergeGroup(
  name: string,
  localGroup: unknown,
  extensionApiServices: readonly Observed<APIService>[],
): Record<string, unknown> {
  const extensionVersions = extensionApiServices
    .filter(({ spec }) => spec.group === name)
    .sort((a, b) => b.spec.versionPriority - a.spec.versionPriority)
    .map(({ spec: { version = "" } }) => ({ groupVersion: `${name}/${version}`, version }));
  const versions = [...arrayAt(localGroup, "versions"), ...extensionVersions];
  return { name, versions, preferredVersion: versions[0] };
}

/** Converts an APIResourceList's entries to aggregated discovery, which nests subresources under their resource. */
function aggregatedResources(group: string, version: string, resources: readonly unknown[]): unknown[] {
  const kindOf = (resource: unknown) => ({
    group: stringAt(resource, "group") || group,
    version: stringAt(resource, "version") || version,
    kind: stringAt(resource, "kind"),
  });
  const resourcesWithPaths = resources.map((resource) => ({ resource, path: stringAt(resource, "name").split("/") }));
  return resourcesWithPaths.flatMap(({ resource, path }) => {
    if (path.length !== 1 || !isRecord(resource)) return [];
    const subresources = resourcesWithPaths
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
