import { expect, test } from "bun:test";
import { readConfig } from "./read_config.ts";
import { flagAndEnvSettings } from "./settings.ts";
import { upCommand } from "./up_command.ts";

const sourcesOf = (flags: string, file?: object) => ({
  argv: flags.split(" ").filter(Boolean),
  environment: {},
  readYaml: () => file,
  hostName: () => "n1",
  hostAddress: () => "192.0.2.7",
});
const read = (flags: string, file?: object) => readConfig(sourcesOf(flags, file));

test.each([
  ["--disable traefik --disable=servicelb,metrics-server,coredns", "--disable ingress,load-balancer,dns"],
  ["--disable local-storage --disable-scheduler", "--disable local-storage,scheduler"],
  ["--cluster-init --docker --secrets-encryption --disable-helm-controller --debug=false --selinux=false", ""],
  ["--flannel-backend wireguard-native --debug", "--pod-network wireguard --log-level debug"],
  [
    "--kubelet-arg max-pods=200 --kubelet-arg=--system-reserved=cpu=1,memory=1Gi",
    "--max-pods 200 --system-reserved cpu=1,memory=1Gi",
  ],
  ["--kube-apiserver-arg service-node-port-range=20000-30000", "--service-node-port-range 20000-30000"],
])("%s means the same as Wherry's own flags", (k3sFlags, flags) => {
  expect(read(k3sFlags)).toEqual(read(flags));
});

test("a configuration file of k3s is read", () => {
  const file = {
    "cluster-init": true,
    "write-kubeconfig-mode": "0644",
    disable: ["traefik", "servicelb"],
    "kubelet-arg": ["max-pods=200", "seccomp-default"],
    "node-external-ip": "203.0.113.7",
  };
  const flags = "--write-kubeconfig-mode 644 --disable ingress,load-balancer --max-pods 200 --seccomp-default";
  expect(read("--config /c.yaml", file)).toEqual(read(`${flags} --node-external-ip 203.0.113.7`));
  expect(read("--config /c.yaml", { "write-kubeconfig-mode": 644 }).writeKubeconfigMode).toBe(0o644);
  expect(() => read("--config /c.yaml", { "flannel-iface": "eth1" })).toThrow(
    '"flannel-iface" in /c.yaml is a setting of k3s',
  );
});

test("the systemd service is given Wherry's own names, and its k3s flags are inherited", () => {
  const sources = sourcesOf("--cluster-init --disable traefik --kubelet-arg max-pods=50");
  expect(flagAndEnvSettings(upCommand, sources)).toEqual({ disable: "ingress", "max-pods": "50" });
  const inherited = { source: "wherry.service", values: { "kubelet-arg": "max-pods=50\nseccomp-default", debug: "1" } };
  expect(readConfig({ ...sourcesOf(""), inherited })).toEqual(read("--max-pods 50 --seccomp-default"));
});

test("--node-external-ip takes one address of each family", () => {
  const { node } = read("--node-external-ip 2001:DB8:0::7 --node-external-ip 203.0.113.7");
  expect(node.externalIps).toEqual(["203.0.113.7", "2001:db8::7"]);
});

test.each([
  ["--flannel-backend none", "cannot use another CNI plugin"],
  ["--flannel-iface eth1", "set --node-ip"],
  ["--resolv-conf /etc/r.conf", "--dns-forward"],
  ["--etcd-s3", "wherry backup schedule"],
  ["--etcd-s3-region eu", "wherry backup schedule"],
  ["-t secret", "use --token"],
  ["--disable-network-policy", "always enforced"],
  ["--kubelet-arg cpu-manager-policy=static", "--kubelet-arg cpu-manager-policy has no equivalent"],
  ["--kube-apiserver-arg data-dir=/x", "data-dir has no equivalent"],
  ["--cluster-init=maybe", "must be true or false"],
  ["--datastore-endpoint postgres://db:5432/k3s", "SQL databases are not supported"],
  ["--write-kubeconfig-mode 999", "must be a mode such as 644"],
  ["--agent --write-kubeconfig-mode 644", "applies only to servers"],
  ...["example.com", "203.0.113.300", "203.0.113.7:80", "203.0.113.7/32", "010.0.0.1", "fe80::1%eth0", ","].map(
    (address) => [`--node-external-ip ${address}`, "must be an IP address"],
  ),
  ...["127.0.0.1", "0.0.0.0", "224.0.0.1", "::", "::1", "fe80::1", "ff02::1"].map((address) => [
    `--node-external-ip ${address}`,
    "must be reachable",
  ]),
  ["--node-external-ip 203.0.113.7,203.0.113.8", "only one IPv4 address"],
  ["--node-external-ip 10.43.0.9", "is in 10.43.0.0/16"],
])("%s is rejected with advice", (flags, message) => {
  expect(() => read(flags)).toThrow(message);
});
