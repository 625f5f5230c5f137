import { expect, test } from "bun:test";
import type { CommandRunner } from "../../env/command_runner.ts";
import { realClock } from "../../env/real/clock.ts";
import type { Cli } from "../cli.ts";
import { wherry } from "../cluster.test_support.ts";
import type { DockerHost } from "../images/docker_hosts.ts";
import { dockerContainers } from "./docker_project.ts";
import { fakeApiServer } from "./fake_api_server.test_support.ts";

test("import uses the node's Docker daemon and ignores the shell's DOCKER_HOST", async () => {
  const commandLines: string[] = [];
  const commandRunner: CommandRunner = {
    start(program, args) {
      commandLines.push([program, ...args].join(" "));
      return { output: (async function* () {})(), exited: Promise.resolve({ code: 0, stderr: "" }) };
    },
  };
  // The command fails after its first Docker call, because the fake clock fires the call's timeout immediately.
  await wherry(["compose", "import", "shop", "--dry-run"], {
    commandRunner,
    respond: fakeApiServer({ "/api/v1/nodes/n1": { metadata: { name: "n1" } } }).respond,
    runningNodeDataDir: "/data",
    environment: {
      KUBECONFIG: "/home/me/config",
      DOCKER_HOST: "unix:///shell.sock",
      WHERRY_DOCKER_HOST: "unix:///node.sock",
    },
    files: { "/home/me/compose.yaml": "name: shop\nservices: {web: {image: 'shop:2'}}" },
  });
  expect(commandLines).toEqual([expect.stringMatching(/^docker --host unix:\/\/\/node\.sock ps /)]);
});

test("containers are listed again if one is removed before it is inspected, but not after another error", async () => {
  const listWith = (inspectError: string) => {
    const listings = ["a\nb\n", "b\n", ""];
    const docker = ([command]: readonly string[]) => ({
      output: (async function* () {
        if (command === "ps") yield new TextEncoder().encode(listings.shift());
      })(),
      exited: Promise.resolve(command === "ps" ? { code: 0, stderr: "" } : { code: 1, stderr: inspectError }),
    });
    return dockerContainers({ env: { clock: realClock } } as Cli, "label=a", { docker } as unknown as DockerHost);
  };
  expect(await listWith("Error response from daemon: No such container: a")).toEqual([]);
  await expect(listWith("permission denied")).rejects.toThrow("permission denied");
});
