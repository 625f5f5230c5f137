import { describe, expect, test } from "bun:test";
import { parse } from "yaml";
import { type CliResult, wherry } from "../../cluster.test_support.ts";

const path = "/home/me/config";
const kubeconfig = `# mine
apiVersion: v1
kind: Config
current-context: sea
contexts:
- {name: sea, context: {cluster: sea, user: joe, namespace: harbour}}
- {name: lake, context: {cluster: lake, user: ann}}
clusters:
- {name: sea, cluster: {server: "https://sea:6443", certificate-authority: ca.crt}}
- {name: lake, cluster: {server: "https://lake:6443", certificate-authority-data: Y2E=, proxy-url: "http://p"}}
users:
- {name: joe, user: {token: swordfish}}
- {name: ann, user: {client-certificate-data: Y3J0, client-key-data: a2V5}}
`;
const run = (...args: string[]): Promise<CliResult> =>
  wherry(["config", ...args], { files: { [path]: kubeconfig, "/home/me/ca.crt": "the CA" } });
const runAndReadBack = async (...args: string[]) => {
  const { writtenFiles, out } = await run(...args);
  return { out, file: parse(writtenFiles[path] ?? "") };
};

describe("config", () => {
  test("view redacts credentials unless --raw is given", async () => {
    const { out } = await run("view");
    expect(out).not.toMatch(/swordfish|Y2E=|a2V5/);
    expect(out).toContain("certificate-authority-data: DATA+OMITTED");
    expect(out).toContain("token: REDACTED");
    expect(parse((await run("view", "--raw")).out).users[1].user.token).toBe("swordfish");
  });

  test("view --minify keeps only the current context's entries, and --flatten embeds files", async () => {
    const { clusters, contexts, users } = parse((await run("view", "--minify", "--flatten", "--raw")).out);
    expect([contexts.length, users.length]).toEqual([1, 1]);
    expect(clusters).toEqual([
      { name: "sea", cluster: { server: "https://sea:6443", "certificate-authority-data": btoa("the CA") } },
    ]);
    expect((await run("view", "--minify", "--context=lake", "-o", "jsonpath={..server}")).out).toBe(
      "https://lake:6443",
    );
  });

  test("get-contexts marks the current context", async () => {
    expect((await run("get-contexts")).out.split("\n")).toEqual([
      "CURRENT   NAME   CLUSTER   AUTHINFO   NAMESPACE",
      "          lake   lake      ann        ",
      "*         sea    sea       joe        harbour",
      "",
    ]);
    expect((await run("get-contexts", "-o", "name")).out).toBe("lake\nsea\n");
    expect((await run("get-contexts", "see", "--no-headers")).err).toBe(
      'error: context see not found; did you mean "sea"?\n',
    );
    expect((await run("current-context")).out).toBe("sea\n");
  });

  test("use-context changes only current-context, and fails for an unknown context", async () => {
    const { out, file } = await runAndReadBack("use-context", "lake");
    expect(out).toBe('Switched to context "lake".\n');
    expect(file["current-context"]).toBe("lake");
    expect(file.clusters[0].cluster["proxy-url"]).toBe("http://p");
    expect(await run("use-context", "pond")).toMatchObject({ code: 1, writtenFiles: {} });
  });

  test("set-context changes the current context's namespace, or adds a context", async () => {
    const changed = await runAndReadBack("set-context", "--current", "--namespace=dock");
    expect(changed.out).toBe('Context "sea" modified.\n');
    expect(changed.file.contexts[1]).toEqual({
      name: "sea",
      context: { cluster: "sea", user: "joe", namespace: "dock" },
    });
    const cleared = await runAndReadBack("set-context", "--current", "--namespace=");
    expect(cleared.file.contexts[1].context).toEqual({ cluster: "sea", user: "joe" });
    const added = await runAndReadBack("set-context", "bay", "--cluster=sea", "--user=ann");
    expect(added.out).toBe('Context "bay" created.\n');
    expect(added.file.contexts[0]).toEqual({ name: "bay", context: { cluster: "sea", user: "ann" } });
    expect((await run("set-context")).code).toBe(2);
    expect((await run("set-context", "sea", "--current")).code).toBe(2);
  });

  test("rename-context and delete-context handle the current context", async () => {
    const { file } = await runAndReadBack("rename-context", "sea", "ocean");
    expect(file["current-context"]).toBe("ocean");
    expect((await run("rename-context", "sea", "lake")).err).toContain('the context "lake" already exists');
    const { err, writtenFiles } = await run("delete-context", "sea");
    expect(err).toContain("this removed your active context");
    expect(parse(writtenFiles[path] ?? "").contexts).toHaveLength(1);
    expect((await run("delete-context", "pond")).err).toContain("cannot delete context pond, not in");
  });
});
