import { expect, test } from "bun:test";
import { readConfig } from "./read_config.ts";

const read = (argv: readonly string[], environment: Record<string, string> = {}) =>
  readConfig({ argv, environment, readYaml: () => undefined, hostName: () => "host", hostAddress: () => "192.0.2.7" });

test("--agent is off by default, and can be set by flag or environment variable", () => {
  expect([read([]).agent, read(["--agent"]).agent, read([], { WHERRY_AGENT: "true" }).agent]).toEqual([
    false,
    true,
    true,
  ]);
  expect(() => read([], { WHERRY_AGENT: "yes" })).toThrow('WHERRY_AGENT "yes" must be true or false');
});

test("an agent (worker node) rejects settings that would have no effect on it", () => {
  expect(() => read(["--agent", "--etcd-port", "2379"])).toThrow(
    "--etcd-port cannot be used with --agent: it applies only to servers",
  );
  expect(() => read(["--agent"], { WHERRY_CLUSTER_CIDR: "10.50.0.0/16" })).toThrow(
    "gets this setting from the servers",
  );
  expect(() => read(["--agent", "--restore", "/mnt/backups"])).toThrow("it applies only to servers");
  expect(() => read(["--agent", "--disable", "kubelet"])).toThrow("an agent exists to run pods");
  expect(read(["--agent", "--disable", "ingress", "--pod-network", "wireguard"]).disable).toEqual(["ingress"]);
});

test("an agent accepts --watchdog-device, but rejects the other node failure settings", () => {
  expect(read(["--agent", "--watchdog-device", "/dev/watchdog1"]).watchdogDevice).toBe("/dev/watchdog1");
  expect(() => read(["--agent", "--default-unreachable-toleration-seconds", "5"])).toThrow("only to servers");
});
