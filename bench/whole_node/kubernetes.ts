/** A real single-node Kubernetes on containerd, from conda-forge, in an isolated network namespace. */
import { type ChildProcess, spawn } from "node:child_process";
import { existsSync, mkdirSync, openSync, readdirSync, readFileSync, rmdirSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { cacheDirectory } from "../../scripts/cache_directory.ts";
import { pauseArchive, pauseImage } from "../../src/node/docker/pause_image.ts";
import { capture, eventually, must } from "../../test/e2e/support/command.ts";
import type { DockerInNamespace } from "../../test/e2e/support/docker_in_namespace.ts";
import { startContainerd, stopProcess } from "../../test/e2e/support/newer_docker.ts";

export const kubernetesVersion = "1.34.3";
const address = "192.0.2.10";
const startMs = 300_000;

/** The directory of the binaries: KUBERNETES_BIN, or a cache that micromamba fills. */
export async function kubernetesBin(): Promise<string> {
  if (process.env.KUBERNETES_BIN) return process.env.KUBERNETES_BIN;
  const prefix = join(cacheDirectory, `kubernetes-${kubernetesVersion}`);
  const packages = [`kubernetes-server=${kubernetesVersion}`, "etcd", "cni-plugins", "coredns"];
  if (!existsSync(join(prefix, "bin", "kubelet")))
    await must("micromamba", ["create", "-y", "-q", "-p", prefix, "-c", "conda-forge", ...packages], {
      timeoutMs: 900_000,
    }).catch((cause: unknown) => {
      throw new Error("Cannot download Kubernetes: install micromamba, or set KUBERNETES_BIN", { cause });
    });
  return join(prefix, "bin");
}

export class KubernetesNode {
  readonly #host: DockerInNamespace;
  readonly #bin: string;
  readonly #children: ChildProcess[] = [];
  #containerd: Awaited<ReturnType<typeof startContainerd>> | undefined;

  constructor(host: DockerInNamespace, bin: string) {
    this.#host = host;
    this.#bin = bin;
  }

  #path(name: string): string {
    return join(this.#host.directory, name);
  }

  #write(name: string, content: string | Uint8Array | object): string {
    const isRaw = typeof content === "string" || content instanceof Uint8Array;
    writeFileSync(this.#path(name), isRaw ? content : JSON.stringify(content));
    return this.#path(name);
  }

  #run(program: string, flags: Readonly<Record<string, string>>): void {
    const log = openSync(this.#path(`${program}.log`), "a");
    const args = Object.entries(flags).map(([name, value]) => `--${name}=${value}`);
    const command = [`--net=/var/run/netns/${this.#host.name}`, join(this.#bin, program), ...args];
    this.#children.push(spawn("nsenter", command, { stdio: ["ignore", log, log] }));
  }

  #ctr(...args: string[]): Promise<string> {
    return must("ctr", ["-a", this.#containerd?.socket ?? "", "-n", "k8s.io", ...args], { timeoutMs: startMs });
  }

  /** Starts the node, which `host.kubectl` can then reach. The images are copied from the host's Docker. */
  async start(images: readonly string[]): Promise<void> {
    const { name } = this.#host;
    const kubeconfig = await this.#startApi();
    const signing = { "service-account-private-key-file": this.#path("key"), "root-ca-file": this.#path("crt") };
    this.#run("kube-controller-manager", { kubeconfig, ...signing, "leader-elect": "false" });
    this.#run("kube-scheduler", { kubeconfig, "leader-elect": "false" });
    const socket = await this.#startContainerd(images);
    for (const directory of this.#cgroupRoots()) mkdirSync(directory, { recursive: true });
    if (existsSync("/sys/fs/cgroup/cpuset"))
      for (const file of ["cpuset.cpus", "cpuset.mems"])
        writeFileSync(`/sys/fs/cgroup/cpuset/${name}/${file}`, readFileSync(`/sys/fs/cgroup/cpuset/${file}`));
    const config = this.#write("kubelet.json", {
      ...{ apiVersion: "kubelet.config.k8s.io/v1beta1", kind: "KubeletConfiguration" },
      ...{ cgroupDriver: "cgroupfs", cgroupRoot: `/${name}`, failSwapOn: false, failCgroupV1: false },
      containerRuntimeEndpoint: `unix://${socket}`,
      clusterDNS: [address],
      evictionHard: { "memory.available": "100Mi" },
      podLogsDir: this.#path("pod-logs"),
      resolvConf: this.#write("resolv.conf", "nameserver 127.0.0.1\n"),
    });
    const node = { kubeconfig, "hostname-override": name };
    this.#run("kubelet", { ...node, config, "node-ip": address, "root-dir": this.#path("kubelet") });
    this.#run("kube-proxy", { ...node, "cluster-cidr": "10.42.0.0/16", "conntrack-max-per-core": "0" });
    const zone = `.:53 {\n bind ${address}\n kubernetes cluster.local {\n kubeconfig ${kubeconfig}\n }\n}\n`;
    this.#run("coredns", { conf: this.#write("Corefile", zone) });
  }

  async #startApi(): Promise<string> {
    const [key, crt] = [this.#path("key"), this.#path("crt")];
    const subject = ["-subj", "/CN=bench", "-addext", `subjectAltName=IP:${address},IP:10.43.0.1`];
    await must("openssl", ["req", "-x509", "-newkey", "rsa:2048", "-nodes", ...subject, "-keyout", key, "-out", crt]);
    this.#run("etcd", { "data-dir": this.#path("etcd") });
    this.#run("kube-apiserver", {
      "etcd-servers": "http://127.0.0.1:2379",
      "advertise-address": address,
      "service-cluster-ip-range": "10.43.0.0/16",
      "tls-cert-file": crt,
      "tls-private-key-file": key,
      "token-auth-file": this.#write("tokens", "bench-token,bench,1,system:masters\n"),
      "authorization-mode": "Node,RBAC",
      "service-account-issuer": "https://bench",
      "service-account-key-file": crt,
      "service-account-signing-key-file": key,
    });
    const kubeconfig = this.#write("data/kubeconfig.yaml", {
      ...{ apiVersion: "v1", kind: "Config", "current-context": "bench" },
      clusters: [{ name: "bench", cluster: { server: `https://${address}:6443`, "certificate-authority": crt } }],
      users: [{ name: "bench", user: { token: "bench-token" } }],
      contexts: [{ name: "bench", context: { cluster: "bench", user: "bench" } }],
    });
    const isReady = () => this.#host.inside("curl", "-sf", "--cacert", crt, `https://${address}:6443/readyz`);
    await eventually("kube-apiserver", isReady, startMs);
    return kubeconfig;
  }

  async #startContainerd(images: readonly string[]): Promise<string> {
    mkdirSync(this.#path("cni"));
    const ipam = { type: "host-local", dataDir: this.#path("ipam"), ranges: [[{ subnet: "10.42.0.0/24" }]] };
    const plugins = [{ type: "bridge", bridge: "cni0", isGateway: true, ipam }];
    this.#write("cni/10-bridge.conflist", { cniVersion: "1.0.0", name: "pods", plugins });
    const settings = [
      '[plugins."io.containerd.grpc.v1.cri"]',
      `sandbox_image = "docker.io/${pauseImage}"`,
      "restrict_oom_score_adj = true",
      "netns_mounts_under_state_dir = true",
      `cni = { bin_dir = "${join(this.#bin, "..", "lib", "cni")}", conf_dir = "${this.#path("cni")}" }`,
    ];
    this.#containerd = await startContainerd(this.#host, settings.join("\n"));
    await must("docker", ["save", "-o", this.#path("image.tar"), ...images], { timeoutMs: startMs });
    const pause = this.#write("pause.tar", pauseArchive(process.arch === "arm64" ? "arm64" : "amd64"));
    for (const archive of [pause, this.#path("image.tar")]) await this.#ctr("images", "import", archive);
    return this.#containerd.socket;
  }

  #cgroupRoots(): string[] {
    const root = "/sys/fs/cgroup";
    if (existsSync(`${root}/cgroup.controllers`)) return [join(root, this.#host.name)];
    const controllers = readdirSync(root, { withFileTypes: true }).filter((entry) => entry.isDirectory());
    return controllers.map(({ name }) => join(root, name, this.#host.name));
  }

  /** Stops the components and the pods. The host's `destroy` removes the files. */
  async stop(): Promise<void> {
    await Promise.all(this.#children.map((child) => stopProcess(child, "SIGKILL")));
    if (this.#containerd !== undefined) {
      const tasks = (await this.#ctr("tasks", "ls", "-q")).split("\n").filter((id) => id !== "");
      const remove = ["-a", this.#containerd.socket, "-n", "k8s.io", "tasks", "rm", "-f", ...tasks];
      if (tasks.length > 0) await capture("ctr", remove, { timeoutMs: 3_600_000 });
      await this.#containerd.stop();
    }
    for (const directory of this.#cgroupRoots().filter((path) => existsSync(path))) removeCgroup(directory);
  }
}

function removeCgroup(path: string): void {
  for (const entry of readdirSync(path, { withFileTypes: true }))
    if (entry.isDirectory()) removeCgroup(join(path, entry.name));
  try {
    rmdirSync(path);
  } catch (error) {
    console.error(`cannot remove the cgroup ${path}: ${error}`);
  }
}
