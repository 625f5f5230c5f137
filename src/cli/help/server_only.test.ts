import { expect, test } from "bun:test";
import { wherry } from "../cluster.test_support.ts";
import { serverCommands, serverFlags } from "./server_only.ts";

const client = (line: string, options = {}) => wherry(line.split(" ").filter(Boolean), { isClient: true, ...options });
const flagLines = Object.entries(serverFlags).flatMap(([command, flags]) => flags.map((flag) => [command, flag]));

test.each([
  ...serverCommands,
  ...flagLines.map((words) => words.join(" ")),
  "up --help",
  "help join",
  "-n shop uninstall --yes",
  "doctor --data-dir=/srv",
  "restore /mnt/backups",
])("the client says that %s needs a server, and does nothing", async (line) => {
  const result = await client(line);
  expect(result).toMatchObject({ code: 2, out: "", requests: [] });
  expect(result.err).toContain("works only on a server, and this is the client");
});

test.each([...serverCommands.map((name) => name.match(/^(.*?) ?(\S+)$/)?.slice(1) ?? []), ...flagLines])(
  "the help and the completion of 'wherry %s' offer %s only on a server",
  async (command = "", term = "") => {
    const item = new RegExp(`^ +${term} `, "m");
    expect((await wherry([...command.split(" ").filter(Boolean), "--help"])).out).toMatch(item);
    const { out } = await client(`${command} --help`);
    expect(out).not.toMatch(item);
    expect(out).not.toMatch(new RegExp(`^  wherry .* ${term}`, "m"));
    expect(out.replaceAll("\n", " ")).toMatch(new RegExp(`Only on a server: [^.]*${term}`));
    expect((await client(`__complete -- ${command} ${term}`)).out.split("\n")).not.toContain(term);
  },
);

test("a subcommand or an argument may have the name of a server's command or flag", async () => {
  for (const line of ["compose up --help", "exec web -- app --data-dir /srv"])
    expect((await client(line)).err).not.toContain("only on a server");
});

const leftovers = {
  "/var/lib/wherry/kubeconfig.yaml": "not: a kubeconfig",
  "/var/lib/wherry/agent.json": "{}",
};

test.each(["apps", "status", "doctor"])(
  "without a login, %s says how to log in, and ignores a node's files",
  async (line) => {
    const { code, out, err } = await client(line, { environment: { HOME: "/home/me" }, files: leftovers });
    expect([code, out]).toEqual([2, ""]);
    expect(err).toContain('no kubeconfig at /home/me/.kube/config. Run "wherry login LINK"');
  },
);

test("doctor checks only the cluster, and does not suggest starting a node here", async () => {
  const { code, out } = await client("doctor", { files: leftovers });
  expect(code).toBe(1);
  expect(out).toContain("wherry doctor   # on the server");
  expect(out).toContain("there is no node on this host");
});
