/** The cluster under test, in the enclosure. Its nodes have Wherry's default settings. */
import { spawn } from "node:child_process";
import { join } from "node:path";
import { z } from "zod";
import { dockerdCommand } from "../../../scripts/docker_releases.ts";
import { ArchiveRegistry } from "../../e2e/support/archive_registry.ts";
import { eventually } from "../../e2e/support/command.ts";
import { DockerInNamespace, TestNetwork } from "../../e2e/support/docker_in_namespace.ts";
import { gateway } from "./enclosure.ts";
import { imageArchive } from "./images.ts";

/** Serves the suite's images, and is also Docker's mirror of Docker Hub. */
export const registry = `${gateway}:5000`;
const timeoutMs = 600_000;
const addressOf = (index: number): string => `192.0.2.${11 + index}`;
const Members = z.object({ members: z.object({ name: z.string(), isLeader: z.boolean() }).array() });

async function startGateway(): Promise<TestNetwork> {
  const network = await TestNetwork.create("gateway");
  await network.inside("ip", "link", "set", "lo", "up");
  await network.inside("ip", "address", "add", `${gateway}/24`, "dev", "wharf0");
  const resolver = [process.execPath, join(import.meta.dirname, "empty_resolver.ts"), gateway];
  spawn("nsenter", [`--net=/var/run/netns/${network.name}`, ...resolver], { stdio: "inherit" });
  await new ArchiveRegistry(network.name).start("/tmp/registry", ["cat", imageArchive]);
  return network;
}

const largeImages = [
  "agnhost:2.66.1",
  "busybox:1.37.0-2",
  "nginx:1.27.0-2",
  "nginx:1.28.0-2",
  "nautilus:1.8",
  "kitten:1.8",
];

/**
 * On a busy host, some tests allow a pod less time to start than a large stand-in takes to arrive. A pod pulls them,
 * because a node may have to read all of an image from `docker pull` to learn its origin.
 */
async function pullImages(server: DockerInNamespace, nodeName: string): Promise<void> {
  const containers = largeImages.map((image, at) => ({
    name: `image-${at}`,
    image: `${registry}/${image}`,
    imagePullPolicy: "Always",
    command: ["true"],
  }));
  const name = `pull-${nodeName}`;
  const pod = {
    apiVersion: "v1",
    kind: "Pod",
    metadata: { name },
    spec: { nodeName, restartPolicy: "Never", containers },
  };
  const { code, stderr } = await server.kubectl(["create", "-f", "-"], JSON.stringify(pod));
  if (code !== 0) throw new Error(`Cannot create the pod ${name}: ${stderr}`);
  const phase = () => wherry(server, "get", "pod", name, "-o", "jsonpath={.status.phase}");
  await eventually(`the images on ${nodeName}`, async () => (await phase()) === "Succeeded", timeoutMs);
  await wherry(server, "delete", "pod", name);
}

async function startHost(network: TestNetwork, index: number, classicStore: boolean): Promise<DockerInNamespace> {
  const host = await DockerInNamespace.create(`node${index + 1}`, { network, address: addressOf(index), gateway });
  // A pod on the host's network expects its node's name as the hostname.
  const named = ["unshare", "--uts", "sh", "-c", 'hostname "$0" && exec "$@"', host.name];
  const mirror = [`--insecure-registry=${registry}`, `--registry-mirror=http://${registry}`];
  // The tests of RuntimeClasses expect the container runtime to have this handler.
  const handler = "--add-runtime=test-handler=runc";
  await host.startDocker([...named, ...dockerdCommand("newest", { classicStore }), ...mirror, handler]);
  return host;
}

async function wherry(host: DockerInNamespace, ...args: string[]): Promise<string> {
  const { code, stdout, stderr } = await host.wherry(...args);
  if (code !== 0) throw new Error(`"wherry ${args.join(" ")}" exited with ${code} on ${host.name}: ${stderr}`);
  return stdout.trim();
}

export class Cluster {
  readonly hosts: DockerInNamespace[] = [];

  /** Either a server and an agent with Docker's classic image store, or three servers with the containerd store. */
  async start(threeServers: boolean): Promise<void> {
    const network = await startGateway();
    for (let index = 0; index < (threeServers ? 3 : 2); index++) {
      const host = await startHost(network, index, !threeServers);
      const flags = index === 0 ? [] : await this.#joinFlags(threeServers ? "server" : "agent");
      this.hosts.push(host);
      await host.startNode({ flags, timeoutMs, withoutEvictionFlags: true });
    }
    const hasThreeVoters = async () => (await wherry(this.#first, "member", "list")).includes("the loss of 1 more");
    if (threeServers) await eventually("three voters", hasThreeVoters, timeoutMs);
    await Promise.all(this.hosts.map(({ name }) => pullImages(this.#first, name)));
  }

  get #first(): DockerInNamespace {
    const [first] = this.hosts;
    if (first === undefined) throw new Error("The cluster has not been started");
    return first;
  }

  async #joinFlags(role: "server" | "agent"): Promise<string[]> {
    const token = await wherry(this.#first, "token", "create", "--role", role);
    return ["--server", `https://${addressOf(0)}:6443`, "--token", token, ...(role === "agent" ? ["--agent"] : [])];
  }

  async leader(): Promise<string | undefined> {
    const { members } = Members.parse(JSON.parse(await wherry(this.#first, "member", "list", "-o", "json")));
    return members.find(({ isLeader }) => isLeader)?.name;
  }

  /** The host whose API server the suite uses: a follower, if there is one. */
  async entry(threeServers: boolean): Promise<DockerInNamespace> {
    const leader = await this.leader();
    return (threeServers ? this.hosts.findLast(({ name }) => name !== leader) : undefined) ?? this.#first;
  }

  /** The enclosure shares the host's cgroups, so those of the pods must be removed. */
  async destroy(): Promise<void> {
    await Promise.all(this.hosts.map((host) => host.destroy()));
  }
}
