import { expect, test } from "bun:test";
import type { CommandRunner } from "../../../env/command_runner.ts";
import { wherry } from "../../cluster.test_support.ts";
import { fakeApiServer } from "../fake_api_server.test_support.ts";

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
