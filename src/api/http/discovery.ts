import { sha256 } from "@noble/hashes/sha2.js";
import { type AnyKind, apiVersionOf } from "../../kinds/kind.ts";
import type { KindRegistry } from "../../kinds/registry.ts";
import { type ApiGroup, groupsOf, subresourcesOf, verbsOf } from "./api_resources.ts";
import { notAcceptable, parseAccept } from "./codec/negotiate.ts";
import { jsonResponse, pathNotFound } from "./respond.ts";

type AggregatedVersion = "v2" | "v2beta1";

/** The client's preferred discovery format. Plain JSON selects Kubernetes' legacy discovery. */
function negotiateFormat(accept: string | null): AggregatedVersion | "legacy" {
  for (const { type, parameters } of parseAccept(accept)) {
    if (type !== "application/json" && type !== "*/*" && type !== "application/*") continue;
    const { as, g, v } = parameters;
    if (as === undefined) return "legacy";
    if (as === "APIGroupDiscoveryList" && g === "apidiscovery.k8s.io" && (v === "v2" || v === "v2beta1")) return v;
  }
  throw notAcceptable(["application/json"]);
}

/**
 * Serves API discovery in three formats. kubectl 1.30 and later request aggregated discovery v2. Older versions of
 * kubectl request v2beta1 and cannot read v2. `kubectl drain`, `kubectl auth can-i` and some other clients still use
 * legacy discovery.
 */
export class Discovery {
  readonly #kinds: KindRegistry;
  #cache: { readonly generation: number; readonly groups: readonly ApiGroup[] } | undefined;

  constructor(kinds: KindRegistry) {
    this.#kinds = kinds;
  }

  /** The API groups that are served. Cached until a kind is added, changed or removed. */
  get #groups(): readonly ApiGroup[] {
    const { generation } = this.#kinds;
    if (this.#cache?.generation !== generation) this.#cache = { generation, groups: groupsOf(this.#kinds) };
    return this.#cache.groups;
  }

  /** GET /api. `serverAddress` is the host that the client used. */
  core(accept: string | null, serverAddress: string): Response {
    const format = negotiateFormat(accept);
    if (format !== "legacy") return this.#aggregatedResponse(format, (group) => group.name === "");
    const versions = this.#groups.find((group) => group.name === "")?.versions.map(({ version }) => version) ?? [];
    return jsonResponse(200, {
      kind: "APIVersions",
      versions,
      serverAddressByClientCIDRs: [{ clientCIDR: "0.0.0.0/0", serverAddress }],
    });
  }

  /** GET /apis. */
  groups(accept: string | null): Response {
    const format = negotiateFormat(accept);
    if (format !== "legacy") return this.#aggregatedResponse(format, (group) => group.name !== "");
    const groups = this.#groups.filter(({ name }) => name !== "").map(toLegacyApiGroup);
    return jsonResponse(200, { kind: "APIGroupList", apiVersion: "v1", groups });
  }

  /** GET /apis/GROUP. */
  group(name: string): Response {
    const group = this.#groups.find((one) => one.name === name && name !== "");
    if (!group) return pathNotFound();
    return jsonResponse(200, { kind: "APIGroup", apiVersion: "v1", ...toLegacyApiGroup(group) });
  }

  /** GET /api/v1 and /apis/GROUP/VERSION. */
  resources(groupName: string, versionName: string): Response {
    const version = this.#groups
      .find((one) => one.name === groupName)
      ?.versions.find((one) => one.version === versionName);
    if (!version) return pathNotFound();
    return jsonResponse(200, {
      kind: "APIResourceList",
      apiVersion: "v1",
      groupVersion: apiVersionOf(groupName, versionName),
      resources: version.kinds.flatMap(legacyResources),
    });
  }

  /** Returns the kinds in a group version, or undefined if the group version is not served. */
  kindsOf(groupName: string, versionName: string): readonly AnyKind[] | undefined {
    return this.#groups.find((one) => one.name === groupName)?.versions.find((one) => one.version === versionName)
      ?.kinds;
  }

  groupVersions(): { readonly group: string; readonly version: string; readonly kinds: readonly AnyKind[] }[] {
    return this.#groups.flatMap(({ name, versions }) => versions.map((version) => ({ group: name, ...version })));
  }

  #aggregatedResponse(format: AggregatedVersion, isIncluded: (group: ApiGroup) => boolean): Response {
    const items = this.#groups.filter(isIncluded).map(({ name, versions }) => ({
      metadata: name === "" ? { creationTimestamp: null } : { name, creationTimestamp: null },
      versions: versions.map(({ version, kinds }) => ({
        version,
        resources: kinds.map(aggregatedResource),
        freshness: "Current",
      })),
    }));
    return jsonResponse(
      200,
      { kind: "APIGroupDiscoveryList", apiVersion: `apidiscovery.k8s.io/${format}`, metadata: {}, items },
      `application/json;g=apidiscovery.k8s.io;v=${format};as=APIGroupDiscoveryList`,
    );
  }
}

function toLegacyApiGroup({ name, versions }: ApiGroup) {
  const all = versions.map(({ version }) => ({ groupVersion: apiVersionOf(name, version), version }));
  return { name, versions: all, preferredVersion: all[0] };
}

function aggregatedResource(kind: AnyKind) {
  const { group, version } = kind;
  const subresources = subresourcesOf(kind).map((sub) => ({
    subresource: sub.name,
    responseKind: { group: sub.group, version: sub.version, kind: sub.kind },
    verbs: sub.verbs,
  }));
  return {
    resource: kind.plural,
    responseKind: { group, version, kind: kind.kind },
    scope: kind.namespaced ? "Namespaced" : "Cluster",
    singularResource: kind.singular,
    verbs: verbsOf(kind),
    ...(kind.shortNames ? { shortNames: kind.shortNames } : {}),
    ...(kind.categories ? { categories: kind.categories } : {}),
    ...(subresources.length > 0 ? { subresources } : {}),
  };
}

function legacyResources(kind: AnyKind) {
  return [
    {
      name: kind.plural,
      singularName: kind.singular,
      namespaced: kind.namespaced,
      kind: kind.kind,
      verbs: verbsOf(kind),
      ...(kind.shortNames ? { shortNames: kind.shortNames } : {}),
      ...(kind.categories ? { categories: kind.categories } : {}),
      ...(verbsOf(kind).includes("watch") ? { storageVersionHash: storageVersionHash(kind) } : {}),
    },
    ...subresourcesOf(kind).map((sub) => ({
      name: `${kind.plural}/${sub.name}`,
      singularName: "",
      namespaced: kind.namespaced,
      ...(sub.group === kind.group && sub.version === kind.version ? {} : { group: sub.group, version: sub.version }),
      kind: sub.kind,
      verbs: sub.verbs,
    })),
  ];
}

/** A hash that lets storage migrators detect a change of storage version. It matches Kubernetes' value. */
function storageVersionHash({ group, version, kind, versions }: AnyKind): string {
  const stored = versions?.storedVersion ?? apiVersionOf(group, version);
  const text = stored.includes("/") ? `${stored}/${kind}` : `/${stored}/${kind}`;
  return sha256(new TextEncoder().encode(text)).subarray(0, 8).toBase64();
}
