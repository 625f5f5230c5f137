import { describe, expect, test } from "bun:test";
import type { Container } from "../../kinds/core/pod/container.ts";
import type { PodSpec } from "../../kinds/core/pod/spec.ts";
import type { Pod } from "../../kinds/core/pod.ts";
import type { Service } from "../../kinds/core/service.ts";
import type { Observed } from "../../kinds/kind.ts";
import { hostsFile, resolvConf } from "../pod/dns_files.ts";
import { volumeFiles } from "../volumes/pod_volumes.ts";
import { sandboxConfig } from "./config.ts";
import { type EnvironmentSources, environmentOf, expand, expandStrict } from "./environment.ts";

const metadata = {
  name: "web",
  namespace: "default",
  uid: "u",
  resourceVersion: "1",
  creationTimestamp: "2026-01-01T00:00:00Z",
};
const podOf = (spec: Partial<PodSpec> = {}): Observed<Pod> => ({
  apiVersion: "v1",
  kind: "Pod",
  metadata: { ...metadata, labels: { app: "web", tier: 'a "b"' } },
  spec: { containers: [], ...spec },
  status: {},
});
const service = (name: string, clusterIP: string): Observed<Service> => ({
  apiVersion: "v1",
  kind: "Service",
  metadata: { ...metadata, name },
  spec: {
    clusterIP,
    ports: [
      { name: "http", port: 80, protocol: "TCP" },
      { name: "dns", port: 53, protocol: "UDP" },
    ],
  },
  status: {},
});
const objectFields = { apiVersion: "v1", metadata };
const sources = (changes: Partial<EnvironmentSources> = {}): EnvironmentSources => ({
  pod: podOf(),
  configMap: (name) =>
    name === "settings" ? { ...objectFields, kind: "ConfigMap", data: { COLOUR: "blue", SIZE: "9" } } : undefined,
  secret: (name) =>
    name === "keys"
      ? { ...objectFields, kind: "Secret", data: { KEY: Buffer.from("hush").toString("base64") } }
      : undefined,
  token: ({ audience = "api" }) => `token for ${audience}`,
  services: [],
  podIp: "10.42.0.2",
  nodeIp: "192.0.2.7",
  allocatable: { cpuMillis: 4000, memoryBytes: 2 ** 30, storageBytes: 2 ** 31 },
  ...changes,
});
const environment = (container: Partial<Container>, environmentSources = sources()) =>
  Object.fromEntries(
    environmentOf({ name: "main", ...container }, environmentSources).map(({ name, value }) => [name, value]),
  );

