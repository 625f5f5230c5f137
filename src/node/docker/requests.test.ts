import { expect, test } from "bun:test";
import type { ContainerConfig } from "../container/runtime.ts";
import { parseMissingCapabilities } from "./capabilities.ts";
import { pullError } from "./errors.ts";
import { listHostDevices } from "./real/host_devices.ts";
import { containerBody, limitsBody } from "./requests.ts";
import { Info } from "./responses.ts";
import { runtimeHandlers } from "./runtime_handlers.ts";

const config: ContainerConfig = {
  pod: { namespace: "default", name: "web", uid: "1" },
  name: "main",
  attempt: 0,
  image: "nginx",
  env: [],
  mounts: [],
  stdin: false,
  stdinOnce: false,
  tty: false,
  resources: { oomScoreAdjust: 1000 },
  security: {
    privileged: true,
    supplementalGroups: [],
    readOnlyRootFilesystem: false,
    addCapabilities: [],
    dropCapabilities: [],
    noNewPrivileges: false,
    seccompProfile: "unconfined",
    seLinuxLabel: [],
  },
  labels: {},
};
const sandboxSettings = { hostPid: false, hostIpc: false, shareProcessNamespace: false };
const hostConfigIfHostLacks = (missingCapabilities: readonly string[]) => {
  const hostRestrictions = { lowestOomScore: 0, missingCapabilities, devices: ["/dev/fuse"], hasIpv6: true };
  return containerBody("s", sandboxSettings, config, "c", hostRestrictions, "unconfined").HostConfig;
};

test("if the host lacks some capabilities, a privileged container gets all the others", () => {
  expect(hostConfigIfHostLacks([])).toMatchObject({ Privileged: true, CgroupnsMode: "host" });
  expect(hostConfigIfHostLacks(["SYS_RESOURCE"])).toMatchObject({ CgroupnsMode: "host" });
  const hostConfig = hostConfigIfHostLacks(["SYS_RESOURCE"]);
  expect(hostConfig).toMatchObject({ CapAdd: ["ALL"], CapDrop: ["SYS_RESOURCE"], DeviceCgroupRules: ["a *:* rwm"] });
  expect(hostConfig).toMatchObject({ Devices: [{ PathOnHost: "/dev/fuse", PathInContainer: "/dev/fuse" }] });
  expect(hostConfig).not.toHaveProperty("Privileged");
});

test("Docker gets the grace period for stops of its own", () => {
  const host = { lowestOomScore: 0, missingCapabilities: [], hasIpv6: true };
  const body = containerBody("s", sandboxSettings, { ...config, stopTimeoutSeconds: 120 }, "c", host, undefined);
  expect(body.StopTimeout).toBe(120);
});

test("missing capabilities are parsed from /proc/PID/status", () => {
  expect(parseMissingCapabilities("Name:\tbun\nCapEff:\t000001ffffffffff\n")).toEqual([]);
  expect(parseMissingCapabilities("CapEff:\t0000003ffeffffff\n")).toEqual(["SYS_RESOURCE"]);
  expect(parseMissingCapabilities("CapEff:\t0000003ffffffffe\n")).toEqual(["CHOWN"]);
});

test("the host devices of a privileged container exclude terminals", async () => {
  const devices = await listHostDevices();
  expect(devices).toContain("/dev/null");
  expect(devices.filter((path) => path.startsWith("/dev/pts"))).toEqual([]);
});

test("a read-only mount is recursive only if recursiveReadOnly is set, regardless of Docker's default", () => {
  const mount = { hostPath: "/a", containerPath: "/a", readOnly: true };
  const mounts = [mount, { ...mount, recursiveReadOnly: true as const }];
  const hostRestrictions = { lowestOomScore: 0, missingCapabilities: [], hasIpv6: true };
  expect(
    containerBody("s", sandboxSettings, { ...config, mounts }, "c", hostRestrictions, undefined).HostConfig,
  ).toMatchObject({
    Mounts: [{ BindOptions: { ReadOnlyNonRecursive: true } }, { BindOptions: { ReadOnlyForceRecursive: true } }],
  });
});

test('recursive read-only mounts require the runtime\'s "rro" option and Linux 5.12', () => {
  const runc = { status: { "org.opencontainers.runtime-spec.features": '{"mountOptions":["ro","rro"]}' } };
  const Runtimes = { runc, runsc: {}, "io.containerd.runc.v2": runc };
  const supportByHandler = (KernelVersion: string) =>
    runtimeHandlers(Info.parse({ ServerVersion: "26", OperatingSystem: "", KernelVersion, Runtimes })).map(
      ({ name, recursiveReadOnly }) => `${name}=${recursiveReadOnly}`,
    );
  expect(supportByHandler("6.1.0-13-amd64")).toEqual(["=true", "runc=true", "runsc=false"]);
  expect(supportByHandler("5.10.0")).toEqual(["=false", "runc=false", "runsc=false"]);
});

test("a registry's rate limit is a temporary failure", () => {
  expect(pullError("a", "toomanyrequests: You have reached your limit").code).toBe("RegistryUnavailable");
  expect(pullError("a", "error from registry: retry-after: 1.2ms, allowed: 44000/minute").code).toBe(
    "RegistryUnavailable",
  );
});

test("a request to Docker 23 or later does not name the capabilities that the host lacks", () => {
  const hostRestrictions = { lowestOomScore: 0, missingCapabilities: ["SYS_RESOURCE"], hasIpv6: true };
  const body = containerBody(
    "s",
    sandboxSettings,
    config,
    "c",
    { ...hostRestrictions, detectsMissingCapabilities: true },
    undefined,
  );
  expect(body.HostConfig).toMatchObject({ CapAdd: ["ALL"], CapDrop: [] });
});

test("CDI devices become a device request", () => {
  const hostRestrictions = { lowestOomScore: 0, missingCapabilities: [], hasIpv6: true };
  const body = containerBody(
    "s",
    sandboxSettings,
    { ...config, cdiDevices: ["a.com/b=0"] },
    "c",
    hostRestrictions,
    undefined,
  );
  expect(body.HostConfig).toMatchObject({ DeviceRequests: [{ Driver: "cdi", DeviceIDs: ["a.com/b=0"] }] });
});

test("only a limit of --memory gets swap of its own, and only in cgroups v2", () => {
  const totalOf = (maySwap: boolean, hasCgroupsV2: boolean) =>
    limitsBody(
      { memoryLimitBytes: 100, maySwap, oomScoreAdjust: 0 },
      { lowestOomScore: 0, missingCapabilities: [], hasIpv6: true, hasCgroupsV2 },
    ).MemorySwap;
  expect([totalOf(true, true), totalOf(true, false), totalOf(false, true)]).toEqual([200, 100, 100]);
});
