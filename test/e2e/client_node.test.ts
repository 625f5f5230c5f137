/** Tests @kubernetes/client-node on Node: list, watch, informer, server-side apply and exec. */
import { afterAll, beforeAll, expect, setDefaultTimeout, test } from "bun:test";
import { join } from "node:path";
import { DockerInNamespace } from "./support/docker_in_namespace.ts";

setDefaultTimeout(120_000);

let host: DockerInNamespace;

beforeAll(async () => {
  host = await DockerInNamespace.create("client-node");
  await host.startDocker();
  await host.importImage("busybox:latest");
  await host.startNode();
}, 400_000);

afterAll(async () => {
  await host?.destroy();
}, 120_000);

test("list, watch, informer, server-side apply and exec work", async () => {
  const program = join(import.meta.dirname, "programs", "client_node_user.ts");
  const built = await Bun.build({ entrypoints: [program], target: "node", outdir: host.directory });
  expect(built.success).toBe(true);
  for (const line of ["run shell --image=busybox -- sleep 3600", "wait --for=condition=Ready pod/shell --timeout=60s"])
    expect(await host.kubectl(line.split(" "))).toMatchObject({ code: 0 });
  const { code, stdout, stderr } = await host.client("node", [join(host.directory, "client_node_user.js")]);
  expect(code, stderr).toBe(0);
  expect(JSON.parse(stdout)).toEqual({
    listed: ["kube-root-ca.crt"],
    applied: ["land ahead", ["captain"]],
    watched: ["ADDED log", "MODIFIED log", "DELETED log"],
    informed: ["add log", "update log", "delete log"],
    missing: 404,
    exec: ["aboard\n", "NonZeroExitCode", "4"],
  });
});