describe("a container's environment", () => {
  test("expands references only to variables that were defined earlier", () => {
    const variables = new Map([["A", "1"]]);
    expect(expandStrict("$(A)/$$(B)", variables)).toBe("1/$(B)");
    expect(() => expandStrict("$(A)/$(C)/$(B)", variables)).toThrow("missing value for B, C");
    expect(expand("$(A) $$(A) $(B) $A $$ $", variables)).toBe("1 $(A) $(B) $A $ $");
    expect(
      environment({
        env: [
          { name: "FIRST", value: "$(SECOND)" },
          { name: "SECOND", value: "2" },
          { name: "THIRD", value: "$(SECOND)$(SECOND)" },
        ],
      }),
    ).toEqual({ FIRST: "$(SECOND)", SECOND: "2", THIRD: "22" });
  });

  test("imports keys from ConfigMaps and Secrets, with later entries overriding earlier ones", () => {
    expect(
      environment({
        envFrom: [{ configMapRef: { name: "settings" } }, { prefix: "MY_", secretRef: { name: "keys" } }],
        env: [
          { name: "COLOUR", value: "red" },
          { name: "K", valueFrom: { secretKeyRef: { name: "keys", key: "KEY" } } },
          { name: "NONE", valueFrom: { configMapKeyRef: { name: "absent", key: "x", optional: true } } },
        ],
      }),
    ).toEqual({ COLOUR: "red", SIZE: "9", MY_KEY: "hush", K: "hush" });
  });

  test("reports a missing object or key", () => {
    const lookUpKey = (name: string, keyName: string) => () =>
      environment({ env: [{ name: "X", valueFrom: { configMapKeyRef: { name, key: keyName } } }] });
    expect(lookUpKey("absent", "x")).toThrow('configmap "absent" not found');
    expect(lookUpKey("settings", "x")).toThrow("couldn't find key x in ConfigMap default/settings");
    expect(() => environment({ envFrom: [{ secretRef: { name: "absent" } }] })).toThrow('secret "absent" not found');
  });

  test("resolves downward API references to pod fields and container resources", () => {
    const field = (fieldPath: string) => ({ name: fieldPath, valueFrom: { fieldRef: { fieldPath } } });
    expect(
      environment({
        resources: { limits: { cpu: "1500m" }, requests: { memory: "64Mi" } },
        env: [
          field("metadata.name"),
          field("status.podIP"),
          field("status.hostIP"),
          field("metadata.labels['app']"),
          { name: "CPU", valueFrom: { resourceFieldRef: { resource: "limits.cpu" } } },
          { name: "MEMORY", valueFrom: { resourceFieldRef: { resource: "requests.memory", divisor: "1Mi" } } },
          { name: "NODE", valueFrom: { resourceFieldRef: { resource: "limits.memory", divisor: "1Mi" } } },
        ],
      }),
    ).toEqual({
      "metadata.name": "web",
      "status.podIP": "10.42.0.2",
      "status.hostIP": "192.0.2.7",
      "metadata.labels['app']": "web",
      CPU: "2",
      MEMORY: "64",
      NODE: "1024",
    });
  });

  test("has variables for each Service with a cluster IP", () => {
    const services = [service("my-web", "10.43.0.9"), service("headless", "None")];
    const found = environment({}, sources({ services }));
    expect(found).toMatchObject({
      MY_WEB_SERVICE_HOST: "10.43.0.9",
      MY_WEB_SERVICE_PORT: "80",
      MY_WEB_SERVICE_PORT_DNS: "53",
      MY_WEB_PORT: "tcp://10.43.0.9:80",
      MY_WEB_PORT_53_UDP: "udp://10.43.0.9:53",
      MY_WEB_PORT_80_TCP_ADDR: "10.43.0.9",
    });
    expect(Object.keys(found).some((name) => name.startsWith("HEADLESS"))).toBe(false);
  });
});

