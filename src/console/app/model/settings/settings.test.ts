import { describe, expect, test } from "bun:test";
import { ingressOf, stored } from "../../../../ingress/objects.test_support.ts";
import type { Service } from "../../../../kinds/core/service.ts";
import type { App } from "../apps.ts";
import { domainProblem, planDomain, portsOf, withoutDomain } from "./domains.ts";
import { decodeValue, encodeValue, keysPatch } from "./entries.ts";
import { planEnvironment, type VariableEdit, variablesOf } from "./environment.ts";
import {
  type Container,
  type ContainerField,
  fieldProblem,
  fieldsPatch,
  stopOrStartPatch,
  volumesSharedDuringRollout,
  type Workload,
} from "./workload.ts";

const projectLabels = { "compose.wherry.io/project": "shop" };
const workloadOf = (container: Container, spec: object = {}): Workload => ({
  spec: { replicas: 1, template: { spec: { containers: [container] } }, ...spec },
});
const containerIn = (patch: object) => (patch as Workload).spec?.template?.spec?.containers[0] ?? { name: "" };
const serviceOf = (name: string, ...ports: number[]) =>
  stored<Service>({ metadata: { name }, spec: { ports: ports.map((port) => ({ port, targetPort: 8000 + port })) } });

function appOf(name: string, overrides: Partial<App> = {}, claims: readonly string[] = []): App {
  const volumes = claims.map((claimName) => ({ name: claimName, persistentVolumeClaim: { claimName } }));
  const base = {
    name,
    uid: name,
    typeName: "deployment",
    namespace: "shop",
    metadata: { name, labels: projectLabels },
  };
  // Safe cast: the code under test reads no other field.
  return { ...base, template: { containers: [], volumes }, pods: [], services: [], ingresses: [], ...overrides } as App;
}

describe("environment", () => {
  const password = { name: "PASSWORD", valueFrom: { secretKeyRef: { name: "db", key: "password" } } };
  const url = { name: "URL", value: "http://$(HOST)/" };
  const web: Container = { name: "web", envFrom: [{ configMapRef: { name: "settings" } }], env: [password, url] };
  const edit = (overrides: Partial<VariableEdit> & Pick<VariableEdit, "name" | "value">): VariableEdit => ({
    container: "web",
    kind: "plain",
    isNew: false,
    ...overrides,
  });
  const plan = (...edits: VariableEdit[]) => planEnvironment({ name: "web", labels: projectLabels }, edits, "x");

  test("variables come from env and envFrom, and a value that cannot be read is undefined", () => {
    const variables = variablesOf(web, ({ name }) =>
      name === "db" ? undefined : { metadata: {}, data: { HOST: "a", URL: "hidden" } },
    );
    expect(variables.map(({ name, kind, value }) => [name, kind, value])).toEqual([
      ["HOST", "ConfigMap", "a"],
      ["PASSWORD", "Secret", undefined],
      ["URL", "expanded", "http://$(HOST)/"],
    ]);
  });

  test("edited values go into a new Secret or ConfigMap, and an override of an envFrom variable is listed first in env", () => {
    const { objects, patch } = plan(
      edit({ name: "PASSWORD", kind: "Secret", entry: password, value: "pé" }),
      edit({ name: "HOST", kind: "ConfigMap", value: "b" }),
    );
    expect(objects).toMatchObject([
      { kind: "Secret", metadata: { name: "web-env-x", labels: projectLabels }, data: { PASSWORD: "cMOp" } },
      { kind: "ConfigMap", data: { HOST: "b" } },
    ]);
    expect(containerIn(patch(workloadOf(web))).env).toEqual([
      { name: "HOST", valueFrom: { configMapKeyRef: { name: "web-env-x", key: "HOST" } } },
      { name: "PASSWORD", valueFrom: { secretKeyRef: { name: "web-env-x", key: "PASSWORD" } } },
      url,
    ]);
  });

  test.each(["pa$$word", "$(HOST)", "a$", "$$$(", ""])("the plain value %j reaches the container as typed", (value) => {
    const changed = containerIn(plan(edit({ name: "A", isNew: true, value })).patch(workloadOf({ name: "web" })));
    expect(variablesOf(changed, () => undefined)).toMatchObject([{ kind: "plain", value }]);
  });

  test("a concurrent change conflicts only if it affects the same variable", () => {
    const { patch } = plan(edit({ name: "URL", entry: url, value: undefined }));
    const other = { name: "OTHER", value: "1" };
    expect(containerIn(patch(workloadOf({ name: "web", env: [url, other] }))).env).toEqual([other]);
    expect(() => patch(workloadOf({ name: "web", env: [{ ...url, value: "theirs" }] }))).toThrow("changed URL");
    expect(() => patch(workloadOf({ name: "renamed" }))).toThrow("the container web");
  });
});

