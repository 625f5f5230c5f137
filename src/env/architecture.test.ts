import { expect, test } from "bun:test";
import { closeSync, openSync, readSync } from "node:fs";
import { buildPauseBinary } from "../node/docker/pause_image.ts";
import { elfHeaderBytes, executableArchitecture, parseArchitecture, processArchitecture } from "./architecture.ts";

test("parses the architecture names of Go, Node and the kernel", () => {
  expect(["amd64", "x64", "x86_64"].map(parseArchitecture)).toEqual(["amd64", "amd64", "amd64"]);
  expect(["arm64", "aarch64"].map(parseArchitecture)).toEqual(["arm64", "arm64"]);
  for (const name of ["arm", "armv7l", "386", "riscv64", ""]) expect(parseArchitecture(name)).toBeUndefined();
});

test("the ELF header gives the architecture of an executable", () => {
  const header = new Uint8Array(elfHeaderBytes);
  const fd = openSync(process.execPath, "r");
  readSync(fd, header);
  closeSync(fd);
  expect(executableArchitecture(header)).toBe(processArchitecture());
  expect(executableArchitecture(buildPauseBinary("amd64"))).toBe("amd64");
  expect(executableArchitecture(buildPauseBinary("arm64"))).toBe("arm64");
});

test("returns no architecture for scripts, truncated files and unsupported executables", () => {
  const arm64 = buildPauseBinary("arm64");
  const script = Buffer.from("#!/bin/sh\necho this is a script\n");
  // The last three files have one ELF header byte changed, to mark them as 32-bit, big-endian and RISC-V respectively.
  for (const file of [script, arm64.subarray(0, 19), arm64.with(4, 1), arm64.with(5, 2), arm64.with(18, 243)])
    expect(executableArchitecture(file)).toBeUndefined();
});
