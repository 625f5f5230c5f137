import { describe, expect, test } from "bun:test";
import type { WebSocketClientConnection } from "../../../env/http.ts";
import type { LocalFiles } from "../../../env/local_files.ts";
import { readTar, tarEnd, tarHeader, tarPadding } from "../../../lib/tar.ts";
import { type Responder, wherry } from "../../cluster.test_support.ts";

const pod = {
  metadata: { name: "web", namespace: "default" },
  spec: { containers: [{ name: "nginx" }] },
  status: { phase: "Running" },
};
const respond: Responder = ({ path }) => (path.endsWith("/pods/web") ? pod : undefined);
const bytes = (text: string) => new TextEncoder().encode(text);

/** A fake local file system that has a directory with two files, and records writes. */
function fakeFiles() {
  const written: Record<string, string> = {};
  const files: LocalFiles = {
    kindOf: async (path) => (path === "/home/me/ship" ? "directory" : path === "/home/me/log" ? "file" : undefined),
    async *walk() {
      const entry = (path: string, text: string) =>
        ({
          path,
          type: "file",
          mode: 0o644,
          size: text.length,
          async *read() {
            yield bytes(text);
          },
        }) as const;
      yield { ...entry("", ""), type: "directory" };
      yield entry("log", "ahoy");
      yield entry("deck/rope", "hemp");
    },
    write: async (path, content) => {
      let text = "";
      for await (const chunk of content) text += new TextDecoder().decode(chunk);
      written[path] = text;
    },
    link: () => Promise.reject(new Error("cp creates no links")),
    removeLink: () => Promise.reject(new Error("cp removes no links")),
    makeDirectory: async (path) => {
      written[path] ??= "directory";
    },
  };
  return { written, files };
}

/**
 * A fake container in which `test -d` succeeds for `directories`. Any other command prints `output`, and its standard
 * input is recorded.
 */
function fakeContainer(directories: readonly string[], output: readonly Uint8Array[] = [], exitCode = 0) {
  const commands: string[] = [];
  const stdin: Uint8Array[] = [];
  const webSocket = (url: string): WebSocketClientConnection => {
    const params = new URL(url).searchParams;
    const command = params.getAll("command");
    commands.push(command.join(" "));
    let closeInput: () => void = () => undefined;
    const stdinClosed = params.has("stdin")
      ? new Promise<void>((resolve) => (closeInput = resolve))
      : Promise.resolve();
    const code = command[0] !== "test" ? exitCode : directories.includes(command[2] ?? "") ? 0 : 1;
    return {
      protocol: "v5.channel.k8s.io",
      closed: Promise.resolve({ code: 1000, reason: "" }),
      // A frame's first byte is its channel: 0 is stdin, 1 is stdout, 3 is the exit status, and 255 closes a channel.
      send: async (frame) => {
        if (frame[0] === 255) closeInput();
        else stdin.push(frame.slice(1));
      },
      messages: (async function* () {
        await stdinClosed;
        for (const chunk of command[0] === "test" ? [] : output) yield Uint8Array.of(1, ...chunk);
        yield Uint8Array.of(3, ...bytes(JSON.stringify(code === 0 ? { status: "Success" } : nonZeroExitStatus(code))));
      })(),
      close: () => undefined,
    };
  };
  return { commands, stdin, webSocket };
}
const nonZeroExitStatus = (code: number) => ({
  status: "Failure",
  reason: "NonZeroExitCode",
  details: { causes: [{ reason: "ExitCode", message: String(code) }] },
});

async function archivePaths(chunks: readonly Uint8Array[]): Promise<string[]> {
  const paths: string[] = [];
  async function* all() {
    yield* chunks;
  }
  for await (const { path } of readTar(all())) paths.push(path);
  return paths;
}

const tarEntry = (path: string, text: string) => [
  tarHeader({ path, type: "file", mode: 0o644, size: text.length }),
  bytes(text),
  tarPadding(text.length),
];