describe("a volume with content from the API", () => {
  const describeFiles = (files: ReturnType<typeof volumeFiles>) =>
    Object.fromEntries(
      (files ?? []).map(({ path, content, mode }) => [path, `${Buffer.from(content)} ${mode.toString(8)}`]),
    );

  test("has a file for every key, or only for the listed items", () => {
    expect(describeFiles(volumeFiles({ name: "v", configMap: { name: "settings" } }, sources()))).toEqual({
      COLOUR: "blue 644",
      SIZE: "9 644",
    });
    const items = [{ key: "KEY", path: "deep/key", mode: 0o400 }];
    expect(describeFiles(volumeFiles({ name: "v", secret: { secretName: "keys", items } }, sources()))).toEqual({
      "deep/key": "hush 400",
    });
    const labels = { items: [{ path: "labels", fieldRef: { fieldPath: "metadata.labels" } }] };
    expect(
      describeFiles(volumeFiles({ name: "v", projected: { sources: [{ downwardAPI: labels }] } }, sources())),
    ).toEqual({
      labels: 'app="web"\ntier="a \\"b\\"" 644',
    });
  });

  test("is readable by the pod's fsGroup, even if its mode allows only the owner", () => {
    const pod = podOf({ securityContext: { fsGroup: 2000 } });
    const volume = { name: "v", secret: { secretName: "keys", defaultMode: 0o400 } };
    expect(describeFiles(volumeFiles(volume, sources({ pod })))).toEqual({ KEY: "hush 440" });
  });

  test("restricts the service account token to the pod's fsGroup, or to its user if all containers run as the same user", () => {
    const projected = { sources: [{ serviceAccountToken: { path: "token", audience: "vault" } }] };
    const files = (pod: Observed<Pod>) => describeFiles(volumeFiles({ name: "v", projected }, sources({ pod })));
    expect(files(podOf())).toEqual({ token: "token for vault 644" });
    expect(files(podOf({ securityContext: { fsGroup: 2000 } }))).toEqual({ token: "token for vault 640" });
    const owner = (pod: Observed<Pod>) => volumeFiles({ name: "v", projected }, sources({ pod }))?.[0]?.owner;
    const podWithUsers = (...users: (number | undefined)[]) =>
      podOf({
        containers: users.map((runAsUser, at) => ({
          name: `c${at}`,
          image: "x",
          ...(runAsUser === undefined ? {} : { securityContext: { runAsUser } }),
        })),
      });
    expect([files(podWithUsers(1000, 1000)), owner(podWithUsers(1000, 1000))]).toEqual([
      { token: "token for vault 600" },
      1000,
    ]);
    for (const pod of [podWithUsers(1000, 1001), podWithUsers(1000, undefined)])
      expect([files(pod), owner(pod)]).toEqual([{ token: "token for vault 644" }, undefined]);
  });

  test("reports which object or key is missing", () => {
    expect(() => volumeFiles({ name: "v", configMap: { name: "absent" } }, sources())).toThrow(
      'configmap "absent" not found',
    );
    const items = [{ key: "NOPE", path: "x" }];
    expect(() => volumeFiles({ name: "v", configMap: { name: "settings", items } }, sources())).toThrow(
      "references non-existent config key: NOPE",
    );
    expect(volumeFiles({ name: "v", configMap: { name: "absent", optional: true } }, sources())).toEqual([]);
  });
});

