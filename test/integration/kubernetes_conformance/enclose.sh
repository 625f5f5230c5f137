#!/bin/bash
# Runs as process 1 of new namespaces, and gives a command a root file system whose changes are discarded.
#
#   enclose.sh SCRATCH RESOLVER SHARED_DIRECTORY... -- COMMAND...
#
# SCRATCH holds the enclosure's /tmp and /mnt. Only it and the shared directories are written to the host's disk.
set -euo pipefail
scratch=$1 resolver=$2
shift 2
cd "$scratch"
mkdir root changes tmp mnt
chmod 1777 tmp
mount -t tmpfs tmpfs changes
mkdir changes/{upper,work}
mount -t overlay overlay -o lowerdir=/,upperdir=changes/upper,workdir=changes/work root
for name in dev sys; do mount --rbind /$name root/$name; done
for name in tmp mnt; do mount --bind $name root/$name; done
mount -t proc proc root/proc
mount -t tmpfs tmpfs root/run
while [ "$1" != -- ]; do
  mkdir -p "root$1"
  mount --bind "$1" "root$1"
  shift
done
shift
rm -f root/etc/resolv.conf
echo "nameserver $resolver" >root/etc/resolv.conf

mkdir root/run/old
cd root
pivot_root . run/old
umount --lazy /run/old
mount --make-rshared /
# This shell remains process 1, because it reaps the orphans of Docker and of the pods.
"$@" &
wait $!
