/** Writes a generated site as Traefik's own configuration, and in one of the three forms that Wherry reads. */
import { readInThisProcess } from "../../../src/apps/load/resolve_bundle.ts";
import { isRecord } from "../../../src/lib/record.ts";
import type { Site, TestMiddleware, TestRouter } from "./generators.ts";

export interface NamedSite {
  readonly host: string;
  readonly form: Site["form"];
  readonly routers: readonly (Omit<TestRouter, "middlewares"> & {
    name: string;
    rule: string;
    service: string;
    middlewares: string[];
  })[];
  /** Chains list names. */
  readonly middlewares: Readonly<Record<string, TestMiddleware>>;
}

export const services = ["a", "b", "c", "d"];

export function withNames({ form, routers }: Site, id: string): NamedSite {
  const host = `${id}.test`;
  const middlewares: Record<string, TestMiddleware> = {};
  let count = 0;
  const nameOf = (middleware: TestMiddleware): string => {
    const name = `${id}-m${count++}`;
    const inner = middleware.chain?.middlewares as TestMiddleware[] | undefined;
    middlewares[name] = inner ? { chain: { middlewares: inner.map(nameOf) } } : middleware;
    return name;
  };
  const named = routers.map((router, at) => {
    // Without a middleware or a priority, an Ingress's Prefix has Kubernetes' meaning.
    const own =
      form === "IngressRoute" || router.middlewares.length > 0
        ? router.middlewares
        : [{ stripPrefix: { prefixes: ["/none"] } }];
    // A Compose service that only compresses and redirects to HTTPS gets Wherry's own redirect.
    const all = form === "Compose" ? [...own, { stripPrefix: { prefixes: ["/none"] } }] : own;
    const rule = `Host(\`${host}\`) && ${router.isExact ? "Path" : "PathPrefix"}(\`${router.path}\`)`;
    return { ...router, name: `${id}-r${at}`, rule, service: services[at] ?? "", middlewares: all.map(nameOf) };
  });
  return { host, form, routers: named, middlewares };
}

const withLogin = <T>(value: T, address: string): T => JSON.parse(JSON.stringify(value).replaceAll("LOGIN", address));

export function traefikConfiguration(sites: readonly NamedSite[], loginAddress: string) {
  const routers = sites.flatMap((site) => site.routers);
  return {
    routers: Object.fromEntries(
      routers.map(({ name, rule, service, priority, middlewares }) => [
        name,
        { rule, service, priority, ...(middlewares.length > 0 && { middlewares }) },
      ]),
    ),
    middlewares: withLogin(Object.assign({}, ...sites.map(({ middlewares }) => middlewares)), loginAddress),
  };
}

export interface SiteObject {
  readonly kind?: string | undefined;
  readonly [field: string]: unknown;
}

export async function objectsOf(original: NamedSite): Promise<SiteObject[]> {
  const site = withLogin(original, "login");
  if (site.form === "Compose") return composeObjects(site);
  const middlewares = Object.entries(site.middlewares).flatMap(([name, spec]): SiteObject[] => {
    const { users, ...login } = spec.basicAuth ?? {};
    const names = spec.chain?.middlewares as string[] | undefined;
    if (names)
      return [
        {
          kind: "Middleware",
          metadata: { name },
          spec: { chain: { middlewares: names.map((one) => ({ name: one })) } },
        },
      ];
    if (users === undefined) return [{ kind: "Middleware", metadata: { name }, spec }];
    return [
      { kind: "Middleware", metadata: { name }, spec: { basicAuth: { ...login, secret: name } } },
      { kind: "Secret", metadata: { name }, data: { users: btoa(`${users}`) } },
    ];
  });
  if (site.form === "IngressRoute") {
    const routes = site.routers.map(({ rule, priority, service, middlewares }) => ({
      match: rule,
      priority,
      services: [{ name: service, port: 80 }],
      middlewares: middlewares.map((name) => ({ name })),
    }));
    return [...middlewares, { kind: "IngressRoute", metadata: { name: site.host }, spec: { routes } }];
  }
  const ingresses = site.routers.map(({ name, path, isExact, priority, service, middlewares }) => {
    const annotations = {
      "traefik.ingress.kubernetes.io/router.middlewares": middlewares.map((one) => `shop-${one}@kubernetescrd`).join(),
      ...(priority && { "traefik.ingress.kubernetes.io/router.priority": `${priority}` }),
    };
    const paths = [
      { path, pathType: isExact ? "Exact" : "Prefix", backend: { service: { name: service, port: { number: 80 } } } },
    ];
    const spec = { ingressClassName: "traefik", rules: [{ host: site.host, http: { paths } }] };
    return { kind: "Ingress", metadata: { name, annotations }, spec };
  });
  return [...middlewares, ...ingresses];
}

const labelsOf = (prefix: string, value: unknown): [string, string][] =>
  isRecord(value)
    ? Object.entries(value).flatMap(([key, inner]) => labelsOf(`${prefix}.${key}`, inner))
    : value === undefined
      ? []
      : [[prefix, `${value}`.replaceAll("$", "$$$$")]];

async function composeObjects({ host, routers, middlewares }: NamedSite): Promise<SiteObject[]> {
  const entries = routers.map(({ name, rule, priority, service, middlewares: names }, at) => {
    const labels = labelsOf("traefik.http", {
      routers: { [name]: { rule, priority, middlewares: names } },
      services: { [name]: { loadbalancer: { server: { port: 80 } } } },
      middlewares: at === 0 ? middlewares : {},
    });
    return [service, { image: "app", labels: Object.fromEntries(labels) }];
  });
  const bytes = Buffer.from(JSON.stringify({ services: Object.fromEntries(entries) }));
  const { objects, problem } = await readInThisProcess({
    files: new Map([["compose.yaml", { bytes }]]),
    project: "shop",
  });
  if (problem !== undefined) throw new Error(problem);
  // All sites share a namespace.
  return objects.map(({ object }) =>
    object.kind === "Ingress"
      ? { ...object, metadata: { ...object.metadata, name: `${host}-${object.metadata?.name}` } }
      : { ...object },
  );
}
