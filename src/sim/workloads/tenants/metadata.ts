/**
 * Generates random annotations and labels for the tenant isolation tests, in which a tenant tries to interfere with the
 * application of another user (`owner`). The keys are either Wherry's own (`registeredKeys`) or those of other ingress
 * controllers (`catalog`).
 */
import { catalog } from "../../../ingress/annotations/catalog.ts";
import { type Key, registeredKeys } from "../../../registry/keys.ts";
import type { SeededRandom } from "../../random.ts";
import { owner } from "./names.ts";

type Entries = Record<string, string>;

export function oneOf<T>(random: SeededRandom, items: readonly T[]): T {
  const item = items[random.below(items.length)];
  if (item === undefined) throw new Error("there is nothing to choose from");
  return item;
}

/** Values to try with any key. Placeholders such as `{namespace}` are later filled in from the owner's application. */
const genericValues = [
  "true",
  "false",
  "0",
  "100",
  "{namespace}",
  "{namespace}/{name}",
  "{host}",
  "{volume}",
  "*",
  "(",
];

/**
 * Returns the key's "family": its prefix and the first word of its name. Keys of one family, such as canary and
 * canary-weight, often take effect only together.
 */
const familyOf = (key: string) => /^[^/]*\/?(auth-tls|[a-z]*)/.exec(key)?.[0] ?? key;

function randomFamilyEntries(
  random: SeededRandom,
  names: readonly string[],
  randomValue: (name: string) => string,
): Entries {
  const first = oneOf(random, names);
  const relatedNames = names.filter((name) => familyOf(name) === familyOf(first) && random.chance(0.5));
  return Object.fromEntries([first, ...relatedNames].map((name) => [name, randomValue(name)]));
}

function randomRegisteredEntries(random: SeededRandom, kind: string, type: Key["type"]): Entries {
  const keysOfType = registeredKeys.filter((key) => key.type === type);
  const keysForKind = keysOfType.filter(({ on }) => on.includes(kind) || on.includes("any object"));
  // Sometimes use a key that is meant for a different resource kind, because a user can put any key on any object.
  const pool = keysForKind.length === 0 || random.chance(0.2) ? keysOfType : keysForKind;
  const entries = randomFamilyEntries(
    random,
    pool.map(({ key }) => key),
    (name) => {
      const examples = pool.find(({ key }) => key === name)?.examples ?? [];
      if (examples.length > 0 && (type === "label" || random.chance(0.95))) return oneOf(random, examples);
      return type === "label" ? "{name}" : oneOf(random, genericValues);
    },
  );
  // A "*" in a registered key stands for a variable part, so replace it with an example.
  return Object.fromEntries(Object.entries(entries).map(([key, value]) => [key.replace("*", "shop_default"), value]));
}

/** Plausible values for Ingress annotations, by the end of the annotation's name. The first match applies. */
const ingressValues: readonly (readonly [name: RegExp, values: readonly string[]])[] = [
  [/secret$|headers$|default-backend$/, ["{namespace}/{name}", "{name}", "missing"]],
  [/weight(-total)?$|limit-|depth$/, ["100", "1"]],
  [/-code$/, ["308"]],
  [
    /(url|signin|page|target|(permanent|temporal)-redirect)$/,
    ["https://{host}/x", `http://{nodeIp}:${owner.nodePort}/`],
  ],
  [/range$|list$/, ["203.0.113.0/24"]],
  [/alias$|host$|domain$/, ["{host}"]],
  [/snippet$/, ["deny all;", "return 403;"]],
  [/auth-type$/, ["basic"]],
  [/verify-client$/, ["on", "optional"]],
  [/root$|path$|prefix$/, ["/elsewhere"]],
  [/timeout$|size$/, ["1"]],
  [/affinity$/, ["cookie"]],
  [/protocol$/, ["HTTPS", "GRPC"]],
];

const ingressAnnotations = catalog.flatMap(({ prefixes: [prefix], rows }) =>
  rows.flatMap(({ names, implemented = false, scope }) =>
    names.map((name) => ({ key: prefix + name, implemented, scope })),
  ),
);

function randomIngressAnnotations(random: SeededRandom): Entries {
  const implemented = ingressAnnotations.filter(({ key, implemented }) => implemented && key.startsWith("nginx."));
  // These annotations affect other Ingresses with the same host.
  const hostWideAnnotations = ingressAnnotations.filter(
    ({ key, scope }) => scope === "host" || /\/(canary|auth-tls|use-regex|app-root|from-to-www)/.test(key),
  );
  const pool = oneOf(random, [ingressAnnotations, implemented, hostWideAnnotations, hostWideAnnotations]);
  return randomFamilyEntries(
    random,
    pool.map(({ key }) => key),
    (key) =>
      oneOf(
        random,
        random.chance(0.05) ? genericValues : (ingressValues.find(([name]) => name.test(key))?.[1] ?? ["true"]),
      ),
  );
}

export function randomMetadata(random: SeededRandom, kind: string): { annotations: Entries; labels: Entries } {
  return {
    annotations: {
      ...(random.chance(0.7) ? randomRegisteredEntries(random, kind, "annotation") : {}),
      ...(kind === "Ingress" && random.chance(0.8) ? randomIngressAnnotations(random) : {}),
    },
    labels: { app: owner.name, ...(random.chance(0.4) ? randomRegisteredEntries(random, kind, "label") : {}) },
  };
}
