import { describe, expect, test } from "bun:test";
import { readConfig } from "./read_config.ts";
import { ConfigError, NoAddressYet } from "./settings.ts";

function read(argv: string[], environment: Record<string, string> = {}, yaml: unknown = undefined) {
  return readConfig({
    argv,
    environment,
    readYaml: () => yaml,
    hostName: () => "Boat",
    hostAddress: () => "192.0.2.7",
  });
}

describe("readConfig", () => {
  test("fills in the documented defaults and the host's name and address", () => {
    const config = read([]);
    expect(config.dataDir).toBe("/var/lib/wherry");
    expect(config.writeKubeconfig).toBe("/var/lib/wherry/kubeconfig.yaml");
    expect(config.nodeName).toBe("boat");
    expect(config.nodeIp).toBe("192.0.2.7");
    expect(config.httpsListenPort).toBe(6443);
    expect(config.nodePortRange).toEqual({ from: 30000, to: 32767 });
  });

  test("a flag overrides an environment variable, which overrides the configuration file", () => {
    const environment = { WHERRY_HTTPS_LISTEN_PORT: "7000", WHERRY_NODE_NAME: "fromvar" };
    const file = { "https-listen-port": 8000, "node-name": "fromfile", "log-level": "warn" };
    const config = read(["--https-listen-port=6000", "--config", "/etc/w.yaml"], environment, file);
    expect(config.httpsListenPort).toBe(6000);
    expect(config.nodeName).toBe("fromvar");
    expect(config.logLevel).toBe("warn");
  });

  test("the toleration seconds default to 300 and are configurable", () => {
    expect(read([]).tolerationSeconds).toEqual({ notReady: 300, unreachable: 300 });
    const environment = { WHERRY_DEFAULT_UNREACHABLE_TOLERATION_SECONDS: "0" };
    const flag = "--default-not-ready-toleration-seconds";
    expect(read([flag, "30"], environment).tolerationSeconds).toEqual({ notReady: 30, unreachable: 0 });
    const file = { "default-unreachable-toleration-seconds": 45 };
    expect(read(["--config", "/etc/w.yaml"], {}, file).tolerationSeconds).toEqual({ notReady: 300, unreachable: 45 });
    for (const bad of ["-1", "1.5", "30s", " "])
      expect(() => read([`${flag}=${bad}`])).toThrow(`${flag} "${bad}" must be a whole number of seconds`);
  });

  test("an unknown flag gets a suggestion", () => {
    expect(() => read(["--data-dri", "/x"])).toThrow(
      new ConfigError('unknown setting --data-dri; did you mean "data-dir"? (see wherry up --help)'),
    );
  });

  test("the error for an invalid value names its source and the expected form", () => {
    expect(() => read(["--https-listen-port", "70000"])).toThrow(
      new ConfigError('--https-listen-port "70000" must be at most 65535'),
    );
    expect(() => read([], { WHERRY_CLUSTER_CIDR: "10.42.0.1/16" })).toThrow(
      /^WHERRY_CLUSTER_CIDR "10.42.0.1\/16" must be/,
    );
  });

  test("the port of --server defaults to 6443", () => {
    const server = (url: string) => read(["--server", url, "--token", "0123456789abcdef"]).server;
    expect(server("https://192.0.2.7")).toBe("https://192.0.2.7:6443");
    expect(server("https://boat.example.com/")).toBe("https://boat.example.com:6443");
    expect(server("https://[2001:db8::7]")).toBe("https://[2001:db8::7]:6443");
    expect(server("https://192.0.2.7:443")).toBe("https://192.0.2.7:443");
    expect(server("https://[2001:db8::7]:7443/")).toBe("https://[2001:db8::7]:7443");
  });

  test("--recover accepts only snapshot and majority", () => {
    expect(read(["--recover", "snapshot"]).recover).toBe("snapshot");
    expect(read(["--recover", "majority"]).recover).toBe("majority");
    expect(read([]).recover).toBeUndefined();
    expect(() => read(["--recover=all"])).toThrow('--recover "all" must be snapshot or majority');
  });

  test("conflicting ports are rejected", () => {
    expect(() => read(["--etcd-port", "2380"])).toThrow("peer-port and etcd-port are both 2380");
    expect(() => read(["--peer-port", "6443"])).toThrow("https-listen-port and peer-port are both 6443");
    expect(() => read(["--https-listen-port", "30443"])).toThrow(
      "https-listen-port 30443 is within service-node-port-range 30000-32767: a NodePort Service could take the port",
    );
    // The peer port is unused with an external etcd.
    const etcd = ["--datastore-endpoint", "https://192.0.2.1:2379"];
    expect(read([...etcd, "--https-listen-port", "2380"]).httpsListenPort).toBe(2380);
  });

  test("--datastore-endpoint configures an external etcd and conflicts with the embedded store's flags", () => {
    expect(read([]).datastore).toBeUndefined();
    const urls = "https://192.0.2.1:2379,https://192.0.2.2:2379/";
    const files = ["--datastore-cafile", "/ca", "--datastore-certfile", "/crt", "--datastore-keyfile", "/key"];
    expect(read(["--datastore-endpoint", urls, ...files]).datastore).toEqual({
      endpoints: ["https://192.0.2.1:2379", "https://192.0.2.2:2379"],
      caFile: "/ca",
      certFile: "/crt",
      keyFile: "/key",
    });
    const file = { "datastore-endpoint": ["http://192.0.2.1:2379"] };
    expect(read(["--config", "/w.yaml"], {}, file).datastore?.endpoints).toEqual(["http://192.0.2.1:2379"]);
    expect(read([], { WHERRY_DATASTORE_ENDPOINT: "http://h:1" }).datastore?.endpoints).toEqual(["http://h:1"]);

    const expectError = (flags: string[], message: string | RegExp) => expect(() => read(flags)).toThrow(message);
    const etcd = ["--datastore-endpoint", "https://192.0.2.1:2379"];
    expectError(["--datastore-endpoint", "192.0.2.1:2379"], "must be URLs such as https://192.0.2.7:2379");
    expectError(["--datastore-endpoint", "etcd://192.0.2.1"], "must be URLs such as https://192.0.2.7:2379");
    expectError(["--datastore-endpoint", "https://192.0.2.1"], "must be URLs such as https://192.0.2.7:2379");
    expectError(["--datastore-endpoint", ","], "must name at least one URL");
    expectError(["--datastore-endpoint", "http://a:1,https://b:1"], "use the same scheme for all");
    expectError(["--datastore-cafile", "/ca"], "--datastore-cafile requires --datastore-endpoint");
    expectError([...etcd, "--datastore-keyfile", "/key"], "must be set together");
    expectError(["--datastore-endpoint", "http://a:1", "--datastore-cafile", "/ca"], "requires https");
    expectError([...etcd, "--server", "https://192.0.2.1:6443"], "--server cannot be used with --datastore-endpoint");
    expectError([...etcd, "--etcd-port", "2379"], "--etcd-port cannot be used with --datastore-endpoint");
    expectError([...etcd, "--recover", "snapshot"], "--recover cannot be used with --datastore-endpoint");
    expectError([...etcd, "--store-reads", "lease"], "--store-reads cannot be used with --datastore-endpoint");
  });

  test("the etcd port is off by default", () => {
    expect(read([]).etcdPort).toBeUndefined();
    expect(read(["--etcd-port", "2379"]).etcdPort).toBe(2379);
    expect(() => read(["--etcd-port", "0"])).toThrow('--etcd-port "0" must be at least 1');
  });

  test("--disable accepts a comma-separated list, and can be repeated", () => {
    expect(read(["--disable", "kubelet,proxy"]).disable).toEqual(["kubelet", "proxy"]);
    expect(read(["--disable", "kubelet", "--disable=proxy"]).disable).toEqual(["kubelet", "proxy"]);
    expect(() => read(["--disable", "kublet"])).toThrow(/must be one or more of/);
  });

  test("--cluster-dns defaults to the tenth address of the Service CIDR, and must be in that CIDR", () => {
    expect(read([]).clusterDns).toBe("10.43.0.10");
    expect(read(["--service-cidr", "10.96.0.0/12"]).clusterDns).toBe("10.96.0.10");
    expect(read(["--cluster-dns", "10.43.7.7"]).clusterDns).toBe("10.43.7.7");
    for (const address of ["10.44.0.10", "10.43.0.1", "10.43.0.0"])
      expect(() => read(["--cluster-dns", address])).toThrow(`--cluster-dns ${address} cannot be the DNS server's`);
  });

  test("--dns-forward maps zones to servers, as a flag or as a variable", () => {
    const forwards = [
      { zone: "corp.example", servers: ["192.0.2.53:53"] },
      { zone: ".", servers: ["192.0.2.54:5353"] },
    ];
    const flagValues = ["Corp.example=192.0.2.53", ".=192.0.2.54:5353"];
    expect(read(flagValues.flatMap((zone) => ["--dns-forward", zone])).dnsForward).toEqual(forwards);
    expect(read([], { WHERRY_DNS_FORWARD: flagValues.join(",") }).dnsForward).toEqual(forwards);
    for (const wrong of ["corp.example", "corp.example=dns.corp", "a b=192.0.2.1", "=192.0.2.1", "a=192.0.2.1:0"])
      expect(() => read(["--dns-forward", wrong])).toThrow("must be ZONE=IP or ZONE=IP:PORT");
  });

  test("--load-balancer-pool accepts ranges and CIDRs that do not overlap the cluster's networks", () => {
    const poolOf = (...flags: string[]) => read(flags).loadBalancerPool?.toString();
    expect(poolOf()).toBeUndefined();
    const ranges = ["192.0.2.100-192.0.2.120", "192.0.2.128/28"];
    expect(poolOf("--load-balancer-pool", ranges.join(","))).toBe(ranges.join(","));
    expect(poolOf(...ranges.flatMap((part) => ["--load-balancer-pool", part]))).toBe(ranges.join(","));
    expect(() => poolOf("--load-balancer-pool", "192.0.2.9-192.0.2.1")).toThrow("must be ranges or networks of IPv4");
    expect(() => poolOf("--load-balancer-pool", "10.43.9.0/24")).toThrow("overlaps service-cidr 10.43.0.0/16");
  });

  test("the OIDC settings are parsed and validated", () => {
    const flags = ["--oidc-issuer-url=https://id.example.com", "--oidc-client-id=wherry", "--oidc-groups-claim=groups"];
    expect(read(flags).oidc).toMatchObject({ usernameClaim: "sub", groupsClaim: "groups", groupsPrefix: "" });
    expect(read([]).oidc).toBeUndefined();
    const secretFileFlag = "--oidc-client-secret-file=/etc/secret";
    const secretEnvironment = { WHERRY_OIDC_CLIENT_SECRET: "hunter2" };
    expect(read([...flags, secretFileFlag]).oidcClientSecret).toEqual({ file: "/etc/secret" });
    expect(read(flags, secretEnvironment).oidcClientSecret).toEqual({ value: "hunter2" });
    expect(() => read([...flags, secretFileFlag], secretEnvironment)).toThrow("set only one of them");
    expect(() => read([], secretEnvironment)).toThrow("WHERRY_OIDC_CLIENT_SECRET requires --oidc-issuer-url");
    expect(() => read([...flags, "--oidc-client-secret=hunter2"])).toThrow(
      /^unknown setting --oidc-client-secret(?!.*hunter2)/s,
    );
    expect(() => read(flags.slice(0, 1))).toThrow("--oidc-issuer-url requires --oidc-client-id");
    expect(() => read(["--oidc-issuer-url=http://id.example.com", "--oidc-client-id=a"])).toThrow(
      "must be an https URL",
    );
  });

  test("eviction flags use the kubelet's syntax, and invalid values are reported", () => {
    const { eviction } = read(["--eviction-hard", "memory.available<5%", "--image-gc-high-threshold=90"]).node;
    expect(eviction.thresholds).toEqual([{ signal: "memory.available", minAvailable: { percent: 5 }, graceMs: 0 }]);
    expect(eviction.images.highPercent).toBe(90);
    expect(() => read(["--eviction-hard", "memory<5%"])).toThrow("unsupported eviction signal memory");
    expect(() => read(["--eviction-soft", "memory.available<5%"])).toThrow("grace period must be specified");
    expect(() => read(["--image-gc-high-threshold", "70"])).toThrow("must be less than");
    expect(() => read(["--eviction-pressure-transition-period", "soon"])).toThrow("must be a duration");
  });

  test("overlapping networks are rejected", () => {
    expect(() => read(["--service-cidr", "10.42.128.0/20"])).toThrow(/overlap/);
    expect(read(["--service-cidr", "10.41.0.0/16"]).serviceCidr).toBe("10.41.0.0/16");
  });

  test("errors do not print tokens or URL passwords", () => {
    expect(() => read(["--token", "short"])).toThrow(new ConfigError("--token must have at least 16 characters"));
    expect(() => read(["--datastore-endpoint", "https://root:password@192.0.2.1:2379"])).toThrow(
      '--datastore-endpoint "https://...@192.0.2.1:2379" must be URLs',
    );
  });

  test.each(["127.0.0.1", "0.0.0.0", "169.254.1.1", "224.0.0.1"])("a node's address cannot be %s", (address) => {
    expect(() => read(["--node-ip", address])).toThrow(ConfigError);
    expect(() => read(["--node-ip", address])).toThrow(
      `--node-ip ${address}: pods reach the API server at this address`,
    );
    expect(() => read([], { WHERRY_NODE_IP: address })).toThrow(`WHERRY_NODE_IP ${address}: pods`);
  });

  test("only a server that joins no cluster starts on a host without an IPv4 address", () => {
    const host = { hostName: () => "a", hostAddress: () => undefined, hasWaitedForDhcp: () => true };
    const read = (...argv: string[]) => readConfig({ argv, environment: {}, readYaml: () => undefined, ...host });
    expect(read().nodeIp).toBe("192.0.0.8");
    expect(() => read("--server", "https://192.0.2.7:6443", "--token", "a".repeat(16))).toThrow(NoAddressYet);
  });

  test("throws NoAddressYet if the settings are valid but the host has no address", () => {
    const sourcesWithoutAddress = {
      environment: {},
      readYaml: () => undefined,
      hostName: () => "boat",
      hostAddress: () => undefined,
    };
    expect(() => readConfig({ ...sourcesWithoutAddress, argv: [] })).toThrow(NoAddressYet);
    expect(() => readConfig({ ...sourcesWithoutAddress, argv: ["--oidc-client-id", "x"] })).toThrow(ConfigError);
    expect(readConfig({ ...sourcesWithoutAddress, argv: ["--node-ip", "10.0.0.5"] }).nodeIp).toBe("10.0.0.5");
  });

  test.each([
    ["my_server", "my-server"],
    ["Boat.Example.COM", "boat.example.com"],
    ["-a..b_.c-", "a.b.c"],
    ["x".repeat(64), "x".repeat(63)],
    ["___", "node"],
  ])("converts the hostname %s into the node name %s", (hostName, nodeName) => {
    const sources = { argv: [], environment: {}, readYaml: () => undefined, hostAddress: () => "192.0.2.7" };
    expect(readConfig({ ...sources, hostName: () => hostName }).nodeName).toBe(nodeName);
    expect(read(["--node-name", nodeName]).nodeName).toBe(nodeName);
  });

  test.each(["my_server", "a..b", "a.-b", "Boat"])("--node-name %s is rejected", (name) => {
    expect(() => read(["--node-name", name])).toThrow("must be lower-case letters");
  });
});
