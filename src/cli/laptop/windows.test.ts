import { describe, expect, test } from "bun:test";
import { resolvePath } from "../../apps/compose/project/project.ts";
import { toLongSyntax } from "../../apps/compose/syntax/short_syntax.ts";
import { parseVolumeText } from "../../apps/model/settings/volume_text.ts";
import { realDisk } from "../../env/real/fs/disk.ts";
import { realLocalFiles, sortedNames } from "../../env/real/fs/local_files.ts";
import { decodeFile } from "../../lib/user_files/decode.ts";
import { toWindowsPath } from "../../lib/windows/path.ts";
import { absolutePath, isOnDrive, splitPathList } from "../path.ts";
import { openInBrowser } from "./browser.ts";
import { cliWith } from "./cli.test_support.ts";
import { restoreArguments, restoreVariables } from "./git_bash.ts";
import { onWindows } from "./windows.ts";

const here = "/C:/work/shop";

describe("paths", () => {
  test.each([
    [".\\conf\\a.env", "C:\\work\\shop\\conf\\a.env"],
    ["..\\wiki/", "C:\\work\\wiki"],
    ["d:\\My Files\\x", "D:\\My Files\\x"],
    ["D:/x", "D:\\x"],
    ["C:\\", "C:\\"],
    ["\\\\?\\C:\\x", "C:\\x"],
    ["\\\\wsl$\\Ubuntu\\home", "\\\\wsl$\\Ubuntu\\home"],
    ["\\\\?\\UNC\\nas\\share\\x", "\\\\nas\\share\\x"],
  ])("%s is %s", (typed, native) => {
    const path = absolutePath(here, typed);
    expect(toWindowsPath(path)).toBe(native);
    expect(absolutePath(here, path)).toBe(path);
    expect(resolvePath(here, typed, undefined)).toBe(path);
  });

  test("on Linux, backslashes, semicolons and drives mean nothing", () => {
    expect(absolutePath("/srv", "a\\b")).toBe("/srv/a\\b");
    expect(splitPathList("/srv", "a;b:c:/d")).toEqual(["a;b", "c", "/d"]);
    expect([isOnDrive("/srv", "c:/x"), isOnDrive(here, "c:/x")]).toEqual([false, true]);
  });

  test("a list on Windows has semicolons, or the colons of a shared .env", () => {
    expect(splitPathList(here, "C:\\a;;d:/b;x.yaml:y.yaml")).toEqual(["C:\\a", "d:/b", "x.yaml", "y.yaml"]);
  });

  test.each([
    [here, ".\\conf:/etc/app:ro", { type: "bind", source: `${here}/conf`, target: "/etc/app", read_only: true }],
    ["/srv", ".\\conf\\a:/etc/app", { type: "bind", source: "/srv/conf/a", target: "/etc/app" }],
    [here, "d:\\data:/data", { type: "bind", source: "/D:/data", target: "/data" }],
    [here, `${here}/data:/data:ro`, { type: "bind", source: `${here}/data`, target: "/data", read_only: true }],
    [here, "~\\data:/data", { type: "bind", source: "/C:/Users/ann/data", target: "/data" }],
    [here, "/etc/localtime:/etc/localtime", { type: "bind", source: "/etc/localtime", target: "/etc/localtime" }],
    [here, "c:/data:ro", { type: "volume", source: "c", target: "/data", read_only: true }],
  ])("in %s, a Compose file mounts %s", (directory, text, volume) => {
    const resolve = (path: string) => resolvePath(directory, path, "/C:/Users/ann");
    expect(toLongSyntax({ volumes: [text] }, "web", resolve).volumes).toEqual([volume]);
  });

  test("--volume saves a path with slashes", () => {
    expect(parseVolumeText(".\\conf\\a:/etc/a:ro")).toEqual(["/etc/a", "./conf/a:ro"]);
  });

  test("macOS lists names as Linux does", () => {
    const names = ["f", "é"];
    const decomposed = names.map((name) => name.normalize("NFD"));
    expect(sortedNames(decomposed, "darwin")).toEqual(sortedNames(names, "linux"));
  });
});

