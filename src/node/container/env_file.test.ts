import { expect, test } from "bun:test";
import { execFileSync } from "node:child_process";
import { mkdtemp, readdir, rm, symlink, writeFile } from "node:fs/promises";
import { tmpdir } from "node:os";
import { realPodFiles } from "../../env/real/fs/pod_files.ts";
import { envFileValue, readFileKeyValues } from "./env_file.ts";

test.each([
  ["K='v'", "v"],
  ["# K='no'\n\n \t\n  K='$a \\n' # comment\nK='second'", "$a \\n"],
  ["A='one\nK=two'\r\nK='three\nfour'\r\n", "three\nfour"],
  ["K= 'v'", ""],
  ["A='v'\n  ", ""],
])("the env file %j gives K the value %j", (text, value) => {
  expect(envFileValue(text, "K")).toBe(value);
});

test.each(["K=v", 'K="v"', "K ='v'", "='v'", "K", "K=", "K='v", "K='v' x"])("the line %j is rejected", (line) => {
  expect(() => envFileValue(`A='1'\n${line}`, "K")).toThrow("line 2 is not NAME='value'");
});

test("only regular files inside the volume are read, and reading creates nothing", async () => {
  const base = await mkdtemp(`${tmpdir()}/env-file-`);
  const path = `${base}/volume`;
  const read = async (file: string, optional = false) => {
    const fileKeyRef = { volumeName: "v", path: file, key: "K", optional };
    const container = { name: "c", env: [{ name: "A", valueFrom: { fileKeyRef } }] };
    return (await readFileKeyValues(realPodFiles, container, new Map([["v", { path }]]))).get(fileKeyRef);
  };
  try {
    for (const file of [`${path}/env`, `${base}/outside`])
      await realPodFiles.writeFile(file, Buffer.from("K='v'"), 0o644);
    await writeFile(`${path}/large`, Buffer.alloc((1 << 20) + 1));
    for (const [name, target] of Object.entries({ link: "env", up: "../outside", absolute: `${base}/outside` }))
      await symlink(target, `${path}/${name}`);
    execFileSync("mkfifo", [`${path}/fifo`]);
    expect(await read("link")).toBe("v");
    for (const file of ["up", "absolute"]) await expect(read(file)).rejects.toThrow("leaves the volume");
    await expect(read("fifo")).rejects.toThrow("not a regular file");
    await expect(read("large")).rejects.toThrow("larger than");
    await expect(read("missing/env")).rejects.toThrow("does not exist");
    expect(await read("missing/env", true)).toBeUndefined();
    expect(await readdir(path)).not.toContain("missing");
  } finally {
    await rm(base, { recursive: true });
  }
});
