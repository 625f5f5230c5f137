/**
 * The second node of pod_routes_scenario.ts, in a separate network namespace, with one pod. Prints "ready" and keeps
 * running.
 */
import { strict as assert } from "node:assert";
import { execFileSync, spawn } from "node:child_process";
import type { Log } from "../../../../env/log.ts";
import { createPodNetwork } from "../pod_network.ts";

const log: Log = { debug() {}, info() {}, warn() {}, error() {}, with: () => log };
const pod = spawn("unshare", ["-n", "sleep", "600"]);
const pid = pod.pid ?? assert.fail("no process");
const namespaceOf = (process: string) => execFileSync("readlink", [`/proc/${process}/ns/net`], { encoding: "utf8" });
/** Wait until the pod's process has entered its own network namespace. */
while (namespaceOf(String(pid)) === namespaceOf("self")) execFileSync("true");
const network = createPodNetwork(log, "169.254.43.1", "/dev/shm/wherry-peer.key");
const podCidr = "10.42.1.0/24";
await network.prepareNode({ podCidr, clusterCidr: "10.42.0.0/16", serviceCidr: "10.43.0.0/16" });
await network.attach("uid-2", pid, "10.42.1.2/24");
const routes = [{ nodeName: "near", podCidr: "10.42.0.0/24", via: "192.0.2.2", mode: "auto" } as const];
await network.setRoutes(routes, { nodeIp: "198.51.100.2", podCidr });
console.log("ready");
