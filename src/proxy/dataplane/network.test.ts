import { afterAll, beforeAll, describe, expect, test } from "bun:test";
import { type ChildProcess, execFileSync, spawn, spawnSync } from "node:child_process";
import { existsSync, mkdtempSync, readFileSync, renameSync, rmSync, statSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { sleep } from "../../env/clock.ts";
import type { Log } from "../../env/log.ts";
import { realClock } from "../../env/real/clock.ts";
import { proxyState } from "../state.test_support.ts";
import type { EndpointAddress, Listener } from "../state.ts";
import { connectControl } from "./control/client.ts";
import { connectProxy, type ProxyConnection, stopProxy } from "./control/spawn.ts";
import { until as untilWithin } from "./relay/tcp_contract.ts";

const silentLog: Log = { debug() {}, info() {}, warn() {}, error() {}, with: () => silentLog };
const missingRequirement =
  process.getuid?.() !== 0
    ? "root"
    : ["ip", "nft"].find(
        (tool) => spawnSync("which", [tool], { env: { PATH: "/usr/sbin:/usr/bin:/sbin:/bin" } }).status,
      );
const hasIptables = spawnSync("iptables", ["--version"]).status === 0;
const hasConntrack = spawnSync("conntrack", ["--version"]).status === 0;

const tag = process.pid.toString(36);
/** The names of three network namespaces: the node, a pod and a client outside the cluster. */
const host = `wpxh${tag}`;
const pod = `wpxp${tag}`;
const outside = `wpxo${tag}`;
const netTool = join(import.meta.dirname, "testdata/net_tool.ts");
const proxyMain = join(import.meta.dirname, "testdata/proxy_main.ts");
const deno = join(import.meta.dirname, `../../../node_modules/@deno/linux-${process.arch}-glibc/deno`);
const namespaceArgs = (namespace: string) => ["netns", "exec", namespace, process.execPath];
const proxyCommand = ["ip", ...namespaceArgs(host), proxyMain, "data-plane"];

/**
 * Waits for a condition. The timeout is long, because evaluating a condition often spawns a process, and some
 * conditions become true only at the proxy's next periodic check.
 */
const until = (condition: () => boolean) => untilWithin(condition, 20, 60_000);

function ip(...args: string[]): string {
  return execFileSync("ip", args, { encoding: "utf8" });
}
function nft(namespace: string, ...args: string[]): string {
  return execFileSync("ip", ["netns", "exec", namespace, "nft", ...args], { encoding: "utf8" });
}

const describeEachForwardingPath = describe
  .skipIf(missingRequirement !== undefined)
  .each(["kernel", "userspace proxy"] as const);

/** One suite for both forwarding paths: the kernel and the userspace proxy. */
describeEachForwardingPath(
  "the proxy in network namespaces, forwarding in the %s (needs root, ip and nft)",
  (forwardingPath) => {
    const usesKernel = forwardingPath === "kernel";
    let directory = "";
    const children: ChildProcess[] = [];
    /** The PIDs of detached proxy processes, which `afterAll` kills. */
    const detachedProxyPids: number[] = [];
    let proxy: ProxyConnection;
    let generation = 0;

    /**
     * Starts net_tool.ts in a namespace and waits for its first line of output. The tool's "keep" (TCP) and "keep-udp"
     * commands run a client that keeps one socket open, which the test uses through `send`.
     */
    async function startNetTool(namespace: string, ...args: string[]): Promise<RunningProcess> {
      const running = new RunningProcess(
        spawn("ip", [...namespaceArgs(namespace), netTool, ...args], { stdio: "pipe" }),
      );
      children.push(running.child);
      await running.nextLine();
      return running;
    }

    function request(
      namespace: string,
      protocol: "tcp" | "udp",
      address: string,
      port: number,
      timeoutMs = 5000,
    ): string {
      const args = [
        ...namespaceArgs(namespace),
        netTool,
        "request",
        protocol,
        address,
        String(port),
        "hello",
        String(timeoutMs),
      ];
      return execFileSync("ip", args, { encoding: "utf8" }).trim();
    }

    /**
     * The expected error for a rejected UDP datagram. On the host itself, send() fails with EPERM instead of an ICMP
     * error.
     */
    const udpRejectionCode = (from: string) => (from === host ? "EPERM" : "ECONNREFUSED");
    const clusterIpListener = (
      n: number,
      port: number,
      protocol: "TCP" | "UDP",
      endpoints: EndpointAddress[],
    ): Listener => ({
      key: `default/svc-${n}:${port}/${protocol}`,
      protocol,
      frontend: { type: "clusterIP", address: `10.43.0.${n}`, port },
      endpoints,
    });
    const nodePort = (port: number, protocol: "TCP" | "UDP", endpoints: EndpointAddress[]): Listener => ({
      key: `default/node-${port}:/${protocol}/node`,
      protocol,
      frontend: { type: "nodePort", port },
      exposure: "outside",
      endpoints,
    });
    // Builds a proxy state. Setting `relay` on a listener forces its traffic through the userspace proxy.
    const stateOf = (listeners: Listener[]) =>
      proxyState({
        generation: ++generation,
        listeners: usesKernel ? listeners : listeners.map((listener) => ({ ...listener, relay: {} })),
        ownEndpoints: [web.address],
      });
    const apply = (...listeners: Listener[]) => proxy.apply(stateOf(listeners));
    const connect = (version = "0.0.0-test") =>
      connectProxy({
        directory,
        executable: "ip",
        args: proxyCommand.slice(1),
        version,
        clock: realClock,
        log: silentLog,
      });

    const web = { address: "10.42.0.5", port: 8080 };
    const echo = { address: "10.42.0.5", port: 5353 };
    const defaultListeners = [
      clusterIpListener(9, 80, "TCP", [web]),
      clusterIpListener(10, 53, "UDP", [echo]),
      nodePort(30080, "TCP", [web]),
      nodePort(30053, "UDP", [echo]),
    ];

    beforeAll(async () => {
      directory = mkdtempSync(join(tmpdir(), "wherry-proxy-"));
      for (const namespace of [host, pod, outside]) {
        ip("netns", "add", namespace);
        ip("-n", namespace, "link", "set", "lo", "up");
      }
      const connectNamespace = (peer: string, hostAddress: string, peerAddress: string) => {
        ip("-n", host, "link", "add", `to-${peer}`, "type", "veth", "peer", "name", "eth0", "netns", peer);
        ip("-n", host, "address", "add", hostAddress, "dev", `to-${peer}`);
        ip("-n", host, "link", "set", `to-${peer}`, "up");
        ip("-n", peer, "address", "add", peerAddress, "dev", "eth0");
        ip("-n", peer, "link", "set", "eth0", "up");
        ip("-n", peer, "route", "add", "default", "via", hostAddress.split("/")[0] ?? "");
      };
      connectNamespace(pod, "10.42.0.1/24", "10.42.0.5/24");
      connectNamespace(outside, "198.51.100.1/24", "198.51.100.2/24");
      // Route the host's other traffic to `outside`, which counts any packets for the Service CIDR that leak out.
      ip("-n", host, "route", "add", "default", "via", "198.51.100.2");
      // Disable the ICMP rate limit, because these tests trigger many ICMP errors.
      const settings = "echo 1 > /proc/sys/net/ipv4/ip_forward; echo 0 > /proc/sys/net/ipv4/icmp_ratelimit";
      execFileSync("ip", ["netns", "exec", host, "sh", "-c", settings]);
      nft(outside, "add table ip leak");
      nft(outside, "add chain ip leak seen { type filter hook prerouting priority raw; }");
      nft(outside, "add rule ip leak seen ip daddr 10.43.0.0/16 counter");
      await startNetTool(pod, "listen", "tcp", "10.42.0.5", "8080", "web");
      await startNetTool(pod, "listen", "udp", "10.42.0.5", "5353", "echo");
      proxy = await connect();
      await apply(...defaultListeners);
    }, 120_000);

    afterAll(async () => {
      proxy?.close();
      const proxyPid = readPid(directory);
      for (const child of children) child.kill("SIGKILL");
      for (const pid of [...detachedProxyPids, proxyPid])
        if (pid !== undefined && isAlive(pid)) process.kill(pid, "SIGKILL");
      for (const namespace of [host, pod, outside]) spawnSync("ip", ["netns", "del", namespace]);
      rmSync(directory, { recursive: true, force: true });
    });

    test("the host and pods reach a virtual IP over TCP and UDP", () => {
      for (const from of [host, pod]) {
        expect(request(from, "tcp", "10.43.0.9", 80)).toBe("web hello");
        expect(request(from, "udp", "10.43.0.10", 53)).toBe("echo hello");
      }
    }, 120_000);

    test("wildcard listeners on a Service's port do not interfere with the Service", async () => {
      for (const from of [host, pod]) {
        await startNetTool(from, "listen", "tcp", "0.0.0.0", "80", `wildcard-${from}`);
        await startNetTool(from, "listen", "udp", "0.0.0.0", "53", `wildcard-${from}`);
      }
      for (const from of [host, pod]) {
        expect(request(from, "tcp", "10.43.0.9", 80)).toBe("web hello");
        expect(request(from, "udp", "10.43.0.10", 53)).toBe("echo hello");
        expect(request(from, "tcp", "127.0.0.1", 80)).toBe(`wildcard-${from} hello`);
        // These Services do not expose the wildcard listeners' ports, and the requests must not reach those listeners
        // instead.
        expect(request(from, "tcp", "10.43.0.10", 80)).toBe("ECONNREFUSED");
        expect(request(from, "udp", "10.43.0.9", 53)).toBe(udpRejectionCode(from));
      }
      await apply(...defaultListeners, clusterIpListener(11, 80, "TCP", [web]));
      for (const from of [host, pod]) expect(request(from, "tcp", "10.43.0.11", 80)).toBe("web hello");
    }, 120_000);

    test("unused Service IPs and ports are refused without any packet leaving the host", async () => {
      await apply(...defaultListeners, clusterIpListener(12, 80, "TCP", []), nodePort(30099, "TCP", []));
      for (const from of [host, pod]) {
        expect(request(from, "tcp", "10.43.0.9", 81)).toBe("ECONNREFUSED");
        expect(request(from, "tcp", "10.43.77.7", 80)).toBe("ECONNREFUSED");
        expect(request(from, "tcp", "10.43.0.12", 80)).toBe("ECONNREFUSED");
        expect(request(from, "udp", "10.43.77.7", 53)).toBe(udpRejectionCode(from));
      }
      for (const from of [host, outside]) expect(request(from, "tcp", "198.51.100.1", 30099)).toBe("ECONNREFUSED");
      expect(nft(outside, "list chain ip leak seen")).toContain("counter packets 0 ");
    }, 120_000);

    test("a host port with a hostIP is forwarded only on that address, including loopback", async () => {
      const hostPortListener = (address: string): Listener => ({
        key: `default/pod:${address}.8099/TCP/host`,
        protocol: "TCP",
        // Despite its name, the frontend type "clusterIP" is used for any single address, including a hostIP.
        frontend: { type: "clusterIP", address, port: 8099 },
        endpoints: [web],
      });
      await apply(...defaultListeners, hostPortListener("127.0.0.1"));
      expect(request(host, "tcp", "127.0.0.1", 8099)).toBe("web hello");
      expect(request(outside, "tcp", "198.51.100.1", 8099)).toBe("ECONNREFUSED");
      await apply(...defaultListeners, hostPortListener("198.51.100.1"));
      expect(request(host, "tcp", "127.0.0.1", 8099)).toBe("ECONNREFUSED");
      for (const from of [host, pod, outside]) expect(request(from, "tcp", "198.51.100.1", 8099)).toBe("web hello");
      await apply(...defaultListeners);
    }, 120_000);

    test("a host process keeps its loopback port when a node port has the same number", async () => {
      await startNetTool(host, "listen", "tcp", "127.0.0.1", "6379", "local");
      const state = stateOf([...defaultListeners, nodePort(6379, "TCP", [web])]);
      await proxy.apply(state);
      expect(request(host, "tcp", "127.0.0.1", 6379)).toBe("web hello");
      // `keptPorts` lists the sockets of host processes, whose traffic the proxy must not redirect.
      const keptPorts = [{ protocol: "TCP", address: "127.0.0.1", port: 6379 }] as const;
      await proxy.apply({ ...state, generation: ++generation, keptPorts });
      expect(request(host, "tcp", "127.0.0.1", 6379)).toBe("local hello");
      for (const from of [host, pod, outside]) expect(request(from, "tcp", "198.51.100.1", 6379)).toBe("web hello");
      await apply(...defaultListeners);
      expect(request(host, "tcp", "127.0.0.1", 6379)).toBe("local hello");
    }, 120_000);

    test("external clients, pods and the host reach node ports on every address of the host", () => {
      expect(request(outside, "tcp", "198.51.100.1", 30080)).toBe("web hello");
      expect(request(outside, "udp", "198.51.100.1", 30053)).toBe("echo hello");
      expect(request(pod, "tcp", "10.42.0.1", 30080)).toBe("web hello");
      for (const address of ["127.0.0.1", "198.51.100.1", "10.42.0.1"]) {
        expect(request(host, "tcp", address, 30080)).toBe("web hello");
        expect(request(host, "udp", address, 30053)).toBe("echo hello");
      }
    }, 120_000);

    test("serves DNS at the cluster DNS and node addresses, unless a Service uses the same address", async () => {
      const lookup = (from: string, server: string, name: string) =>
        execFileSync("ip", [...namespaceArgs(from), netTool, "lookup", server, name], { encoding: "utf8" }).trim();
      const members = Array.from({ length: 100 }, (_, n) => ({ address: `10.42.0.${n + 100}` }));
      const ports = [{ name: "", protocol: "tcp", port: 80 }];
      // The records of the cluster DNS server.
      const names = {
        domain: "cluster.local",
        addresses: ["10.43.0.53", "10.42.0.1"],
        namespaces: ["default"],
        services: [
          { namespace: "default", name: "web", addresses: ["10.43.0.9"], ports, endpoints: [] },
          { namespace: "default", name: "crowd", ports, endpoints: [{ ports, members }] },
        ],
      };
      const state = { ...stateOf(defaultListeners), names };
      await proxy.apply(state);
      for (const from of [host, pod])
        for (const server of names.addresses) {
          expect(lookup(from, server, "web.default.svc.cluster.local")).toBe("1 10.43.0.9");
          expect(lookup(from, server, "nope.default.svc.cluster.local")).toBe("ENOTFOUND");
        }
      // This response is too large for UDP.
      expect(lookup(pod, "10.43.0.53", "crowd.default.svc.cluster.local")).toBe("100 10.42.0.100");
      expect(lookup(pod, "10.43.0.53", "elsewhere.example")).toBe("ESERVFAIL");

      const before = proxy.pid;
      process.kill(before, "SIGKILL");
      await until(() => proxy.pid !== 0 && proxy.pid !== before);
      await until(() => lookup(pod, "10.43.0.53", "web.default.svc.cluster.local") === "1 10.43.0.9");

      const serviceOnDnsAddress = clusterIpListener(53, 53, "UDP", [echo]);
      await proxy.apply({ ...state, generation: ++generation, listeners: [...defaultListeners, serviceOnDnsAddress] });
      expect(request(pod, "udp", "10.43.0.53", 53)).toBe("echo hello");
      expect(lookup(pod, "10.42.0.1", "web.default.svc.cluster.local")).toBe("1 10.43.0.9");
      await proxy.apply({
        ...state,
        generation: ++generation,
        listeners: [...defaultListeners, { ...serviceOnDnsAddress, endpoints: [] }],
      });
      expect(lookup(pod, "10.43.0.53", "web.default.svc.cluster.local")).toBe("1 10.43.0.9");
      await apply(...defaultListeners);
      expect(request(pod, "udp", "10.43.0.53", 53)).toBe("ECONNREFUSED");
    }, 60_000);

    test("the userspace proxy's own sockets cannot be reached directly from outside or from pods", () => {
      const map = nft(host, "list map ip wherry-proxy-10.43.0.0-16 node_relays");
      const port = Number(/tcp \. 30080 : (\d+)/.exec(map)?.[1]);
      expect(port).toBeGreaterThan(0);
      expect(request(host, "tcp", "169.254.43.1", port)).toBe("web hello");
      for (const from of [outside, pod]) expect(request(from, "tcp", "169.254.43.1", port, 500)).toBe("TIMEOUT");
    }, 120_000);

    test("an endpoint change updates only its nftables element and keeps open connections", async () => {
      await startNetTool(pod, "listen", "tcp", "10.42.0.5", "8081", "other");
      await apply(...defaultListeners);
      const persistentClient = await startNetTool(pod, "keep", "10.43.0.9", "80");
      const table = nft(host, "list table ip wherry-proxy-10.43.0.0-16");
      await apply(clusterIpListener(9, 80, "TCP", [{ ...web, port: 8081 }]), ...defaultListeners.slice(1));
      expect(request(host, "tcp", "10.43.0.9", 80)).toBe("other hello");
      expect(await persistentClient.send("still")).toBe("web still");
      const changedTable = nft(host, "list table ip wherry-proxy-10.43.0.0-16");
      const before = "10.43.0.9 . tcp . 80 . 0 : 10.42.0.5 . 8080";
      const after = "10.43.0.9 . tcp . 80 . 0 : 10.42.0.5 . 8081";
      expect(changedTable).toBe(usesKernel ? table.replace(before, after) : table);
      // Adding endpoints must not re-create the table, because that takes a second with thousands of Services. A
      // re-created table would have a new handle.
      const tableHandle = () =>
        /# handle \d+/.exec(nft(host, "-a", "list", "table", "ip", "wherry-proxy-10.43.0.0-16"))?.[0];
      const originalHandle = tableHandle();
      await apply(
        clusterIpListener(9, 80, "TCP", [web, { ...web, port: 8081 }, { ...web, port: 8082 }]),
        ...defaultListeners.slice(1),
      );
      expect(tableHandle()).toBe(originalHandle);
      await apply(...defaultListeners);
      persistentClient.child.kill();
    }, 120_000);

    test("a Service switches between kernel and userspace forwarding without breaking connections", async () => {
      const persistentClients: RunningProcess[] = [];
      for (const isRelayed of [!usesKernel, usesKernel, !usesKernel]) {
        const listeners = defaultListeners.map((listener) => (isRelayed ? { ...listener, relay: {} } : listener));
        await proxy.apply({ ...stateOf([]), listeners });
        const before = (await proxy.status()).connections;
        persistentClients.push(await startNetTool(outside, "keep", "198.51.100.1", "30080"));
        for (const client of persistentClients) expect(await client.send("still")).toBe("web still");
        if (isRelayed) expect((await proxy.status()).connections).toBeGreaterThan(0);
        else expect((await proxy.status()).connections).toBeLessThanOrEqual(before);
      }
      for (const client of persistentClients) client.child.kill();
      await apply(...defaultListeners);
    }, 120_000);

    test("session affinity works even if the NetworkPolicy table masquerades the client", async () => {
      await startNetTool(pod, "listen", "tcp", "10.42.0.5", "8090", "second");
      nft(host, "add table ip policies");
      nft(host, "add chain ip policies out { type nat hook postrouting priority srcnat - 10; }");
      nft(host, "add rule ip policies out ip daddr 10.42.0.5 snat to 10.42.0.1");
      await apply(...defaultListeners, {
        ...clusterIpListener(50, 80, "TCP", [web, { ...web, port: 8090 }]),
        affinitySeconds: 600,
      });
      const responses = new Set(Array.from({ length: 12 }, () => request(host, "tcp", "10.43.0.50", 80)));
      nft(host, "delete table ip policies");
      await apply(...defaultListeners);
      expect([...responses]).toEqual([expect.stringMatching(/^(web|second) hello$/)]);
    }, 120_000);

    test("a load balancer IP accepts only its source ranges", async () => {
      const loadBalancer = (protocol: "TCP" | "UDP", sources: string[]): Listener => ({
        key: `default/balanced:/${protocol}/at/203.0.113.5`,
        protocol,
        frontend: { type: "clusterIP", address: "203.0.113.5", port: 81 },
        exposure: "outside",
        endpoints: [protocol === "TCP" ? web : echo],
        sources,
      });
      await apply(
        ...defaultListeners,
        loadBalancer("TCP", ["198.51.100.0/30"]),
        loadBalancer("UDP", ["198.51.100.4/30"]),
      );
      expect(request(outside, "tcp", "203.0.113.5", 81)).toBe("web hello");
      expect(request(outside, "udp", "203.0.113.5", 81, 300)).toBe("TIMEOUT");
      await apply(
        ...defaultListeners,
        loadBalancer("TCP", ["198.51.100.4/30"]),
        loadBalancer("UDP", ["198.51.100.0/30"]),
      );
      expect(request(outside, "tcp", "203.0.113.5", 81, 300)).toBe("TIMEOUT");
      expect(request(outside, "udp", "203.0.113.5", 81)).toBe("echo hello");
      await apply(...defaultListeners);
    }, 120_000);

    test("connections survive kill -9 of the control plane", async () => {
      const args = ["control", directory, "0.0.0-test"];
      const state = stateOf([...defaultListeners, clusterIpListener(20, 80, "TCP", [web])]);
      proxy.close();
      const control = new RunningProcess(
        spawn(process.execPath, [netTool, ...args, JSON.stringify(state), ...proxyCommand], { stdio: "pipe" }),
      );
      children.push(control.child);
      const pid = await control.nextLine();
      const persistentClient = await startNetTool(pod, "keep", "10.43.0.20", "80");
      expect(await persistentClient.send("before")).toBe("web before");
      control.child.kill("SIGKILL");
      await until(() => control.child.signalCode === "SIGKILL");
      expect(await persistentClient.send("between")).toBe("web between");
      expect(request(host, "tcp", "10.43.0.20", 80)).toBe("web hello");
      proxy = await connect();
      expect(String(proxy.pid)).toBe(pid);
      await apply(...defaultListeners);
      expect(await persistentClient.send("after")).toBe("web after");
      expect(request(host, "tcp", "10.43.0.20", 80)).toBe("ECONNREFUSED");
      persistentClient.child.kill();
    }, 120_000);

    test("a killed proxy is restarted with the same state", async () => {
      const client = await startNetTool(pod, "keep-udp", "10.43.0.10", "53");
      expect(await client.send("before")).toBe("echo before");
      const before = proxy.pid;
      process.kill(before, "SIGKILL");
      await until(() => proxy.pid !== 0 && proxy.pid !== before);
      await until(() => request(host, "tcp", "10.43.0.9", 80) === "web hello");
      expect(await client.send("after")).toBe("echo after");
      client.child.kill();
      expect((await proxy.status()).listeners).toBe(4);
    }, 120_000);

    test("a proxy that starts without the control plane restores its last state", async () => {
      await apply(...defaultListeners, clusterIpListener(30, 80, "TCP", [web]));
      const before = proxy.pid;
      proxy.close();
      process.kill(before, "SIGKILL");
      await until(() => !isAlive(before));
      const standaloneProxy = spawn("ip", [...proxyCommand.slice(1), "--directory", directory], { stdio: "ignore" });
      children.push(standaloneProxy);
      await until(() => readPid(directory) === standaloneProxy.pid && existsSync(join(directory, "control.sock")));
      await until(() => request(pod, "tcp", "10.43.0.30", 80) === "web hello");
      const second = spawnSync("ip", [...proxyCommand.slice(1), "--directory", directory], { encoding: "utf8" });
      expect(second.status).toBe(1);
      expect(second.stderr).toContain(`already running as process ${standaloneProxy.pid}`);
      proxy = await connect();
      expect(proxy.pid).toBe(standaloneProxy.pid ?? 0);
    }, 120_000);

    test("connecting with a copy of the data directory starts a new proxy, which replaces the original", async () => {
      const leftovers: string[] = [];
      for (const isOriginalRemoved of [false, true]) {
        leftovers.push(directory, `${directory}.gone`);
        await apply(...defaultListeners);
        const oldPid = proxy.pid;
        detachedProxyPids.push(oldPid);
        proxy.close();
        const copy = mkdtempSync(join(tmpdir(), "wherry-proxy-copy-"));
        execFileSync("cp", ["-a", `${directory}/.`, copy]);
        // Simulate a PID file from an earlier release, which has no directory ID.
        const pidFile = join(copy, "proxy.pid");
        if (!isOriginalRemoved) writeFileSync(pidFile, readFileSync(pidFile, "utf8").split(" ").slice(0, 2).join(" "));
        // Simulate a move to a new disk, after which the original directory no longer exists.
        if (isOriginalRemoved) renameSync(directory, `${directory}.gone`);
        directory = copy;
        proxy = await connect();
        expect(proxy.pid).not.toBe(oldPid);
        expect(readPid(directory)).toBe(proxy.pid);
        await apply(...defaultListeners);
        expect(request(pod, "tcp", "10.43.0.9", 80)).toBe("web hello");
        if (isOriginalRemoved) expect(isAlive(oldPid)).toBe(false);
      }
      for (const path of leftovers) rmSync(path, { recursive: true, force: true });
    }, 120_000);

    test("an upgrade does not interrupt connections, and the old proxy exits once they have closed", async () => {
      await apply(...defaultListeners);
      const oldPid = proxy.pid;
      const client = await startNetTool(pod, "keep-udp", "10.43.0.10", "53");
      expect(await client.send("old")).toBe("echo old");
      const persistentClient = await startNetTool(pod, "keep", "10.43.0.9", "80");
      proxy.close();
      proxy = await connectProxy({
        directory,
        executable: "ip",
        args: [
          "netns",
          "exec",
          host,
          "env",
          "PROXY_TEST_VERSION=0.0.1-test",
          process.execPath,
          proxyMain,
          "data-plane",
        ],
        version: "0.0.1-test",
        clock: realClock,
        log: silentLog,
      });
      expect(proxy.pid).not.toBe(oldPid);
      detachedProxyPids.push(oldPid);
      await apply(...defaultListeners);
      expect(request(host, "tcp", "10.43.0.9", 80)).toBe("web hello");
      expect(await persistentClient.send("old")).toBe("web old");
      expect(await client.send("new")).toBe("echo new");
      expect((await proxy.status()).connections).toBe(0);
      // With in-kernel forwarding, the old proxy holds no connections and may already have exited.
      if (!usesKernel) expect(isAlive(oldPid)).toBe(true);
      persistentClient.child.kill();
      await until(() => !isAlive(oldPid));
      expect(request(pod, "tcp", "10.43.0.9", 80)).toBe("web hello");
      if (hasConntrack) expect(await client.send("newer")).toBe("echo newer");
      client.child.kill();
    }, 120_000);

    test.skipIf(usesKernel)(
      "a proxy that is being replaced keeps serving if its successor is slow to start (needs the userspace proxy)",
      async () => {
        const oldPid = proxy.pid;
        detachedProxyPids.push(oldPid);
        proxy.close();
        const control = await connectControl(join(directory, "control.sock"), realClock);
        await control.request({ type: "retire" });
        // A retired proxy keeps accepting connections for 5 s after its successor has started. Wait longer than that
        // without a successor, to check that the 5 s are not counted from the "retire" request.
        await sleep(realClock, 5500);
        expect(request(pod, "tcp", "10.43.0.9", 80)).toBe("web hello");
        proxy = await connect();
        await apply(...defaultListeners);
        await until(() => !isAlive(oldPid));
      },
      120_000,
    );

    test("the proxy runs detached and keeps its files private", () => {
      expect(statSync(directory).mode & 0o777).toBe(0o700);
      for (const name of ["control.sock", "state.json", "proxy.pid", "proxy.log"])
        expect([name, statSync(join(directory, name)).mode & 0o777]).toEqual([name, 0o600]);
      const { pid } = proxy;
      const stat = readFileSync(`/proc/${pid}/stat`, "utf8");
      const session = stat.slice(stat.lastIndexOf(")") + 2).split(" ")[3];
      expect(session).toBe(String(pid));
      const openFiles = execFileSync("ls", ["-l", `/proc/${pid}/fd`], { encoding: "utf8" });
      expect(openFiles).not.toContain("pipe:");
      expect(readFileSync(`/proc/${pid}/environ`, "utf8")).not.toContain("TOKEN");
    });

    test("flushed rules are restored with the next change", async () => {
      nft(host, "flush ruleset");
      await apply(...defaultListeners, clusterIpListener(40, 80, "TCP", [web]));
      expect(request(pod, "tcp", "10.43.0.40", 80)).toBe("web hello");
      expect(request(host, "tcp", "10.43.0.9", 80)).toBe("web hello");
      expect(request(host, "tcp", "10.43.0.9", 81)).toBe("ECONNREFUSED");
    }, 120_000);

    test("a deleted table and route are restored automatically", async () => {
      const log = () => readFileSync(join(directory, "proxy.log"), "utf8");
      const logOffset = log().length;
      nft(host, "delete table ip wherry-proxy-10.43.0.0-16");
      ip("-n", host, "route", "del", "10.43.0.0/16");
      ip("-n", host, "address", "del", "169.254.43.1/32", "dev", "lo");
      // A periodic check may run between these deletions, so they may be logged on separate lines.
      await until(() =>
        [/restored .*nft table /, /restored .*route /].every((pattern) => pattern.test(log().slice(logOffset))),
      );
      await until(() => ip("-n", host, "route", "show", "10.43.0.0/16").includes("src 169.254.43.1"));
      for (const from of [host, pod]) expect(request(from, "tcp", "10.43.0.9", 80)).toBe("web hello");
    }, 120_000);

    test.skipIf(!hasConntrack)(
      "a UDP client that was refused is served once the node port is created (needs conntrack)",
      async () => {
        await apply(clusterIpListener(10, 53, "UDP", [echo]));
        const [localClient, remoteClient] = await Promise.all([
          startNetTool(host, "keep-udp", "127.0.0.1", "30054"),
          startNetTool(outside, "keep-udp", "198.51.100.1", "30054"),
        ]);
        for (const round of ["1", "2"]) {
          expect(await localClient.send("early")).toBe("ECONNREFUSED");
          expect(await remoteClient.send("early")).toBe("ECONNREFUSED");
          await apply(nodePort(30054, "UDP", []));
          expect(await localClient.send("early")).toBe("ECONNREFUSED");
          await apply(nodePort(30054, "UDP", [echo]));
          expect(await localClient.send(round)).toBe(`echo ${round}`);
          expect(await remoteClient.send(round)).toBe(`echo ${round}`);
          await apply(clusterIpListener(10, 53, "UDP", [echo]));
        }
        localClient.child.kill();
        remoteClient.child.kill();
        await apply(...defaultListeners);
      },
      120_000,
    );

    /**
     * Waits until the proxy has added its two accept rules to the INPUT chain: one for the userspace proxy's sockets,
     * and one for endpoints on the host. Then checks that another update does not duplicate them.
     *
     * The rules are inspected directly, because a request can succeed without them: traffic that the kernel forwards to
     * a pod does not pass through INPUT.
     */
    async function untilAcceptRulesExist(rules: () => string): Promise<void> {
      const ruleCount = () => rules().match(/wherry-proxy/g)?.length ?? 0;
      await until(() => ruleCount() >= 2);
      await proxy.apply(stateOf(defaultListeners));
      expect(ruleCount()).toBe(2);
    }

    test.skipIf(!hasIptables)(
      "Services work behind a firewall that drops INPUT traffic (needs iptables)",
      async () => {
        const runIptables = (...args: string[]) => ip("netns", "exec", host, "iptables", ...args);
        runIptables("-A", "INPUT", "-i", "lo", "-j", "ACCEPT");
        runIptables("-A", "INPUT", "-m", "conntrack", "--ctstate", "ESTABLISHED,RELATED", "-j", "ACCEPT");
        runIptables("-P", "INPUT", "DROP");
        expect(request(pod, "tcp", "10.42.0.1", 80, 300)).toBe("TIMEOUT");
        await untilAcceptRulesExist(() => runIptables("-S", "INPUT"));
        expect(request(pod, "tcp", "10.43.0.9", 80)).toBe("web hello");
        expect(request(outside, "tcp", "198.51.100.1", 30080)).toBe("web hello");
        expect(request(pod, "udp", "10.43.0.10", 53)).toBe("echo hello");
        expect(request(pod, "tcp", "10.42.0.1", 80, 300)).toBe("TIMEOUT");
      },
      120_000,
    );

    test.skipIf(spawnSync("iptables-legacy", ["--version"]).status !== 0)(
      "Services work behind an iptables-legacy firewall that drops INPUT traffic (needs iptables-legacy)",
      async () => {
        // `--wait` is needed because iptables-legacy has one host-wide lock. The proxy competes for that lock as soon
        // as the first rule exists.
        const runIptables = (...args: string[]) => ip("netns", "exec", host, "iptables-legacy", "--wait", ...args);
        runIptables("-A", "INPUT", "-i", "lo", "-j", "ACCEPT");
        runIptables("-A", "INPUT", "-m", "conntrack", "--ctstate", "ESTABLISHED,RELATED", "-j", "ACCEPT");
        runIptables("-P", "INPUT", "DROP");
        expect(request(pod, "tcp", "10.42.0.1", 80, 300)).toBe("TIMEOUT");
        await untilAcceptRulesExist(() => runIptables("-S", "INPUT"));
        expect(request(pod, "tcp", "10.43.0.9", 80)).toBe("web hello");
        expect(request(pod, "tcp", "10.42.0.1", 80, 300)).toBe("TIMEOUT");
      },
      120_000,
    );

    test.skipIf(!hasConntrack)(
      "an active UDP client follows endpoint changes (needs conntrack)",
      async () => {
        await startNetTool(pod, "listen", "udp", "10.42.0.5", "5354", "other");
        const client = await startNetTool(pod, "keep-udp", "10.43.0.10", "53");
        expect(await client.send("1")).toBe("echo 1");
        await apply(clusterIpListener(10, 53, "UDP", [{ ...echo, port: 5354 }]));
        expect(await client.send("2")).toBe("other 2");
        await apply(clusterIpListener(10, 53, "UDP", []));
        expect(await client.send("3")).toBe("ECONNREFUSED");
        await apply(clusterIpListener(10, 53, "UDP", [echo]));
        expect(await client.send("4")).toBe("echo 4");
        client.child.kill();
      },
      120_000,
    );

    test.skipIf(!usesKernel || !hasConntrack)(
      "a pending connection is rerouted when its unresponsive endpoint is removed (needs in-kernel forwarding and conntrack)",
      async () => {
        // Packets to this address are silently dropped.
        const blackholedEndpoint = { address: "10.42.0.66", port: 8080 };
        ip(
          "-n",
          host,
          "neighbour",
          "replace",
          blackholedEndpoint.address,
          "lladdr",
          "02:00:00:00:00:66",
          "dev",
          `to-${pod}`,
        );
        await apply(clusterIpListener(9, 80, "TCP", [blackholedEndpoint]));
        const args = [...namespaceArgs(host), netTool, "request", "tcp", "10.43.0.9", "80", "hello", "30000"];
        const client = new RunningProcess(spawn("ip", args, { stdio: "pipe" }));
        children.push(client.child);
        const flows = () => spawnSync("ip", ["netns", "exec", host, "conntrack", "-L"], { encoding: "utf8" }).stdout;
        await until(() => flows().includes(`src=${blackholedEndpoint.address}`));
        await apply(...defaultListeners);
        expect(await client.nextLine()).toBe(request(host, "tcp", "10.43.0.9", 80));
      },
      120_000,
    );

    test("uninstall leaves nothing: no process, table, route, address or file", async () => {
      const { pid } = proxy;
      proxy.close();
      const warnings: string[] = [];
      const log = { ...silentLog, warn: (message: string) => void warnings.push(message) };
      await stopProxy(directory, { clock: realClock, log });
      await until(() => !isAlive(pid));
      expect(warnings).toEqual([]);
      const ruleset = nft(host, "list ruleset");
      expect(ruleset).not.toContain("wherry");
      expect(ruleset).not.toContain("169.254.43.1");
      expect(ip("-n", host, "route", "show", "table", "all")).not.toContain("10.43.0.0");
      expect(ip("-n", host, "address", "show", "dev", "lo")).not.toContain("169.254.43.1");
      expect(existsSync(directory)).toBe(false);
    }, 120_000);

    test.skipIf(!existsSync(deno))(
      "the proxy also works on Deno (needs Deno)",
      async () => {
        const denoDirectory = mkdtempSync(join(tmpdir(), "wherry-proxy-"));
        const args = ["netns", "exec", host, deno, "run", "-A", "--no-check", proxyMain, "data-plane"];
        const options = {
          directory: denoDirectory,
          executable: "ip",
          args,
          version: "0.0.0-test",
          clock: realClock,
          log: silentLog,
        };
        const denoProxy = await connectProxy(options);
        detachedProxyPids.push(denoProxy.pid);
        await denoProxy.apply(stateOf(defaultListeners));
        for (const from of [host, pod]) {
          expect(request(from, "tcp", "10.43.0.9", 80)).toBe("web hello");
          expect(request(from, "udp", "10.43.0.10", 53)).toBe("echo hello");
          expect(request(from, "tcp", "10.43.0.9", 81)).toBe("ECONNREFUSED");
        }
        const { pid } = denoProxy;
        expect(readFileSync(`/proc/${pid}/cmdline`, "utf8")).toContain("deno");
        denoProxy.close();
        await stopProxy(denoDirectory, { clock: realClock, log: silentLog });
        await until(() => !isAlive(pid));
      },
      120_000,
    );
  },
);

/** A child process whose output is read one line at a time. */
class RunningProcess {
  readonly child: ChildProcess;
  readonly #lines: string[] = [];
  #stderr = "";

  constructor(child: ChildProcess) {
    this.child = child;
    let partialLine = "";
    child.stdout?.on("data", (chunk) => {
      const lines = (partialLine + chunk).split("\n");
      partialLine = lines.pop() ?? "";
      this.#lines.push(...lines);
    });
    child.stderr?.on("data", (chunk) => {
      this.#stderr += chunk;
    });
  }

  async nextLine(): Promise<string> {
    await until(() => this.#lines.length > 0 || this.child.exitCode !== null);
    const line = this.#lines.shift();
    if (line === undefined) throw new Error(`exited with ${this.child.exitCode}: ${this.#stderr}`);
    return line;
  }

  send(text: string): Promise<string> {
    this.child.stdin?.write(`${text}\n`);
    return this.nextLine();
  }
}

function readPid(directory: string): number | undefined {
  try {
    const pid = Number(readFileSync(join(directory, "proxy.pid"), "utf8").split(" ")[0]);
    return isAlive(pid) ? pid : undefined;
  } catch {
    return undefined;
  }
}

function isAlive(pid: number): boolean {
  try {
    // A zombie is not alive.
    return !/^State:\s+Z/m.test(readFileSync(`/proc/${pid}/status`, "utf8"));
  } catch {
    return false;
  }
}
