import { describe, expect, test } from "bun:test";
import { type Responder, wherry } from "../../cluster.test_support.ts";

const listOf = (...names: string[]) => ({ items: names.map((name) => ({ metadata: { name } })) });
const respond: Responder = ({ path }) => {
  if (path.startsWith("/api/v1/namespaces?")) return listOf("default", "harbour");
  if (path.startsWith("/api/v1/namespaces/harbour/pods?")) return listOf("tug");
  if (path.startsWith("/api/v1/namespaces/default/pods?")) return listOf("web-1", "web-2", "db");
  if (path.startsWith("/apis/apps/v1/namespaces/default/deployments?")) return listOf("web");
  return path.startsWith("/api/v1/nodes?") ? listOf("boat") : undefined;
};
/** Returns the completions of the last word. */
const complete = async (...words: string[]) =>
  (await wherry(["__complete", "--", ...words], { respond })).out.split("\n").slice(0, -1);

describe("completion", () => {
  test("completes commands, subcommands and flags", async () => {
    expect(await complete("unc")).toEqual(["uncordon"]);
    expect(await complete("u")).toEqual(["uncordon", "undelete", "uninstall", "up", "upgrade"]);
    expect(await complete("set", "")).toEqual([
      "apps-domain",
      "dns-zone",
      "env",
      "image",
      "resources",
      "serviceaccount",
      "subject",
    ]);
    expect(await complete("get", "--sel")).toEqual(["--selector"]);
    expect(await complete("get", "--name")).toEqual(["--namespace"]);
  });

  test("completes resource types and object names", async () => {
    expect(await complete("get", "deplo")).toEqual(["deployments"]);
    expect(await complete("get", "pods", "web")).toEqual(["web-1", "web-2"]);
    expect(await complete("describe", "deploy/")).toEqual(["deploy/web"]);
    expect(await complete("rollout", "status", "deployment", "")).toEqual(["web"]);
    expect(await complete("explain", "nod")).toEqual(["nodes"]);
  });

  test("completes pod, node and namespace names, and honours -n", async () => {
    expect(await complete("logs", "-f", "")).toEqual(["db", "web-1", "web-2"]);
    expect(await complete("exec", "-n", "harbour", "-it", "")).toEqual(["tug"]);
    // Bash splits "--flag=value" into three words.
    expect(await complete("exec", "--namespace", "=", "harbour", "")).toEqual(["tug"]);
    expect(await complete("drain", "")).toEqual(["boat"]);
    expect(await complete("get", "pods", "-n", "h")).toEqual(["harbour"]);
  });

  test("completes kubeconfig contexts", async () => {
    expect(await complete("config", "use-context", "")).toEqual(["boat"]);
    expect(await complete("get", "pods", "--context", "b")).toEqual(["boat"]);
  });

  test("prints no output and no error if there are no candidates", async () => {
    for (const words of [
      ["nothing", ""],
      ["get", "-f", ""],
      ["get", "secrets", ""],
      ["exec", "web-1", ""],
    ])
      expect(await wherry(["__complete", "--", ...words], { respond })).toMatchObject({ code: 0, out: "", err: "" });
  });

  test("prints completion scripts for bash, zsh and fish", async () => {
    for (const shell of ["bash", "zsh", "fish"])
      expect((await wherry(["completion", shell])).out).toContain("__complete --");
    expect((await wherry(["completion", "tcsh"])).err).toContain('unsupported shell "tcsh"');
    const { out } = await wherry(["completion", "bash"]);
    // macOS has bash 3.2, which lacks mapfile.
    const testScript =
      "enable -n mapfile readarray; wherry() { printf '%s\\n' \"$#:$*\"; }; COMP_WORDS=(wherry get ''); COMP_CWORD=2; _wherry; echo \"$COMPREPLY\"";
    const { stdout, stderr } = Bun.spawnSync(["bash", "--norc", "-c", `${out}\n${testScript}`]);
    expect(stderr.toString()).toBe("");
    expect(stdout.toString()).toBe("4:__complete -- get \n");
  });
});