describe("the edge", () => {
  const windows = (parts = {}) => {
    const { cli, warnings } = cliWith({
      disk: realDisk,
      files: realLocalFiles,
      workingDirectory: "c:\\",
      ...parts,
      environment: { USERPROFILE: "C:\\Users\\Ann Lee", Path: "C:\\bin" },
    });
    return { env: onWindows(cli.env), warnings };
  };

  test("commands get HOME, PWD and names in upper case", () => {
    expect(windows().env.environment).toMatchObject({ HOME: "/C:/Users/Ann Lee", PWD: "/C:", PATH: "C:\\bin" });
  });

  test.each(["..\\..\\x", "a.txt:stream"])("a container's file named %s is not written", async (name) => {
    const { env } = windows();
    await expect(env.files.makeDirectory(`${here}/${name}`)).rejects.toThrow("EINVAL");
    await expect(env.disk.open(`${here}/${name}`, { create: true })).rejects.toThrow("EINVAL");
  });

  test("messages have the paths that Windows users know", async () => {
    const { env, warnings } = windows();
    await env.terminal.writeError(`no file "${here}/a" at https://x/C:/b`);
    expect(warnings).toEqual(['no file "C:/work/shop/a" at https://x/C:/b']);
  });

  test("PowerShell's UTF-16 is decoded", () => {
    const bytes = Buffer.from("\uFEFFA=é", "utf16le");
    for (const one of [bytes, Buffer.from(bytes).swap16(), Buffer.from("\uFEFFA=é")])
      expect(decodeFile(one)).toBe("A=é");
  });

  test.each([
    ["win32", "https://a/#x&y", true, [["rundll32", "url.dll,FileProtocolHandler", "https://a/#x&y"]]],
    ["darwin", "https://a/#x", true, [["open", "https://a/#x"]]],
    ["darwin", "file:///Applications/Calculator.app", true, []],
    ["darwin", "https://a/#x", false, []],
    ["linux", "https://a/#x", true, []],
  ])("on %s, the browser for %s (terminal: %p)", async (platform, link, isTerminal, expected) => {
    const started: string[][] = [];
    const start = (program: string, args: readonly string[]) => {
      started.push([program, ...args]);
      return { output: (async function* () {})(), exited: Promise.resolve({ code: 0, stderr: "" }) };
    };
    await openInBrowser(cliWith({ platform, commandRunner: { start } }, isTerminal).cli, link);
    expect(started).toEqual(expected);
  });
});

describe("Git Bash", () => {
  const git = "C:/Program Files/Git";
  const bash = {
    MSYSTEM: "MINGW64",
    PATH: "C:\\Users\\ann\\bin;C:\\Program Files\\Git\\usr\\bin;C:\\Windows",
    TEMP: "C:\\Users\\ann\\Temp",
  };

  test.each([
    [`${git}/app/media`, "/app/media"],
    [`${git}/`, "/"],
    [`--probe=${git}/health/`, "--probe=/health/"],
    [`MEDIA=${git}/app/media`, "MEDIA=/app/media"],
    ["CACHE=C:/Users/ann/Temp/cache", "CACHE=/tmp/cache"],
    ["media;C:\\Program Files\\Git\\app\\media", "media:/app/media"],
    [".\\conf;C:\\Program Files\\Git\\etc\\app;ro", "./conf:/etc/app:ro"],
    [`${git}/usr/bin/bash.exe`, "/bin/bash"],
    ["C:/Users/ann/Temp/shop.sql", "C:/Users/ann/Temp/shop.sql"],
    ["C:/Program Files/GitHub/x", "C:/Program Files/GitHub/x"],
    ["echo a\\b; echo c", "echo a\\b; echo c"],
  ])("%s was typed as %s", (rewritten, typed) => {
    expect(restoreArguments([rewritten], bash)).toEqual([typed]);
  });

  test("a container's /tmp is restored", () => {
    expect(restoreArguments(["--", "ls", "C:/Users/ann/Temp"], bash)).toEqual(["--", "ls", "/tmp"]);
  });

  test("a program that may be in /bin or /usr/bin is refused", () => {
    expect(() => restoreArguments([`${git}/usr/bin/env`], bash)).toThrow("MSYS_NO_PATHCONV=1");
  });

  test.each([{ MSYSTEM: "" }, { MSYS_NO_PATHCONV: "1" }])("nothing changes with %j", (change) => {
    expect(restoreArguments([`${git}/app`], { ...bash, ...change })).toEqual([`${git}/app`]);
  });

  test("variables are restored, except those that name programs", () => {
    const environment = { ...bash, EDITOR: `${git}/usr/bin/vim` };
    expect(restoreVariables({ ...environment, MEDIA: `${git}/app` })).toEqual({ ...environment, MEDIA: "/app" });
  });
});
