#!/bin/sh
# Installs Wherry on a server with Docker: the executable, man page, shell completion and systemd unit. Lists the
# changes and asks before making them. It needs no internet access.
# Run it from an unpacked archive, or pass one: install.sh wherry-VERSION-linux-ARCH.tar.xz.
# `wherry uninstall` removes everything that it installs.
set -eu

usage() {
  cat <<'END'
Usage: install.sh [FLAGS] [ARCHIVE]

Install the Wherry executable, man page, shell completion and systemd units. A unit that you have edited is kept.

ARCHIVE is the path or https URL of wherry-VERSION-linux-ARCH.tar.xz (default: the files in this script's directory).

Flags:
  -y, --yes       Do not ask for confirmation
      --force     Install even if the preflight checks fail
      --tune-host Apply the recommended kernel, Docker and clock settings without asking
      --dry-run   Run the checks and list the changes, without making them
      --root DIR  Install under DIR, for example into a disk image (default: /)
  -h, --help      Show this help

Example:
  sudo ./install.sh --dry-run
END
}

fail() { echo "error: $1" >&2; exit "${2:-1}"; }

root='' yes='' force='' dry='' tune='' archive=''
while [ $# -gt 0 ]; do
  case $1 in
    --yes | -y) yes=1 ;;
    --force) force=1 ;;
    --dry-run) dry=1 ;;
    --tune-host) tune=1 ;;
    --root) [ $# -gt 1 ] || fail "--root requires a directory" 2; root=${2%/}; shift ;;
    --root=*) root=${1#--root=}; root=${root%/} ;;
    --help | -h) usage; exit 0 ;;
    -*) usage >&2; fail "unknown flag $1" 2 ;;
    *) [ -z "$archive" ] || fail "expected one archive, but got both $archive and $1" 2; archive=$1 ;;
  esac
  shift
done

case "$(uname -s) $(uname -m)" in
  'Linux x86_64') arch=amd64 ;;
  'Linux aarch64') arch=arm64 ;;
  *) fail "Wherry requires Linux on amd64 (x86_64) or arm64 (aarch64), but this host is $(uname -s) on $(uname -m)" ;;
esac
# Some boards run a 32-bit system on a 64-bit kernel.
[ "$(getconf LONG_BIT 2>/dev/null)" != 32 ] || fail "Wherry requires a 64-bit operating system, but this one is 32-bit; install its $arch edition"
[ -n "$root" ] || [ -n "$dry" ] || [ "$(id -u)" = 0 ] || fail "installation requires root; run this script with sudo"
[ -z "$root" ] || [ -z "$tune" ] || fail "--tune-host changes the running host, so it cannot be used with --root" 2
if [ -f "$root/var/lib/dpkg/info/wherry.list" ] && [ -f "$root/usr/bin/wherry" ]; then
  fail "Wherry is installed from the Debian package, which these files would override; install the new package instead, or run \"apt remove wherry\" first, which keeps the node's data"
fi

scratch=$(mktemp -d)
trap 'rm -rf "$scratch"' EXIT
trap 'exit 1' HUP INT TERM

case $archive in
  '') source=$(cd "$(dirname "$0")" && pwd) ;;
  https://*)
    echo "Downloading $archive"
    curl --fail --location --progress-bar --output "$scratch/archive" "$archive" || fail "cannot download $archive"
    archive=$scratch/archive ;;
  *) [ -f "$archive" ] || fail "file not found: $archive" ;;
esac
if [ -n "$archive" ]; then
  mkdir "$scratch/unpacked"
  tar -C "$scratch/unpacked" --strip-components=1 -xf "$archive" || fail "cannot unpack $archive; check that it is complete and that xz is installed"
  source=$scratch/unpacked
fi
for file in wherry wherry.service wherry-witness.service first-start wherry.1 completion/bash completion/zsh completion/fish; do
  [ -f "$source/$file" ] || fail "$file is missing from $source; pass the path of wherry-VERSION-linux-$arch.tar.xz"
done
# Read e_machine from the ELF header instead of running the file, because the host may emulate other architectures.
case $(od -An -tx1 -j18 -N2 "$source/wherry" 2>/dev/null) in
  ' 3e 00') built_for=amd64 ;;
  ' b7 00') built_for=arm64 ;;
  *) built_for=$arch ;;
esac
[ "$built_for" = "$arch" ] || fail "this executable is for $built_for, but this host is $arch, so nothing was installed; use wherry-VERSION-linux-$arch.tar.xz"
version=$("$source/wherry" version --client) || fail "the executable does not run on this host; it needs glibc, and on amd64 a CPU with AVX2; for an older CPU, build it with ./scripts/build.sh --baseline"

