/** A server behind a NAT router, and a relay and a visitor outside. `bun run relay-journey` is the long form. */
import { afterAll, beforeAll, describe, expect } from "bun:test";
import { type ChildProcess, spawn } from "node:child_process";
import { join } from "node:path";
import Docker from "dockerode";
import { busyboxLayer, load } from "../../scripts/test_images.ts";
import { processArchitecture } from "../../src/env/architecture.ts";
import { relayKeyPath, relayPath } from "../../src/wherry_api/networking/relay.ts";
import { eventually } from "./support/command.ts";
import { DockerInNamespace, TestNetwork } from "./support/docker_in_namespace.ts";
import { NatRouter, routerAddress } from "./support/nat_router.ts";
import { executable } from "./support/node_under_test.ts";
import { type LongConnection, RelayVisitor, relayApp } from "./support/relay_visitor.ts";
import { dependentSteps } from "./support/steps.ts";

const relayAddress = "192.0.2.20";
const visitorAddress = "192.0.2.77";
const site = "https://shop.test";
const port = "http://shop.test:8080";

let home: TestNetwork;
let internet: TestNetwork;
let router: NatRouter;
let server: DockerInNamespace;
let visitor: RelayVisitor;
let relay: ChildProcess | undefined;
let relayLog = "";
const connections: LongConnection[] = [];

async function wherry(...args: string[]): Promise<string> {
  const { code, stdout, stderr } = await server.wherry(...args);
  if (process.env.VERBOSE) console.log(`$ wherry ${args.join(" ")}\n${stdout}${stderr}`);
  if (code !== 0) throw new Error(`wherry ${args.join(" ")} exited with ${code}: ${stdout}${stderr}`);
  return stdout;
}

async function send(verb: "create" | "replace", path: string, body: object): Promise<Record<string, string>> {
  const { code, stdout, stderr } = await server.kubectl([verb, "--raw", path, "-f", "-"], JSON.stringify(body));
  if (code !== 0) throw new Error(`cannot ${verb} ${path}: ${stderr}`);
  return JSON.parse(stdout);
}

const passingCheck = () => eventually("the check of the relay", () => wherry("relay", "status"), 60_000);

async function connectToBoth(): Promise<LongConnection[]> {
  const opened = await Promise.all([site, port].map((origin) => visitor.connect(origin)));
  connections.push(...opened);
  return opened;
}

describe("a relay in front of a server behind a NAT", () => {
  const step = dependentSteps(() => console.error(`relay:\n${relayLog}\nserver:\n${server.nodeLog().slice(-4000)}`));

  beforeAll(async () => {
    home = await TestNetwork.create(`rh${process.pid}`);
    internet = await TestNetwork.create(`ri${process.pid}`);
    await internet.inside("ip", "link", "set", "lo", "up");
    for (const address of [relayAddress, visitorAddress])
      await internet.inside("ip", "address", "add", `${address}/24`, "dev", "wharf0");
    router = new NatRouter(home, internet);
    await router.start("192.0.2.100");
    visitor = new RelayVisitor(internet, relayAddress, ["--insecure", "--interface", visitorAddress]);

    const uplink = { network: home, address: "192.168.1.20", gateway: routerAddress };
    server = await DockerInNamespace.create(`rs${process.pid}`, uplink);
    await server.startDocker();
    const image = { tags: ["busybox:1.36"], architecture: processArchitecture(), command: ["sh"] };
    await load(new Docker({ socketPath: server.socket }), image, busyboxLayer());
    await server.startNode();
  }, 240_000);

  afterAll(async () => {
    for (const connection of connections) connection.close();
    relay?.kill("SIGKILL");
    await server?.destroy();
    await home?.destroy();
    await internet?.destroy();
  }, 120_000);

  step("the server dials the relay that it has enrolled", async () => {
    const dataDir = ["--data-dir", join(server.directory, "relay")];
    const { clusterKey = "" } = await send("create", relayKeyPath, {});
    await internet.inside(executable, "relay", "trust", clusterKey, ...dataDir);
    const identity = JSON.parse(await internet.inside(executable, "relay", "identity", ...dataDir));
    relay = spawn("nsenter", [`--net=/var/run/netns/${internet.name}`, executable, "relay", "serve", ...dataDir]);
    for (const stream of [relay.stdout, relay.stderr])
      stream?.on("data", (chunk) => {
        relayLog += chunk;
      });
    await send("replace", relayPath, { address: relayAddress, ips: [relayAddress], identity, replaces: false });
    await eventually("the link", () => relayLog.includes("a server has connected"));
  });

  step("a deploy publishes a domain and a port, and the app sees the visitor's address", async () => {
    const hosts = ["--host", "shop.test", "--host", "office.test", "--tls", "internal"];
    await wherry(
      "deploy",
      "-f",
      relayApp,
      ...hosts,
      "--relay",
      "shop.test",
      "--relay",
      "8080",
      "--allow",
      "relay:8080",
    );
    await visitor.untilServed(site);
    await visitor.untilServed(port);
    const { stdout } = await visitor.get(`${site}/cgi-bin/address`, "--header", "X-Forwarded-For: 192.168.1.5");
    expect(stdout).toBe(`${visitorAddress}\n`);
    expect(await visitor.statusOf("http://shop.test")).toBe("308");
    expect(await passingCheck()).toContain("shop.test");
  });

  step("a domain that is not published answers only at home", async () => {
    const atHome = new RelayVisitor(home, "192.168.1.20", ["--insecure"]);
    await atHome.untilServed("https://office.test");
    expect(await visitor.statusOf("https://office.test")).toBe("000");
    expect(await visitor.statusOf("http://office.test")).toBe("421");
    for (const version of ["--http1.1", "--http2"])
      expect(await visitor.statusOf(site, version, "--header", "Host: office.test")).toBe("421");
  });

  step("a restart of the server drops no connection", async () => {
    const opened = await connectToBoth();
    await server.stopNode("SIGTERM");
    expect(await visitor.statusOf(site)).toBe("200");
    await server.startNode();
    await passingCheck();
    for (const connection of opened) await connection.expectData();
  });

  step("the link returns when the router has a new address", async () => {
    await router.disconnect();
    await router.connect("192.0.2.101");
    await visitor.untilServed(site);
    await visitor.untilServed(port);
  });

  step("a withdrawal closes the connections", async () => {
    const opened = await connectToBoth();
    await wherry("relay", "withdraw", "shop.test", "8080");
    await eventually("the connections to end", () => !opened.some((connection) => connection.isOpen()));
    expect(await visitor.statusOf(site)).toBe("000");
    expect(await visitor.statusOf(port)).toBe("000");
  });
});
