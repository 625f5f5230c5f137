/** Translates the flags of `k3s server` and `k3s agent`. The manual's k3s.md has the same table. */
import { evictionFlags } from "./eviction_flags.ts";
import { nodeFlags } from "./node_flags.ts";
import type { Alias } from "./settings.ts";

/** A boolean flag that stands for `settings`. Without settings, Wherry always behaves as the flag asks. */
const flagFor = (settings: Readonly<Record<string, string>> = {}): Alias => ({
  isBoolean: true,
  translate: (value) => (value === "true" ? settings : value === "false" ? {} : "must be true or false"),
});

const unsupported = (advice: string): Alias => ({
  isBoolean: true,
  translate: (value) => (value === "false" ? {} : `is a setting of k3s that Wherry does not have: ${advice}`),
});

/** Wherry has no metrics-server and no RuntimeClasses of its own, so yours need nothing disabled. */
const components = new Map([
  ["traefik", "ingress"],
  ["servicelb", "load-balancer"],
  ["coredns", "dns"],
  ["metrics-server", ""],
  ["runtimes", ""],
]);

const podNetworks = new Map([
  ["vxlan", "vxlan"],
  ["host-gw", "routes"],
  ["wireguard-native", "wireguard"],
]);

/** Passes on an argument such as "max-pods=200", if Wherry has a flag of that name. */
const argumentOf = (isSupported: (name: string) => boolean): Alias => ({
  translate: (argument) => {
    const [, name = "", value = "true"] = /^-*([^=]*)(?:=(.*))?$/s.exec(argument) ?? [];
    if (name === "fail-swap-on" && value === "false") return {};
    return isSupported(name) ? { [name]: value } : `${name} has no equivalent in Wherry: remove it`;
  },
});

const apiServerFlag =
  /^(oidc-(issuer-url|client-id|(username|groups)-(claim|prefix)|ca-file)|audit-(policy-file|log-(path|maxage|maxbackup|maxsize))|default-(not-ready|unreachable)-toleration-seconds|service-node-port-range|token-auth-file)$/;

const adviceByFlags: Readonly<Record<string, string>> = {
  "advertise-address flannel-iface": "set --node-ip to the address at which the other nodes reach this one",
  "flannel-external-ip vpn-auth vpn-auth-file":
    "use --pod-network wireguard, or set --node-ip to the address in your VPN",
  "flannel-ipv6-masq": "remove it, because pods and Services have IPv4 addresses",
  "resolv-conf": "pods use the host's resolvers. For another one, use --dns-forward .=IP",
  "private-registry system-default-registry": "set registry-mirrors in Docker's daemon.json, and use imagePullSecrets",
  "embedded-registry": "remove it, because nodes already get built and imported images from each other",
  "container-runtime-endpoint snapshotter default-runtime pause-image selinux":
    "Wherry runs containers with Docker. Configure Docker, or choose one with --docker-host",
  "token-file agent-token agent-token-file": 'run "wherry token create" on a server, and pass the result as --token',
  "-t": 'use --token, with the result of "wherry token create" on a server',
  "-s": "use --server",
  "-d": "use --data-dir",
  "-c": "use --config",
  "cluster-reset": "after quorum is lost, use --recover majority",
  "cluster-reset-restore-path": "use --restore with a backup of Wherry. A snapshot of k3s cannot be restored",
  "etcd-snapshot-schedule-cron etcd-snapshot-retention etcd-snapshot-dir etcd-snapshot-compress etcd-s3 etcd-s3-bucket etcd-s3-endpoint etcd-s3-access-key etcd-s3-secret-key etcd-s3-region etcd-s3-folder etcd-s3-endpoint-ca etcd-s3-skip-ssl-verify etcd-s3-insecure etcd-s3-timeout etcd-s3-proxy etcd-s3-config-secret etcd-s3-session-token etcd-s3-bucket-lookup-type etcd-s3-retention etcd-snapshot-name":
    'remove it, and run "wherry backup schedule"',
  "etcd-expose-metrics": "remove it. The API server's /metrics includes the store",
  "disable-network-policy": "remove it. NetworkPolicies are always enforced, so delete those that should not apply",
  "disable-kube-proxy": "remove it, or use --disable proxy, which also turns off DNS and Ingresses",
  "disable-apiserver disable-etcd": 'every server runs both. For a member that only votes, use "wherry witness"',
  "with-node-id": "choose a unique --node-name",
  "write-kubeconfig-group": "use --write-kubeconfig-mode, or give each user a kubeconfig",
  "kube-controller-manager-arg kube-scheduler-arg kube-proxy-arg kube-cloud-controller-manager-arg etcd-arg":
    "remove it, because that component is built in",
  "protect-kernel-defaults prefer-bundled-bin egress-selector-mode tls-san-security rootless": "remove it",
};

export const k3sAliases: ReadonlyMap<string, Alias> = new Map([
  ...Object.entries<Alias>({
    disable: {
      translate: (names) => ({
        disable: names
          .split(",")
          .map((name) => components.get(name) ?? name)
          .join(","),
      }),
    },
    "flannel-backend": {
      translate: (backend) => {
        const mode = podNetworks.get(backend);
        return mode === undefined
          ? "must be vxlan, host-gw or wireguard-native, because Wherry cannot use another CNI plugin"
          : { "pod-network": mode };
      },
    },
    "kubelet-arg": argumentOf((name) => [...nodeFlags, ...evictionFlags].some((flag) => flag.name === name)),
    "kube-apiserver-arg": argumentOf((name) => apiServerFlag.test(name)),
    "disable-scheduler": flagFor({ disable: "scheduler" }),
    "disable-agent": flagFor({ disable: "kubelet,proxy" }),
    debug: flagFor({ "log-level": "debug" }),
    "cluster-init": flagFor(),
    docker: flagFor(),
    "secrets-encryption": flagFor(),
    "disable-helm-controller": flagFor(),
    "disable-cloud-controller": flagFor(),
    "etcd-disable-snapshots": flagFor(),
  }),
  ...Object.entries(adviceByFlags).flatMap(([names, advice]) =>
    names.split(" ").map((name) => [name, unsupported(advice)] as const),
  ),
]);
