/** Tests webhooks and an aggregated API server that run in a pod and are reached through their Service. */
import { afterAll, beforeAll, expect, setDefaultTimeout, test } from "bun:test";
import { pki } from "../../src/env/real/real.test_support.ts";
import { eventually } from "./support/command.ts";
import { NodeUnderTest } from "./support/node_under_test.ts";
import { programImage } from "./support/program_image.ts";

setDefaultTimeout(60_000);

let node: NodeUnderTest;
let caBundle: string;
const service = { namespace: "default", name: "harbour", port: 7443 };

const apply = (...objects: object[]) =>
  node.mustKubectl(["apply", "-f", "-"], {
    input: JSON.stringify({ apiVersion: "v1", kind: "List", items: objects }),
  });

beforeAll(async () => {
  await programImage("extension_server");
  node = await NodeUnderTest.start();
  const ca = await pki.createCa("harbour", 1);
  const { certificatePem, privateKeyPem } = await pki.issue(ca, {
    commonName: "harbour.default.svc",
    dnsNames: ["harbour.default.svc"],
    usages: ["server"],
    validDays: 1,
  });
  caBundle = btoa(ca.certificatePem);
  const labels = { app: "harbour" };
  const container = {
    name: "server",
    image: "wherry-extension-server",
    volumeMounts: [{ name: "certificates", mountPath: "/certificates" }],
    readinessProbe: { httpGet: { scheme: "HTTPS", path: "/readyz", port: 8443 }, periodSeconds: 1 },
  };
  const volumes = [{ name: "certificates", secret: { secretName: "harbour" } }];
  await apply(
    {
      apiVersion: "v1",
      kind: "Secret",
      metadata: { name: "harbour" },
      stringData: { "tls.crt": certificatePem, "tls.key": privateKeyPem },
    },
    {
      apiVersion: "apps/v1",
      kind: "Deployment",
      metadata: { name: "harbour" },
      spec: {
        selector: { matchLabels: labels },
        template: { metadata: { labels }, spec: { containers: [container], volumes } },
      },
    },
    {
      apiVersion: "v1",
      kind: "Service",
      metadata: { name: "harbour" },
      spec: { selector: labels, ports: [{ port: 7443, targetPort: 8443 }] },
    },
  );
  await node.mustKubectl(["rollout", "status", "deployment/harbour", "--timeout=60s"]);
}, 400_000);

afterAll(async () => {
  await node?.destroy();
}, 120_000);

test("an admission webhook denies an object, and denies an attach based on its options", async () => {
  const rule = (operations: string[], resource: string) => ({
    operations,
    apiGroups: [""],
    apiVersions: ["v1"],
    resources: [resource],
  });
  const webhook = {
    name: "admit.harbour.example.com",
    rules: [rule(["CREATE"], "configmaps"), rule(["CONNECT"], "pods/attach")],
    clientConfig: { caBundle, service: { ...service, path: "/admit" } },
    sideEffects: "None",
    admissionReviewVersions: ["v1"],
  };
  const metadata = { name: "harbour" };
  await apply({
    apiVersion: "admissionregistration.k8s.io/v1",
    kind: "ValidatingWebhookConfiguration",
    metadata,
    webhooks: [webhook],
  });
  const createConfigMap = (cargo: string) =>
    node.kubectl(["create", "configmap", cargo, `--from-literal=cargo=${cargo}`]);
  expect((await createConfigMap("gunpowder")).stderr).toContain(
    'admission webhook "admit.harbour.example.com" denied the request: no gunpowder in the harbour',
  );
  expect((await createConfigMap("wool")).code).toBe(0);
  const pod = (await node.mustKubectl(["get", "pods", "-l", "app=harbour", "-o", "name"])).trim();
  const attached = await node.kubectl(["attach", pod, "-i", "-c", "server"]);
  expect(attached.stderr).toContain(`nobody speaks to server in ${pod.replace("pod/", "")}`);
  await node.mustKubectl(["delete", "validatingwebhookconfiguration", "harbour"]);
});