test("a Secret patch contains only the edited keys, and detects concurrent changes to them", () => {
  const base = { metadata: {}, data: { a: "MQ==", b: "Mg==" } };
  const latest = { metadata: { resourceVersion: "7" }, data: { a: "MQ==", b: "Mw==" } };
  expect(
    keysPatch(
      "Secret",
      base,
      latest,
      new Map([
        ["a", undefined],
        ["constructor", "4"],
      ]),
    ),
  ).toEqual({
    metadata: { resourceVersion: "7" },
    data: { a: null, constructor: "NA==" },
  });
  expect(() => keysPatch("Secret", base, latest, new Map([["b", "5"]]))).toThrow("changed b");
  expect([decodeValue("Secret", "/w=="), decodeValue("Secret", encodeValue("Secret", "\uFEFFé"))]).toEqual([
    undefined,
    "\uFEFFé",
  ]);
});

describe("workload", () => {
  test("requests and limits can be set and removed, and a concurrent image change is a conflict", () => {
    const web = workloadOf({ name: "web", image: "a", resources: { limits: { cpu: "1", "example.com/gpu": "1" } } });
    const patch = fieldsPatch(web, [
      { container: "web", field: "limits.cpu", before: "1", value: "" },
      { container: "web", field: "requests.memory", before: "", value: "64Mi" },
    ]);
    expect(containerIn(patch).resources).toEqual({ limits: { "example.com/gpu": "1" }, requests: { memory: "64Mi" } });
    expect(() => fieldsPatch(web, [{ container: "web", field: "image", before: "old", value: "b" }])).toThrow("image");
  });

  test.each([
    ["limits.memory", "512", "less than 6Mi"],
    ["requests.memory", "512m", "less than 6Mi"],
    ["limits.memory", "1GB", "Enter a size"],
    ["requests.cpu", "2", "exceed the limit"],
    ["image", "", "Enter an image"],
  ] as const)("rejects the field %s with the value %j", (field, text, problem) => {
    expect(fieldProblem(field, (one: ContainerField) => (one === field ? text : "1"))).toContain(problem);
  });

  test("a stopped app starts with its previous number of replicas", () => {
    const stopped = stopOrStartPatch(workloadOf({ name: "web" }, { replicas: 3 }), true);
    expect(stopped.spec).toEqual({ replicas: 0 });
    expect(stopOrStartPatch(stopped as Workload, true)).toEqual({});
    expect(stopOrStartPatch(stopped as Workload, false).spec).toEqual({ replicas: 3 });
  });

  test("the old and new pod of a single-replica app share a volume only in a rolling update with maxSurge above 0", () => {
    const spec = {
      containers: [{ name: "db", volumeMounts: [{ name: "a", mountPath: "/a" }] }],
      volumes: [{ name: "a", persistentVolumeClaim: { claimName: "a" } }],
    };
    const sharedVolumeCount = (type: string, maxSurge: string) =>
      volumesSharedDuringRollout({ spec: { template: { spec }, strategy: { type, rollingUpdate: { maxSurge } } } })
        .length;
    expect([
      sharedVolumeCount("RollingUpdate", "25%"),
      sharedVolumeCount("RollingUpdate", "0%"),
      sharedVolumeCount("Recreate", "1"),
    ]).toEqual([1, 0, 0]);
  });
});

