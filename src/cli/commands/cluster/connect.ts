import { Command } from "@commander-js/extra-typings";
import { describeError } from "../../../env/log.ts";
import { goYaml } from "../../../lib/yaml/go_yaml.ts";
import type { Cli } from "../../cli.ts";
import { UsageError } from "../../errors.ts";
import { mergeRemoteKubeconfig, readUserKubeconfig } from "../../kubeconfig/connect.ts";
import { sortedKubeconfig } from "../../kubeconfig/edit.ts";
import { directoryOf } from "../../path.ts";
import { openSession } from "../../session.ts";
import { readOutput, runOverSsh } from "../../ssh.ts";

export function define(cli: Cli) {
  return new Command()
    .description("Fetch a server's kubeconfig over SSH, merge it into your kubeconfig, and switch to the new context")
    .argument("<server>", "SSH destination as USER@HOST. The user must be root or have passwordless sudo")
    .option("--name <name>", "Name of the context (default: the hostname)")
    .addHelpText("after", "\nExample:\n  wherry connect root@192.0.2.7")
    .action(async (target, { name = hostOf(target) }) => {
      const output = await readOutput(
        runOverSsh(cli, target, 'echo "$SSH_CONNECTION"; $S wherry kubeconfig'),
        `read the kubeconfig of ${target}`,
      );
      const { path, content } = await readUserKubeconfig(cli);
      const changed = mergeRemoteKubeconfig(content, output, { name, target, path });
      await cli.env.disk.makeDirectory(directoryOf(path));
      const text = goYaml(sortedKubeconfig(changed.file));
      await cli.env.disk.writeFileAtomic(path, new TextEncoder().encode(text), { mode: 0o600 });
      await cli.print(`Switched to context "${name}", saved in ${path}.`);
      try {
        const { api } = await openSession(
          cli.env,
          { kubeconfig: path, context: name, requestTimeoutMs: timeoutMs },
          () => undefined,
        );
        await api.json({ method: "GET", path: "/version" });
      } catch (error) {
        throw new Error(
          `cannot reach ${changed.server} from this host: ${describeError(error)}\nIf a firewall blocks the port, open a tunnel with "ssh -N -L 6443:127.0.0.1:6443 ${target}" and use --server https://127.0.0.1:6443`,
        );
      }
      await cli.print("The API server is reachable. Try: wherry get nodes");
    });
}

const timeoutMs = 10_000;

function hostOf(target: string): string {
  const host = target.slice(target.lastIndexOf("@") + 1);
  if (host !== "") return host;
  throw new UsageError(`"${target}" is not a valid server: use USER@HOST`);
}
