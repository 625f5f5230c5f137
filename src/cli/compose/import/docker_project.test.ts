import { expect, test } from "bun:test";
import type { CommandRunner } from "../../../env/command_runner.ts";
import { wherry } from "../../cluster.test_support.ts";
import { storedObjects } from "../stored_objects.test_support.ts";

test("import uses the node's Docker daemon and ignores the shell's DOCKER_HOST", async () => {
  const lines: string[] = [];
  const programs: CommandRunner = {
    start(program, args) {
      lines.push([program, ...args].join(" "));
      return { output: (async function* () {})(), ended: Promise.resolve({ code: 0, errors: "" }) };
    },
  };
  // The command fails after its first Docker call, because the fake clock fires the call's timeout immediately.
  await wherry(["compose", "import", "shop", "--dry-run"], {
    programs,
    respond: storedObjects({ "/api/v1/nodes/n1": { metadata: { name: "n1" } } }).respond,
    runningNode: "/data",
    environment: {
      KUBECONFIG: "/home/me/config",
      DOCKER_HOST: "unix:///shell.sock",
      WHERRY_DOCKER_HOST: "unix:///node.sock",
    },
    files: { "/home/me/compose.yaml": "name: shop\nservices: {web: {image: 'shop:2'}}" },
  });
  expect(lines).toEqual([expect.stringMatching(/^docker --host unix:\/\/\/node\.sock ps /)]);
});
