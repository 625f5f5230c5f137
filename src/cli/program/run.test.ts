import { describe, expect, test } from "bun:test";
import { joinHeaderValues } from "../../env/http.ts";
import { wherry } from "../cluster.test_support.ts";

describe("the command line", () => {
  test("lists the commands if none is given", async () => {
    const { code, out } = await wherry([]);
    expect(code).toBe(0);
    for (const command of ["up", "get", "apply", "exec", "rollout", "uninstall"])
      expect(out).toContain(`\n  ${command} `);
  });

  test("an unknown command suggests the closest one and exits with 2", async () => {
    const { code, err } = await wherry(["git", "pods"]);
    expect(code).toBe(2);
    expect(err).toBe('error: unknown command "git" for "wherry"\n\nDid you mean this?\n\tget\n\nSee wherry --help.\n');
  });

  test("suggests kubectl for a command that only kubectl has", async () => {
    const { code, err } = await wherry(["kustomize", "boat"]);
    expect(code).toBe(2);
    expect(err).toContain('wherry has no "kustomize" command; use kubectl instead');
  });

  test("--version prints the client version without contacting the server", async () => {
    const { code, out, requests } = await wherry(["--version"]);
    expect([code, out, requests]).toEqual([0, expect.stringMatching(/^Client Version: wherry .+\n$/), []]);
  });

  test("suggests the closest create subcommand even if flags follow", async () => {
    const { code, err } = await wherry(["create", "deploymnt", "web", "--image=nginx"]);
    expect(code).toBe(2);
    expect(err).toContain('unknown command "deploymnt" for "wherry create"\n\nDid you mean this?\n\tdeployment');
    const { out } = await wherry(["create", "--help"]);
    for (const name of ["deployment", "role", "token", "cronjob"]) expect(out).toContain(`\n  ${name} `);
  });

  test("--insecure-skip-tls-verify works before and after the command", async () => {
    const flag = "--insecure-skip-tls-verify";
    for (const args of [
      [flag, "get", "pods"],
      ["get", "pods", `${flag}=true`],
    ])
      expect((await wherry(args)).requests[0]?.tls).toEqual({ insecureSkipVerify: true });
    expect((await wherry(["get", "pods", `${flag}=false`])).requests[0]?.tls).toEqual({});
  });

  test("an unknown subcommand is reported with its parent command", async () => {
    const { code, err } = await wherry(["rollout", "staus", "deployment/web"]);
    expect(code).toBe(2);
    expect(err).toContain('unknown command "staus" for "wherry rollout"\n\nDid you mean this?\n\tstatus');
  });

  test("an unknown flag suggests the closest one and exits with 2", async () => {
    const { code, err } = await wherry(["get", "pods", "--all-namespace"]);
    expect(code).toBe(2);
    expect(err).toBe(
      "error: unknown option '--all-namespace'\n(Did you mean --all-namespaces?)\nSee wherry get --help.\n",
    );
  });

  test("an unknown resource type gets a suggestion if discovery does not find it", async () => {
    const { code, err, requests } = await wherry(["get", "posd"]);
    expect(code).toBe(2);
    expect(err).toBe('error: the server doesn\'t have a resource type "posd"; did you mean "pods"?\n');
    expect(requests.map(({ path }) => path)).toEqual(["/apis"]);
  });

  test("a custom resource's short name is resolved through discovery", async () => {
    const resource = {
      resource: "boats",
      responseKind: { kind: "Boat" },
      scope: "Namespaced",
      singularResource: "boat",
      shortNames: ["bt"],
    };
    const versions = [{ version: "v1", resources: [resource] }];
    const { requests } = await wherry(["get", "bt"], {
      respond: ({ path }) =>
        path === "/apis" ? { items: [{ metadata: { name: "example.com" }, versions }] } : undefined,
    });
    expect(requests.map(({ path }) => path.split("?")[0])).toEqual([
      "/apis",
      "/apis/example.com/v1/namespaces/default/boats",
    ]);
  });

  test("a missing argument is a usage error", async () => {
    const { code, err } = await wherry(["create", "namespace"]);
    expect(code).toBe(2);
    expect(err).toContain("missing required argument 'name'");
  });

  test("a command's --help shows an example without contacting the server", async () => {
    const { code, out, requests } = await wherry(["expose", "--help"]);
    expect(code).toBe(0);
    expect(out).toContain("wherry expose deployment web --port=8080 --target-port=80");
    expect(requests).toEqual([]);
  });

  test("global flags may precede the command", async () => {
    const { requests } = await wherry(["-n", "harbour", "get", "pods", "-o", "name"], {
      respond: () => ({ items: [] }),
    });
    expect(requests[0]?.path).toBe("/api/v1/namespaces/harbour/pods?limit=500");
  });

  test("the --as flags set impersonation headers", async () => {
    const args = "get pods --as=joe --as-group a --as-group b --as-uid=7 --as-user-extra=ship=wherry".split(" ");
    const { requests } = await wherry(args);
    const sent = ["user", "group", "uid", "extra-ship"].map((header) =>
      requests[0]?.headers.get(`impersonate-${header}`),
    );
    expect(sent).toEqual(["joe", joinHeaderValues(["a", "b"]), "7", "wherry"]);
    const withoutUser = await wherry(["--as-group", "a", "get", "pods"]);
    expect(withoutUser).toMatchObject({ code: 2, err: expect.stringContaining("require --as USER") });
    const extra = await wherry(["get", "pods", "--as=joe", "--as-user-extra=ship"]);
    expect(extra.err).toContain('--as-user-extra must be KEY=VALUE, not "ship"');
  });

  test("requests have the kubeconfig's token and Wherry's User-Agent", async () => {
    const { requests } = await wherry(["get", "pods", "-o", "name"], { respond: () => ({ items: [] }) });
    expect(requests[0]?.headers.get("authorization")).toBe("Bearer secret-token");
    expect(requests[0]?.headers.get("user-agent")).toBe("wherry/0.1.0");
  });

  test("the error for a missing kubeconfig names its path", async () => {
    const { code, err } = await wherry(["get", "pods", "--kubeconfig", "/nowhere"]);
    expect(code).toBe(2);
    expect(err).toContain("/nowhere");
  });

  test("finds the running node's kubeconfig unless the environment overrides it", async () => {
    const kubeconfig = (server: string) =>
      `current-context: c\ncontexts: [{name: c, context: {cluster: c}}]\nclusters: [{name: c, cluster: {server: "https://${server}"}}]\n`;
    const files = {
      "/srv/boat/kubeconfig.yaml": kubeconfig("running"),
      "/var/lib/wherry/kubeconfig.yaml": kubeconfig("usual"),
      "/srv/named/kubeconfig.yaml": kubeconfig("named"),
    };
    const serverFor = async (environment: Record<string, string>, runningNode?: string) => {
      const nodeOption = runningNode === undefined ? {} : { runningNodeDataDir: runningNode };
      return (await wherry(["get", "pods"], { files, environment, ...nodeOption })).requests[0]?.server;
    };
    expect(await serverFor({}, "/srv/boat")).toBe("running");
    expect(await serverFor({})).toBe("usual");
    expect(await serverFor({ WHERRY_DATA_DIR: "/srv/named" }, "/srv/boat")).toBe("named");
    expect(await serverFor({ KUBECONFIG: "/srv/named/kubeconfig.yaml" }, "/srv/boat")).toBe("named");
    const { code, err } = await wherry(["get", "pods"], { environment: { HOME: "/home/me" } });
    expect(code).toBe(2);
    expect(err).toContain("no kubeconfig at /var/lib/wherry/kubeconfig.yaml or /home/me/.kube/config");
    expect(err).toContain("a node started with --data-dir DIR writes DIR/kubeconfig.yaml");
  });

  test("the error for an invalid kubeconfig gives the cause", async () => {
    const errorForKubeconfig = async (text: string) =>
      (await wherry(["get", "pods", "--kubeconfig", "k"], { files: { "/home/me/k": text } })).err;
    expect(await errorForKubeconfig("a: [b")).toMatch(/^error: the kubeconfig \/home\/me\/k is not YAML: [^\n]+\d\n$/);
    expect(await errorForKubeconfig("apiVersion: v1")).toContain(
      "has no current-context; choose one with --context (available: none)",
    );
    const cluster = (ca: string) =>
      `current-context: c\ncontexts: [{name: c, context: {cluster: c}}]\nclusters: [{name: c, cluster: {server: "https://x", certificate-authority-data: ${ca}}}]\n`;
    for (const ca of ["aGk=", "%%%"])
      expect(await errorForKubeconfig(cluster(`"${ca}"`))).toContain(
        "its certificate-authority-data contains no PEM data",
      );
  });

  test("reports an excess argument, and shows an example in the help of a command group", async () => {
    expect(await wherry(["status", "shop", "boat"])).toMatchObject({
      code: 2,
      err: 'error: unexpected argument "boat"\nSee wherry status --help.\n',
    });
    for (const group of [["rollout"], ["create", "secret"], ["create", "service"], ["set"], ["token"], ["member"]])
      expect((await wherry([...group, "--help"])).out).toContain(`\nExample:\n  wherry ${group.join(" ")} `);
  });

  test("formats an API error as kubectl does", async () => {
    const status = {
      kind: "Status",
      status: "Failure",
      reason: "Forbidden",
      message: 'pods is forbidden: User "x"',
      code: 403,
    };
    const { code, err } = await wherry(["get", "pods"], { respond: () => Response.json(status, { status: 403 }) });
    expect(code).toBe(1);
    expect(err).toBe('Error from server (Forbidden): pods is forbidden: User "x"\n');
  });

  test("lists the causes of a validation error, one per line", async () => {
    const status = (causes: object[]) => ({
      kind: "Status",
      status: "Failure",
      reason: "Invalid",
      message: "x",
      code: 422,
      details: { kind: "Pod", name: "web", causes },
    });
    const first = { field: "spec.containers[0].name", message: "Required value" };
    const second = { field: "metadata.name", message: "Invalid value" };
    const run = (causes: object[]) =>
      wherry(["run", "web", "--image=x"], { respond: () => Response.json(status(causes), { status: 422 }) });
    expect((await run([first])).err).toBe('The Pod "web" is invalid: spec.containers[0].name: Required value\n');
    expect((await run([first, second])).err).toBe(
      'The Pod "web" is invalid: \n* spec.containers[0].name: Required value\n* metadata.name: Invalid value\n',
    );
  });

  test("prints the server's warnings", async () => {
    const respond = () =>
      Response.json(
        { kind: "Pod", apiVersion: "v1", metadata: { name: "web" } },
        {
          status: 201,
          headers: { warning: '299 - "unknown field \\"spec.x\\""' },
        },
      );
    const { err } = await wherry(["run", "web", "--image=x"], { respond });
    expect(err).toBe('Warning: unknown field "spec.x"\n');
  });

  test("uninstall requires --yes without a terminal, and prints what it removes", async () => {
    const uninstall = {
      list: async () => ["every container of its pods"],
      remove: async (node: { dataDir: string }, report: (line: string) => Promise<void>) =>
        report(`Removed ${node.dataDir}.`),
    };
    const unconfirmed = await wherry(["uninstall"], { uninstall });
    expect(unconfirmed.code).toBe(2);
    const done = await wherry(["uninstall", "--yes", "--data-dir", "boat"], { uninstall });
    expect(done).toMatchObject({ code: 0, out: "Removed /home/me/boat.\n" });
  });

  test("uninstall also removes the binary, unless a data directory or --keep-program is given", async () => {
    const removesBinary = async (argv: readonly string[], environmentOverrides: Record<string, string> = {}) => {
      let received: boolean | undefined;
      const uninstall = {
        list: async (node: { readonly removesBinary: boolean }) => {
          received = node.removesBinary;
          return [];
        },
        remove: async () => undefined,
      };
      await wherry(["uninstall", "--yes", ...argv], { uninstall, environment: environmentOverrides });
      return received;
    };
    expect(await removesBinary([])).toBe(true);
    expect(await removesBinary(["--keep-program"])).toBe(false);
    expect(await removesBinary(["--data-dir", "/srv/boat"])).toBe(false);
    expect(await removesBinary([], { WHERRY_DATA_DIR: "/srv/boat" })).toBe(false);
  });

  test("uninstall on a terminal removes nothing until the answer is yes", async () => {
    let removed = 0;
    const uninstall = {
      list: async () => ["every container of its pods"],
      remove: async () => {
        removed++;
      },
    };
    const declined = await wherry(["uninstall"], { uninstall, terminal: true, input: "no\n" });
    expect(declined.out).toContain("every container of its pods");
    expect(declined.out).toContain("Nothing was removed.");
    const endOfInput = await wherry(["uninstall"], { uninstall, terminal: true, input: "" });
    expect(endOfInput.out).toContain("Nothing was removed.");
    expect(removed).toBe(0);
    await wherry(["uninstall"], { uninstall, terminal: true, input: "yes\n" });
    expect(removed).toBe(1);
  });
});
