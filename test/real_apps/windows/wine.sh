#!/bin/bash
# Runs Windows programs under Wine. Bun needs the Wine of Debian 13, so this script keeps a Debian 13 tree in WINE_WORK.
#   wine.sh setup                        creates the tree if it is missing, which takes some minutes and 2 GB
#   wine.sh DIR CWD PROGRAM [ARG...]     runs PROGRAM in C:\work\CWD, with DIR as C:\work and DIR/bin in PATH
# Wine is not Windows: its console, links and file locks differ.
set -euo pipefail
work=${WINE_WORK:-/var/tmp/wherry-wine}
export ROOT=$work/root

# Runs a command in the tree, with mounts that no other process sees.
within() {
  exec unshare -m bash -ec '
    mount -t proc proc "$ROOT/proc"; mount --rbind /dev "$ROOT/dev"; mount --rbind /sys "$ROOT/sys"
    mount -t tmpfs tmpfs "$ROOT/tmp"
    [ -z "${DIR:-}" ] || mount --bind "$DIR" "$ROOT/root/.wine/drive_c/work"
    exec chroot "$ROOT" env -u NODE_EXTRA_CA_CERTS -u SSL_CERT_FILE -u TMPDIR HOME=/root XDG_RUNTIME_DIR=/tmp \
      WINEDEBUG=-all LC_ALL=C.UTF-8 "$@"' - "$@"
}

if [ "$1" = setup ]; then
  [ ! -e "$work/done" ] || exit 0
  mirror=$(awk '/^URIs:/ {print $2; exit} /^deb http/ {print $2; exit}' /etc/apt/sources.list.d/debian.sources /etc/apt/sources.list 2>/dev/null || true)
  rm -rf "$ROOT"
  mkdir -p "$work"
  debootstrap --variant=minbase trixie "$ROOT" "$mirror" >"$work/setup.log"
  cp /etc/hosts /etc/resolv.conf "$ROOT/etc/"
  echo force-unsafe-io >"$ROOT/etc/dpkg/dpkg.cfg.d/fast"
  chroot "$ROOT" sh -ec 'apt-get update -qq
    DEBIAN_FRONTEND=noninteractive apt-get install -y -qq --no-install-recommends wine wine64' >>"$work/setup.log" 2>&1
  (within unshare -n sh -ec 'wineboot -i; wineserver -w') >>"$work/setup.log" 2>&1 </dev/null
  mkdir -p "$ROOT/root/.wine/drive_c/work"
  touch "$work/done"
  exit
fi

export DIR=$1
shift
# The shell outlives a Ctrl-C, to report the program's exit code.
within WINEPATH="C:\\work\\bin${WINEPATH:+;$WINEPATH}" sh -c '
  trap : INT; cd "/root/.wine/drive_c/work/$1" || exit; shift; wine "$@"; code=$?; wineserver -k; exit $code' - "$@"