describe("cp", () => {
  test("copies into the destination if it is a directory, and otherwise creates the copy at the destination path", async () => {
    const { files: localFiles } = fakeFiles();
    const withDirectory = fakeContainer(["/srv"]);
    const result = await wherry(["cp", "ship", "web:/srv"], {
      respond,
      localFiles,
      webSocket: withDirectory.webSocket,
    });
    expect(result).toMatchObject({ code: 0, out: "", err: "" });
    expect(withDirectory.commands).toEqual(["test -d /srv", "tar -xmf - -C /srv"]);
    expect(await archivePaths(withDirectory.stdin)).toEqual(["ship/", "ship/log", "ship/deck/rope"]);
    const withoutDirectory = fakeContainer([]);
    await wherry(["cp", "ship", "web:/srv/boat", "--no-preserve"], {
      respond,
      localFiles,
      webSocket: withoutDirectory.webSocket,
    });
    expect(withoutDirectory.commands[1]).toBe("tar --no-same-permissions --no-same-owner -xmf - -C /srv");
    expect(await archivePaths(withoutDirectory.stdin)).toEqual(["boat/", "boat/log", "boat/deck/rope"]);
  });

  test("skips symlinks and rejects entries outside the requested path", async () => {
    const link = tarHeader({ path: "srv/ship/link", type: "symlink", mode: 0, size: 0, target: "/etc" });
    const archive = [...tarEntry("srv/ship/log", "ahoy"), link, ...tarEntry("srv/ship/deck/rope", "hemp"), tarEnd];
    const { files: localFiles, written } = fakeFiles();
    const { webSocket, commands } = fakeContainer([], archive);
    const { code, err } = await wherry(["cp", "web:/srv/ship", "boat"], { respond, localFiles, webSocket });
    expect({ code, err }).toEqual({ code: 0, err: 'warning: skipping symlink: "boat/link" -> "/etc"\n' });
    expect(commands).toEqual(["tar cf - /srv/ship"]);
    expect(written).toMatchObject({ "/home/me/boat/log": "ahoy", "/home/me/boat/deck/rope": "hemp" });

    for (const path of ["srv/ship/../../etc/passwd", "etc/passwd"]) {
      const localDisk = fakeFiles();
      const maliciousContainer = fakeContainer([], [...tarEntry(path, "root"), tarEnd]);
      const rejected = await wherry(["cp", "web:/srv/ship", "boat"], {
        respond,
        localFiles: localDisk.files,
        webSocket: maliciousContainer.webSocket,
      });
      expect(rejected.err).toContain("tar contents corrupted");
      expect(localDisk.written).toEqual({});
    }
  });

  test("reports a missing tar binary rather than a corrupt archive", async () => {
    const { files: localFiles, written } = fakeFiles();
    const expected =
      "command terminated with exit code 126\nerror: wherry cp requires tar in the container, but this container does not have it\n";
    for (const args of [
      ["web:/srv", "boat"],
      ["log", "web:/srv"],
    ]) {
      const { webSocket } = fakeContainer([], [bytes("exec failed: no such file")], 126);
      const { code, err } = await wherry(["cp", ...args], { respond, localFiles, webSocket });
      expect({ code, err }).toEqual({ code: 126, err: expected });
    }
    expect(written).toEqual({});
  });

  test("requires one local path and one path in a pod", async () => {
    const stderrOf = async (...args: string[]) => (await wherry(["cp", ...args], { respond })).err;
    expect(await stderrOf("a")).toContain("source and destination are required");
    expect(await stderrOf("a", "b")).toContain("must be a remote file");
    expect(await stderrOf("web:a", "web:b")).toContain("must be a local file");
    expect(await stderrOf("a", "web:")).toContain("filepath can not be empty");
    expect(await stderrOf("a", "x/y/web:b")).toContain("[[namespace/]pod:]file/path");
    expect(await stderrOf("nothing", "web:/srv")).toBe("error: nothing doesn't exist in local filesystem\n");
  });
});
