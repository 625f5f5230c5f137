import { afterEach, beforeEach, describe, expect, test } from "bun:test";
import { chmod, chown, mkdtemp, readdir, rm, stat, symlink, writeFile } from "node:fs/promises";
import { createServer } from "node:net";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { sleep } from "../../env/clock.ts";
import { ProxyDirectory } from "../../proxy/dataplane/directory.ts";
import { VirtualClock } from "../../sim/clock.ts";
import {
  DataDirectoryInUse,
  hostAddress,
  lockDataDirectory,
  lockNetwork,
  makePrivate,
  NetworkInUse,
  runningNodeDataDir,
  waitForNetwork,
} from "./host.ts";

let directory: string;
beforeEach(async () => {
  directory = await mkdtemp(join(tmpdir(), "wherry-lock-"));
});
afterEach(() => rm(directory, { recursive: true, force: true }));

test("makePrivate closes a directory to other users, and ignores a missing one", async () => {
  await chmod(directory, 0o755);
  for (const path of [directory, join(directory, "missing")]) await makePrivate(path);
  expect((await stat(directory)).mode & 0o777).toBe(0o700);
});

describe("lockDataDirectory", () => {
  test("a directory can be locked again after it is unlocked", async () => {
    const release = await lockDataDirectory(directory);
    await release();
    await (await lockDataDirectory(directory))();
  });

  test("the lock of a running process is not taken over", async () => {
    const parent = process.ppid;
    const stat = await Bun.file(`/proc/${parent}/stat`).text();
    const startTime = stat.slice(stat.lastIndexOf(")") + 2).split(" ")[19];
    // A lock contains the pid and the start time of its holder.
    await writeFile(join(directory, "lock"), `${parent} ${startTime}\n`);
    await expect(lockDataDirectory(directory)).rejects.toThrow(DataDirectoryInUse);
  });

  test("a lock is taken over if its process has exited or its pid was reused", async () => {
    for (const content of [`${process.ppid} 1\n`, "", "\0\0\0\0"]) {
      await writeFile(join(directory, "lock"), content);
      await (await lockDataDirectory(directory))();
    }
    await symlink(`${process.ppid} 1`, join(directory, "lock"));
    await (await lockDataDirectory(directory))();
    expect(await readdir(directory)).toEqual([]);
  });

  test("the lock of a zombie process is taken over", async () => {
    // The shell execs a command that never reaps its child, so the killed child stays a zombie.
    const parent = Bun.spawn(["sh", "-c", "sleep 600 & echo $!; exec sleep 600"], { stdout: "pipe" });
    try {
      const { value } = await parent.stdout.getReader().read();
      const pid = Number(new TextDecoder().decode(value));
      const readStatFields = async () => {
        const text = await Bun.file(`/proc/${pid}/stat`).text();
        return text.slice(text.lastIndexOf(")") + 2).split(" ");
      };
      const startTime = (await readStatFields())[19];
      while ((await Bun.file(`/proc/${parent.pid}/comm`).text()) !== "sleep\n") await Bun.sleep(5);
      await symlink(`${pid} ${startTime}`, join(directory, "lock"));
      await expect(lockDataDirectory(directory)).rejects.toThrow(DataDirectoryInUse);
      process.kill(pid, "SIGKILL");
      while ((await readStatFields())[0] !== "Z") await Bun.sleep(5);
      await (await lockDataDirectory(directory))();
      const proxy = new ProxyDirectory(join(directory, "proxy"));
      proxy.create();
      await writeFile(join(directory, "proxy", "proxy.pid"), `${pid} ${startTime}\n`);
      expect(proxy.lockHolderPid()).toBeUndefined();
      expect(() => proxy.lock(process.pid)).not.toThrow();
    } finally {
      parent.kill("SIGKILL");
    }
  });

  test("only one of several concurrent processes takes over a stale lock", async () => {
    await symlink(`${process.ppid} 1`, join(directory, "lock"));
    const script = `
      import { lockDataDirectory } from ${JSON.stringify(join(import.meta.dir, "host.ts"))};
      await lockDataDirectory(${JSON.stringify(directory)}).then(() => console.log("mine"), () => console.log("not mine"));
      // Hold the lock until every process has tried to take it.
      await Bun.stdin.text();
    `;
    const contenders = Array.from({ length: 6 }, () =>
      Bun.spawn([process.execPath, "-e", script], { stdin: "pipe", stdout: "pipe" }),
    );
    const outputs: string[] = [];
    for (const { stdout } of contenders) {
      const { value } = await stdout.getReader().read();
      outputs.push(new TextDecoder().decode(value).trim());
    }
    for (const { stdin } of contenders) stdin.end();
    await Promise.all(contenders.map(({ exited }) => exited));
    expect(outputs.filter((output) => output === "mine")).toHaveLength(1);
  });
});

test("the host's address is an IPv4 address", () => {
  expect(hostAddress()).toMatch(/^\d+\.\d+\.\d+\.\d+$/);
});

test("only one node can lock a network namespace, and the error names the holder", async () => {
  const name = `\0wherry-test-${crypto.randomUUID()}`;
  const release = await lockNetwork("/srv/first", name);
  const second = lockNetwork("/srv/second", name);
  await expect(second).rejects.toThrow(NetworkInUse);
  await expect(second).rejects.toThrow(`process ${process.pid} with the data directory /srv/first`);
  await second.catch(() => undefined);
  await release();
  await (await lockNetwork("/srv/second", name))();
});

test("runningNodeDataDir returns the lock holder's data directory, unless the holder's response cannot be verified", async () => {
  const name = `\0wherry-test-${crypto.randomUUID()}`;
  expect(await runningNodeDataDir(name)).toBeUndefined();
  const release = await lockNetwork(directory, name);
  expect(await runningNodeDataDir(name)).toBe(directory);
  if (process.getuid?.() === 0) {
    await chown(directory, 65534, 65534);
    expect(await runningNodeDataDir(name)).toBeUndefined();
    await chown(directory, 0, 0);
  }
  await release();
  const impostor = createServer((socket) => void socket.end(`process 1 with the data directory ${directory}`));
  await new Promise<void>((resolve) => impostor.listen({ path: name }, resolve));
  expect(await runningNodeDataDir(name)).toBeUndefined();
  await new Promise((resolve) => impostor.close(resolve));
});

test("runningNodeDataDir waits for a node that responds slowly", async () => {
  const name = `\0wherry-test-${crypto.randomUUID()}`;
  const slowNode = createServer((socket) => {
    setTimeout(() => socket.end(`process ${process.pid} with the data directory ${directory}`), 1500);
  });
  await new Promise<void>((resolve) => slowNode.listen({ path: name }, resolve));
  expect(await runningNodeDataDir(name)).toBe(directory);
  await new Promise((resolve) => slowNode.close(resolve));
});

test.each([
  ["an IPv4 address", "192.0.2.7", ["2001:db8::7"], true, "192.0.2.7"],
  ["its first IPv6 address", undefined, ["2001:db8::7"], false, "192.0.0.8"],
  ["nothing new", undefined, ["2001:db8::7"], true, undefined],
  ["nothing", undefined, [], false, undefined],
])("a server without IPv4 restarts only for a new address: %s", async (_, ipv4, ipv6, hadIpv6, expected) => {
  const clock = new VirtualClock();
  const waiting = waitForNetwork(clock, { hostAddress: () => ipv4, hostIpv6Addresses: () => ipv6 }, hadIpv6);
  expect(await clock.complete(Promise.race([waiting, sleep(clock, 30_000)]), 60_000)).toBe(expected);
});
