/** Tests @kubernetes/client-node on Node: list, watch, informer, server-side apply and exec. */
import { afterAll, beforeAll, expect, setDefaultTimeout, test } from "bun:test";
import { join } from "node:path";
import { DockerInNamespace } from "./support/docker_in_namespace.ts";

setDefaultTimeout(120_000);

let machine: DockerInNamespace;

beforeAll(async () => {
  machine = await DockerInNamespace.create("client-node");
  await machine.startDocker();
  await machine.importImage("busybox:latest");
  await machine.startNode();
}, 400_000);

afterAll(async () => {
  await machine?.destroy();
}, 120_000);

test("lists, watches, informs, applies and executes", async () => {
  const program = join(import.meta.dirname, "programs", "client_node_user.ts");
  const built = await Bun.build({ entrypoints: [program], target: "node", outdir: machine.directory });
  expect(built.success).toBe(true);
  for (const line of ["run shell --image=busybox -- sleep 3600", "wait --for=condition=Ready pod/shell --timeout=60s"])
    expect(await machine.kubectl(line.split(" "))).toMatchObject({ code: 0 });
  const { code, stdout, stderr } = await machine.client("node", [join(machine.directory, "client_node_user.js")]);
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