describe("domains", () => {
  const services = [serviceOf("web", 80, 443)];
  const ingresses = [ingressOf("web", { paths: [{ host: "a.example.com", to: "web" }] })];
  const app = appOf("web", { services, ingresses });
  const plan = (port: number) =>
    planDomain(
      app,
      { spec: { selector: { matchLabels: { app: "web" } } } },
      { host: "b.example.com", port, tls: "auto" },
      { services, ingresses },
    );

  test("adding a domain reuses a Service that already exposes the port, or else creates a Service", () => {
    expect(plan(8080)).toMatchObject({
      ingress: {
        metadata: { name: "web-2" },
        spec: { rules: [{ http: { paths: [{ backend: { service: { name: "web", port: { number: 80 } } } }] } }] },
      },
    });
    expect(plan(80).service).toBeUndefined();
    expect(plan(3000).service).toMatchObject({ metadata: { name: "web-http" }, spec: { selector: { app: "web" } } });
    expect([
      portsOf(app).defaultPort,
      portsOf(appOf("db", { services: [serviceOf("db", 5432, 9187)] })).defaultPort,
    ]).toEqual([80, undefined]);
  });

  test("no domain is added beside those that a project's settings protect", () => {
    const labels = { "compose.wherry.io/project": "shop" };
    const applied = JSON.stringify({ metadata: { annotations: { "nginx.ingress.kubernetes.io/auth-type": "basic" } } });
    const annotations = { "kubectl.kubernetes.io/last-applied-configuration": applied };
    const guarded = ingresses.map((one) => ({ ...one, metadata: { ...one.metadata, labels, annotations } }));
    const inProject = { ...app, metadata: { ...app.metadata, labels } };
    const domain = { host: "b.example.com", port: 8080, tls: undefined };
    expect(() => planDomain(inProject, {}, domain, { services, ingresses: guarded })).toThrow(
      "would not get the password",
    );
  });

  test("adding a domain to a Compose app adds the port to the app's existing Service", () => {
    const composeService = stored<Service>({
      metadata: { name: "web", annotations: { "wherry.io/all-ports": "true" } },
      spec: {},
    });
    const domain = { host: "b.example.com", port: 3000, tls: undefined };
    const { service, servicePatch } = planDomain({ ...app, services: [composeService] }, {}, domain, {
      services: [composeService],
      ingresses,
    });
    expect([service, servicePatch?.patch.spec.ports.map(({ port }) => port)]).toEqual([undefined, [3000]]);
  });

  test.each(["https://b.example.com", "192.0.2.1", "*.example.com", "a.example.com", ""])(
    "the domain %j is rejected",
    (host) => {
      expect(domainProblem(host, ingresses)).toBeString();
    },
  );

  test("removing a domain leaves the other hosts and the paths of other apps", () => {
    const shared = ingressOf("shared", {
      paths: [
        { host: "a", to: "web" },
        { host: "b", to: "web" },
        { host: "b", path: "/api", to: "api" },
      ],
      tls: [{ hosts: ["a", "b"], secretName: "both" }],
    });
    expect(withoutDomain(app, shared, "a")).toMatchObject({
      rules: [{ host: "b" }, { host: "b" }],
      tls: [{ hosts: ["b"] }],
    });
    expect(withoutDomain(app, shared, "b")).toMatchObject({
      rules: [{ host: "a" }, { host: "b" }],
      tls: [{ hosts: ["a", "b"] }],
    });
    expect(ingresses.map((one) => withoutDomain(app, one, "a.example.com"))).toEqual([undefined]);
  });
});
