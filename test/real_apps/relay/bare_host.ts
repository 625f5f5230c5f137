import type { HostImage } from "../../e2e/support/systemd_host.ts";

/** The hosts reach no mirror, so the image has one with what `wherry setup` installs. */
const mirror = "/var/local/mirror";
const mirrored = "docker.io nftables restic btrfs-progs git wireguard-tools";

/** Debian as a provider delivers it: with SSH and sudo, and without Docker. */
export const bareImage: HostImage = {
  name: "bare-host-1",
  packages: "apt,systemd,systemd-sysv,dbus,iproute2,procps,curl,openssh-server,sudo",
  customize: `set -e
    mkdir -p "$1${mirror}/partial"
    APT_CONFIG=$MMDEBSTRAP_APT_CONFIG apt-get --yes --download-only -o APT::Sandbox::User=root \\
      -o "Dir::Cache::archives=$1${mirror}" install ${mirrored}
    cd "$1${mirror}"
    dpkg-scanpackages . >Packages`,
};

export const useMirror = `echo 'deb [trusted=yes] file:${mirror} ./' >/etc/apt/sources.list`;