describe("a pod's DNS configuration", () => {
  const settings = { clusterDns: "10.43.0.10", clusterDomain: "cluster.local" };
  const nodeResolvConf = "nameserver 192.0.2.53\nsearch example.com.\noptions timeout:2\n";
  const resolvConfFor = (spec: Partial<PodSpec> = {}) => resolvConf(podOf(spec), settings, nodeResolvConf);

  test.each([
    ["search .", ""],
    ["domain .", ""],
    ["search old.example\nsearch .\r", ""],
    ["search a.example . b.example. # from DHCP", " a.example b.example"],
  ])('omits the root domain "." if the host\'s resolv.conf has %j', (line, domains) => {
    const searchLine = (spec: Partial<PodSpec>) =>
      /^search(.*)$/m.exec(resolvConf(podOf(spec), settings, `nameserver 192.0.2.53\n${line}\n`).text)?.[1] ?? "";
    expect(searchLine({})).toBe(` default.svc.cluster.local svc.cluster.local cluster.local${domains}`);
    expect(searchLine({ dnsPolicy: "Default" })).toBe(domains);
    expect(searchLine({ dnsPolicy: "None", dnsConfig: { searches: ["."] } })).toBe(" .");
  });

  test("follows dnsPolicy and dnsConfig", () => {
    const clusterConf =
      "search default.svc.cluster.local svc.cluster.local cluster.local example.com\nnameserver 10.43.0.10\n";
    const nodeConf = "search example.com\nnameserver 192.0.2.53\noptions timeout:2\n";
    expect(resolvConfFor().text).toBe(`${clusterConf}options ndots:5\n`);
    expect(resolvConfFor({ hostNetwork: true, dnsPolicy: "ClusterFirstWithHostNet" }).text).toStartWith(clusterConf);
    expect(resolvConfFor({ hostNetwork: true }).text).toBe(nodeConf);
    expect(resolvConfFor({ dnsPolicy: "Default" }).text).toBe(nodeConf);
    const dnsConfig = { nameservers: ["192.0.2.1"], searches: ["own"], options: [{ name: "ndots", value: "2" }] };
    expect(resolvConfFor({ dnsPolicy: "None", dnsConfig }).text).toBe(
      "search own\nnameserver 192.0.2.1\noptions ndots:2\n",
    );
    expect(resolvConfFor({ dnsConfig }).text).toBe(
      `${clusterConf.replace("example.com", "example.com own")}nameserver 192.0.2.1\noptions ndots:2\n`,
    );
  });

  test("falls back to the cluster DNS if the node's nameserver is on the loopback address", () => {
    const servers = (spec: Partial<PodSpec>) =>
      resolvConf(podOf(spec), settings, "nameserver 127.0.0.1\n").text.replace("nameserver ", "").trim();
    expect(servers({ dnsPolicy: "Default" })).toBe("10.43.0.10");
    expect(servers({ hostNetwork: true })).toBe("127.0.0.1");
  });

  test("is truncated to the resolver's limits for nameservers and search domains, with a warning", () => {
    const withFourServers = resolvConfFor({ dnsConfig: { nameservers: ["192.0.2.1", "192.0.2.2", "192.0.2.3"] } });
    expect(withFourServers.text.match(/nameserver .*/g)).toEqual([
      "nameserver 10.43.0.10",
      "nameserver 192.0.2.1",
      "nameserver 192.0.2.2",
    ]);
    expect(withFourServers.warnings).toEqual([
      "Nameserver limits were exceeded, some nameservers have been omitted, the applied nameserver line is: 10.43.0.10 192.0.2.1 192.0.2.2",
    ]);
    const searches = (length: number) => Array.from({ length: 32 }, (_, n) => `${"s".repeat(length)}${n}.example`);
    const withManyDomains = resolvConfFor({ dnsConfig: { searches: searches(1) } });
    expect(withManyDomains.text.split("\n")[0]?.split(" ")).toHaveLength(1 + 32);
    expect(withManyDomains.warnings).toEqual([
      expect.stringMatching(/^Search Line limits were exceeded, .* s27.example$/),
    ]);
    const withLongDomains = resolvConfFor({ dnsConfig: { searches: searches(60) } });
    expect(withLongDomains.text.split("\n")[0]?.length).toBeLessThan(2048 + 8);
    expect(resolvConfFor({ dnsConfig: { searches: ["s".repeat(254)] } }).warnings).toHaveLength(1);
    expect(resolvConfFor().warnings).toEqual([]);
  });

  test("uses the FQDN as the hostname with setHostnameAsFQDN, and rejects an overlong FQDN", () => {
    const hostname = (spec: Partial<PodSpec>) => sandboxConfig(podOf(spec), 0, undefined, "cluster.local").hostname;
    const withFqdn = { subdomain: "boats", setHostnameAsFQDN: true };
    expect(hostname(withFqdn)).toBe("web.boats.default.svc.cluster.local");
    expect(hostname({ ...withFqdn, hostnameOverride: "own.example.com" })).toBe("own.example.com");
    expect(hostname({ subdomain: "boats" })).toBe("web");
    expect(hostname({ setHostnameAsFQDN: true })).toBe("web");
    expect(() => hostname({ ...withFqdn, subdomain: "a".repeat(40) })).toThrow("is too long (64 characters is the max");
  });

  test("lists the pod's names and IP in /etc/hosts", () => {
    const hosts = hostsFile(podOf({ hostname: "a", subdomain: "b" }), "10.42.0.2", "", "cluster.local");
    expect(hosts).toContain("10.42.0.2\ta.b.default.svc.cluster.local\ta\n");
    const overridden = podOf({ hostnameOverride: "own", subdomain: "b" });
    expect(hostsFile(overridden, "10.42.0.2", "", "cluster.local")).toContain("10.42.0.2\town\n");
    expect(hostsFile(podOf({ hostNetwork: true }), "192.0.2.7", "127.0.0.1 localhost\n", "cluster.local")).toContain(
      "127.0.0.1 localhost\n",
    );
  });
});
