import { expect, test } from "bun:test";
import { runInProcess } from "../../sim/command_line.ts";
import { SimulatedDisk } from "../../sim/devices/disk.ts";
import { SimulatedPki } from "../../sim/devices/pki.ts";
import { loadLazyModules } from "../../sim/lazy_modules.test_support.ts";
import { simulate } from "../../sim/simulation.ts";
import { wherry } from "../cluster.test_support.ts";

const kubeconfig = (name: string, token: string) =>
  JSON.stringify({
    "current-context": name,
    contexts: [{ name, context: { cluster: name, user: name } }],
    clusters: [{ name, cluster: { server: "https://192.0.2.7:6443" } }],
    users: [{ name, user: { token } }],
  });

test("on a server, a login takes the place of the node's kubeconfig, and no other context does", async () => {
  await loadLazyModules();
  await simulate(1, async ({ clock, random }) => {
    const contextWith = async (token: string) => {
      const files = new Map([
        ["/var/lib/wherry/kubeconfig.yaml", kubeconfig("node", "admin-token")],
        ["/root/.kube/config", kubeconfig("own", token)],
      ]);
      const disk = Object.assign(new SimulatedDisk({ clock, random }), {
        exists: async (path: string) => files.has(path),
        readFile: async (path: string) => Buffer.from(files.get(path) ?? ""),
      });
      const httpClient = { fetch: () => Promise.reject(new Error("no request is expected")) };
      const io = { clock, random, disk, httpClient, pki: new SimulatedPki(clock), environment: { HOME: "/root" } };
      return (await clock.complete(runInProcess(["config", "current-context"], io, {}), 10_000)).stdout;
    };
    expect([await contextWith("wherry_key.secret"), await contextWith("other")]).toEqual(["own\n", "node\n"]);
  });
});

test("on a witness, a command names the witness's service, and does not advise starting a node", async () => {
  const { err } = await wherry(["status"], {
    environment: {},
    files: { "/etc/wherry/witness": "/var/lib/wherry-witness" },
  });
  expect(err).toContain("this host is a witness");
  expect(err).not.toContain("wherry up");
});
