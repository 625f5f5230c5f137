/** Prepares this host for the tests that need root and Docker. */
import { ensureDocker, installMissing, nodeDependencies } from "../docker.ts";
import { dockerdCommand, selectedRelease } from "../docker_releases.ts";
import { log } from "./test_run.ts";

export const testPrograms = {
  ...nodeDependencies,
  "/usr/include/fcntl.h": "libc6-dev",
  "/usr/aarch64-linux-gnu/include/fcntl.h": "libc6-dev-arm64-cross",
  btrfs: "btrfs-progs",
  conntrack: "conntrack",
  curl: "curl",
  etcd: "etcd-server",
  etcdctl: "etcd-client",
  gcc: "gcc",
  git: "git",
  h2load: "nghttp2-client",
  lego: "lego",
  "mkfs.ext4": "e2fsprogs",
  nginx: "nginx",
  openssl: "openssl",
  pg_ctlcluster: "postgresql",
  pgrep: "procps",
  ping: "iputils-ping",
  restic: "restic",
  script: "bsdutils",
  shellcheck: "shellcheck",
  unzip: "unzip",
  xz: "xz-utils",
  zstd: "zstd",
};

/** Runs `work` with the host's Docker and the tests' Debian packages. Stops Docker afterwards, if it has started it. */
export async function onTestHost<T>(work: () => Promise<T>): Promise<T> {
  // A separate data root keeps the newest release from migrating the installed Docker's data.
  const newest = () => [...dockerdCommand("newest"), "--data-root=/var/lib/wherry-test-docker"];
  const daemon = await ensureDocker(log, selectedRelease() === "newest" ? newest : undefined);
  try {
    installMissing(testPrograms, log);
    return await work();
  } finally {
    await daemon.stop();
  }
}