test("a conversion webhook serves objects in a version that they were not written in", async () => {
  const version = (name: string, fields: readonly string[]) => ({
    name,
    served: true,
    storage: name === "v1",
    schema: {
      openAPIV3Schema: {
        type: "object",
        properties: Object.fromEntries(fields.map((field) => [field, { type: "string" }])),
      },
    },
  });
  await apply({
    apiVersion: "apiextensions.k8s.io/v1",
    kind: "CustomResourceDefinition",
    metadata: { name: "berths.harbour.example.com" },
    spec: {
      group: "harbour.example.com",
      scope: "Namespaced",
      names: { plural: "berths", singular: "berth", kind: "Berth" },
      versions: [version("v1", ["place"]), version("v2", ["quay", "number"])],
      conversion: {
        strategy: "Webhook",
        webhook: {
          conversionReviewVersions: ["v1"],
          clientConfig: { caBundle, service: { ...service, path: "/convert" } },
        },
      },
    },
  });
  await node.mustKubectl(["wait", "--for=condition=Established", "crd/berths.harbour.example.com"]);
  const berth = (apiVersion: string, name: string, fields: object) => ({
    apiVersion: `harbour.example.com/${apiVersion}`,
    kind: "Berth",
    metadata: { name },
    ...fields,
  });
  await apply(berth("v1", "old", { place: "east-3" }), berth("v2", "new", { quay: "west", number: "4" }));
  const fieldIn = (apiVersion: string, path: string) =>
    node.mustKubectl(["get", `berths.${apiVersion}.harbour.example.com`, "-o", `jsonpath={.items[*]${path}}`]);
  expect(await fieldIn("v1", ".place")).toBe("west-4 east-3");
  expect(await fieldIn("v2", ".quay")).toBe("west east");
});

test("an aggregated API server appears in discovery, and receives the user's identity", async () => {
  await apply({
    apiVersion: "apiregistration.k8s.io/v1",
    kind: "APIService",
    metadata: { name: "v1.tide.example.com" },
    spec: {
      group: "tide.example.com",
      version: "v1",
      groupPriorityMinimum: 1000,
      versionPriority: 10,
      caBundle,
      service,
    },
  });
  await node.mustKubectl(["wait", "--for=condition=Available", "apiservice/v1.tide.example.com", "--timeout=30s"]);
  await eventually("the resource in discovery", async () =>
    (await node.mustKubectl(["api-resources", "--api-group=tide.example.com", "-o", "name"])).includes("tides"),
  );
  const userPath = "jsonpath={.items[0].metadata.annotations.asked-by}";
  const asJane = ["--as=jane", "--as-group=system:masters"];
  expect(await node.mustKubectl(["get", "tides", "-o", userPath, ...asJane])).toBe("jane");
  expect(await node.mustKubectl(["explain", "tides.metres", "--output=plaintext-openapiv2"])).toContain(
    "Above the chart's zero.",
  );
  await node.mustKubectl(["delete", "apiservice", "v1.tide.example.com"]);
});

const waitFor = (condition: string, object: string) =>
  node.mustKubectl(["wait", `--for=${condition}`, object, "--timeout=100s"], { timeoutMs: 120_000 });
const target = { type: "AverageValue", averageValue: "10" };
const harbour = { apiVersion: "v1", kind: "Service", name: "harbour" };
for (const { name, group, version, metric, replicas } of [
  {
    name: "porters",
    group: "external.metrics.k8s.io",
    version: "v1beta1",
    metric: { type: "External", external: { metric: { name: "crates" }, target } },
    replicas: 3,
  },
  {
    name: "pilots",
    group: "custom.metrics.k8s.io",
    version: "v1beta2",
    metric: { type: "Object", object: { describedObject: harbour, metric: { name: "ships" }, target } },
    replicas: 2,
  },
])
  test(`an autoscaler follows a metric of type ${metric.type} from an aggregated API server`, async () => {
    const labels = { app: name };
    const container = { name: "server", image: "wherry-extension-server", command: ["/bin/false"] };
    await apply({
      apiVersion: "apiregistration.k8s.io/v1",
      kind: "APIService",
      metadata: { name: `${version}.${group}` },
      spec: { group, version, groupPriorityMinimum: 100, versionPriority: 100, caBundle, service },
    });
    await waitFor("condition=Available", `apiservice/${version}.${group}`);
    await apply(
      {
        apiVersion: "apps/v1",
        kind: "Deployment",
        metadata: { name },
        spec: {
          selector: { matchLabels: labels },
          template: { metadata: { labels }, spec: { containers: [container] } },
        },
      },
      {
        apiVersion: "autoscaling/v2",
        kind: "HorizontalPodAutoscaler",
        metadata: { name },
        spec: {
          maxReplicas: 5,
          scaleTargetRef: { apiVersion: "apps/v1", kind: "Deployment", name },
          metrics: [metric],
        },
      },
    );
    await waitFor(`jsonpath={.spec.replicas}=${replicas}`, `deployment/${name}`);
    await eventually("the metric value in the autoscaler's row", async () =>
      / \d+m?\/10 \(avg\) /.test(await node.mustKubectl(["get", "hpa", name, "--no-headers"])),
    );
    await node.mustKubectl(["delete", "hpa,deployment", name]);
  }, 300_000);