echo "Running preflight checks"
if ! "$source/wherry" doctor --before-install; then
  [ -n "$force" ] || [ -n "$dry" ] || fail "preflight checks failed, so nothing was installed; fix the problems above, or use --force"
fi

bin=/usr/local/bin/wherry
units=/etc/systemd/system
share=/usr/local/share
record=$share/wherry/installed
# The source and destination of each file. Each unit also has a pristine copy, which a later run uses to detect edits.
files="wherry $bin
wherry.service $units/wherry.service
wherry.service $share/wherry/wherry.service
wherry-witness.service $units/wherry-witness.service
wherry-witness.service $share/wherry/wherry-witness.service
wherry.1 $share/man/man1/wherry.1
completion/bash $share/bash-completion/completions/wherry
completion/zsh $share/zsh/site-functions/_wherry
completion/fish $share/fish/vendor_completions.d/wherry.fish"

# Prints the planned action for the destination $2, whose source is $1.
action() {
  if [ ! -e "$root$2" ]; then echo new
  elif cmp -s "$source/$1" "$root$2"; then echo unchanged
  elif [ "$2" = "$units/$1" ] && ! cmp -s "$root$2" "$root$share/wherry/$1"; then echo kept
  else echo replaced; fi
}
plan=$(echo "$files" | while read -r from to; do echo "$(action "$from" "$to") $from $to"; done)

echo
echo "${version#Client Version: } will be installed as:"
echo "$plan" | while read -r what from to; do
  printf '  %-10s %s\n' "$what" "$root$to"
  [ "$what" != kept ] || echo "             It may have been edited. Compare it with the new unit, $share/wherry/$from."
done
if [ -n "$tune" ]; then
  echo "The automatic fixes for the findings above are applied: kernel and Docker settings, missing packages, and"
  echo "\"timedatectl set-ntp true\" if the clock is not synchronized. Wherry is not started."
else echo "No other files are changed without confirmation, and no service is started."; fi
[ -z "$dry" ] || exit 0

if [ -z "$yes" ]; then
  [ -t 0 ] || fail "cannot ask for confirmation because standard input is not a terminal; use --yes" 2
  printf 'Continue? (yes/no) '
  read -r answer
  case $answer in y | yes) ;; *) echo "Nothing was installed."; exit 0 ;; esac
fi

# Write the file list first, so that an interrupted installation can be uninstalled too.
mkdir -p "$root$share/wherry"
echo "$files" | sed 's/.* //' >"$root$record"
echo "$plan" | while read -r what from to; do
  # An identical executable is not replaced, so that a running node still recognises the file as its own.
  case $what in unchanged | kept) continue ;; esac
  mkdir -p "$root$(dirname "$to")"
  # Copy, then rename atomically, because the old executable may be running.
  cp "$source/$from" "$root$to.new"
  if [ "$to" = "$bin" ]; then chmod 755 "$root$to.new"; else chmod 644 "$root$to.new"; fi
  sync "$root$to.new"
  mv -f "$root$to.new" "$root$to"
done

# Ignore the exit code: the checks already ran above, and doctor itself reports a fix that fails.
if [ -n "$tune" ]; then "$bin" doctor --before-install --fix --yes || true
elif [ -z "$root" ] && [ -z "$yes" ]; then "$bin" doctor --before-install --fix || true
elif [ -z "$root" ]; then printf '\nTo apply the recommended kernel and Docker settings, run:\n  wherry doctor --before-install --fix\n'
fi

echo
if [ -n "$root" ]; then
  echo "Installed under $root."
elif [ ! -d /run/systemd/system ]; then
  printf 'Installed. Start the first server:\n  wherry up\n'
else
  systemctl daemon-reload
  echo Installed.
  has_node=''
  for service in wherry:node wherry-witness:witness; do
    unit=${service%:*} pointer=/etc/wherry/${service#*:}
    if systemctl is-active --quiet "$unit"; then
      has_node=1
      case $plan in
        unchanged*) ;;
        *) printf 'Restart Wherry to use the new version (pods keep running):\n  systemctl restart %s\n' "$unit" ;;
      esac
    elif [ -f "$pointer" ]; then
      has_node=1
      printf 'Start the node in %s:\n  systemctl enable --now %s\n' "$(cat "$pointer")" "$unit"
    fi
  done
  [ -n "$has_node" ] || cat "$source/first-start"
fi
if [ -z "$root" ] && ! command -v restic >/dev/null; then
  printf 'Backups include the data in volumes only if restic 0.14 or later is installed:\n  apt install restic\n'
fi
