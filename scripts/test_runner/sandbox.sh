#!/bin/bash
# Runs a test host until standard input ends: sandbox.sh [PATH...] -- DOCKERD... See sandbox.ts.
# Each PATH below /tmp stays visible. Prints "ready PID" when Docker answers.
set -euo pipefail

if [ "${1:-}" != --inside ]; then
  scratch=$(mktemp -d /var/tmp/wherry-test-XXXXXX)
  # The namespace's mounts do not exist here, so this removes only what the tests have written.
  trap 'rm -rf --one-file-system "$scratch"' EXIT
  unshare --mount --net --uts --ipc --pid --fork --kill-child --propagation slave "$0" --inside "$scratch" "$@"
  exit
fi

scratch=$2
shift 2
# /proc is still the host's, so this is the PID by which the runner enters the namespaces.
read -r pid _ </proc/self/stat
mount -t proc proc /proc

mkdir -m 1777 "$scratch/tmp"
while [ "$1" != -- ]; do
  path=$1
  shift
  [[ $path == /tmp/* ]] || continue
  top=${path#/tmp/}
  top=${top%%/*}
  if [ -d "/tmp/$top" ] && mkdir "$scratch/tmp/$top" 2>/dev/null; then mount --rbind "/tmp/$top" "$scratch/tmp/$top"; fi
done
shift
mount --rbind "$scratch/tmp" /tmp

# An empty /run hides the host's systemd, Docker and containerd. /etc/resolv.conf may be a link into it.
resolver=$(readlink -m /etc/resolv.conf)
servers=$(cat /run/systemd/resolve/resolv.conf 2>/dev/null || cat "$resolver" 2>/dev/null || true)
mount -t tmpfs -o mode=755 run /run
mkdir -m 1777 /run/lock
if [[ $resolver == /run/* ]]; then
  mkdir -p "${resolver%/*}"
  echo "$servers" >"$resolver"
fi
[ ! -d /etc/docker ] || mount -t tmpfs docker /etc/docker

# /sys/class/net shows the network of the process that has mounted it.
mkdir "$scratch/sys"
mount -t sysfs sysfs "$scratch/sys"
mount --rbind /sys/fs/cgroup "$scratch/sys/fs/cgroup"
[ ! -d /sys/kernel/security/apparmor ] || mount --rbind /sys/kernel/security "$scratch/sys/kernel/security"
mount --rbind "$scratch/sys" /sys
mount --make-rshared /

# The gateway has no other link. It takes every address for its own, so a connection to the outside is refused at once.
ip link set lo up
ip netns add gateway
ip link add uplink0 type veth peer name downlink0 netns gateway
ip address add 192.0.2.2/24 dev uplink0
ip link set uplink0 up
ip route add default via 192.0.2.1
nsenter --net=/run/netns/gateway sh -ec '
  echo 2 >/proc/sys/net/ipv4/conf/all/arp_ignore
  echo 0 >/proc/sys/net/ipv4/icmp_ratemask
  ip link set lo up
  ip address add 192.0.2.1/24 dev downlink0
  ip link set downlink0 up
  ip route add local default dev lo'

"$@" --data-root "$scratch/docker" </dev/null >"$scratch/dockerd.log" 2>&1 &
dockerd=$!
until docker version >/dev/null 2>&1; do
  if ! kill -0 "$dockerd" 2>/dev/null || [ "$SECONDS" -gt 180 ]; then
    echo "dockerd did not start. Its log ends with:"
    tail -n 5 "$scratch/dockerd.log"
    exit 1
  fi
  sleep 0.2
done
echo "ready $pid"

# This is process 1: bash reaps the orphans, and the kernel kills every other process when it exits.
while read -r _; do :; done
kill "$dockerd" 2>/dev/null || true
timeout 20 tail --pid="$dockerd" --sleep-interval=0.1 --follow /dev/null || true
