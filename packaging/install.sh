#!/bin/sh
# Installs Wherry: the executable, man page, shell completion and systemd units. Lists the changes and asks before making
# them. The copy that is published with a release downloads that release. The copy in an archive installs the files
# beside it, and needs no internet access. On macOS, and with --client, it installs only the client, so the code that leads
# there must work with BSD tools.

# The shell reads up to the closing brace before it runs anything, so a truncated download of this script does nothing.
{
set -eu

# The directory that has the release's files. "build.sh --download-url" fills it in.
release_url=''

usage() {
  cat <<'END'
Usage: install.sh [FLAGS] [ARCHIVE]

Install the Wherry executable, man page, shell completion and systemd units. A unit that you have edited is kept.

A release's install.sh downloads the package for this host, and verifies it against the release's SHA256SUMS. It uses
the Debian package if the host has apt, unless Wherry is already installed from the archive.

ARCHIVE is the path or https URL of wherry-VERSION-linux-ARCH.tar.xz. An archive's own install.sh needs no argument.

On macOS, or with --client, it installs only the client: one executable, which deploys to a server. That needs no root,
and ARCHIVE is then the path of wherry-client_VERSION_SYSTEM_ARCH.tar.gz.

Flags:
      --client    Install only the client
      --bin-dir DIR
                  Install the client in DIR (default: /usr/local/bin if it is writable, or else ~/.local/bin)
      --from URL  Get the release from this URL or directory (default: where this script was published)
      --no-deb    Use the archive even if the host has apt, so that "wherry upgrade" can upgrade this host
  -y, --yes       Do not ask for confirmation
      --force     Install the archive even if the preflight checks fail
      --tune-host Apply the recommended kernel, Docker and clock settings without asking
      --swap      Add a swap file without asking, so that this host holds more apps; their secrets can then reach the
                  disk. Neither --yes nor --tune-host implies it
      --dry-run   List the changes without making them; with the archive, also run the preflight checks
      --root DIR  Install the archive under DIR, for example into a disk image (default: /)
  -h, --help      Show this help

Example:
  sudo ./install.sh --dry-run
END
}

fail() { echo "error: $1" >&2; exit "${2:-1}"; }

confirm() {
  [ -z "$yes" ] || return 0
  # With "curl | sh", standard input is this script.
  if [ ! -t 0 ] && [ -t 1 ] && (exec </dev/tty) 2>/dev/null; then exec </dev/tty; fi
  [ -t 0 ] || fail "cannot ask for confirmation because standard input is not a terminal; use --yes" 2
  printf 'Continue? (yes/no) '
  read -r answer
  case $answer in y | yes) ;; *) echo "Nothing was installed."; exit 0 ;; esac
}

# Copies the URL or path $1 to $2. A download fails if it stalls for a minute.
fetch() {
  case $1 in
    http://* | https://*)
      command -v curl >/dev/null || fail "cannot download $1, because curl is not installed"
      curl --fail --silent --show-error --location --proto-redir =https --connect-timeout 30 --speed-time 60 --output "$2" "$1" ;;
    *) cp -- "$1" "$2" ;;
  esac || fail "cannot get $1, so nothing was installed; check the address, and try again"
}

# Gets the release's file whose name matches the regular expression $1, verifies it, and sets $package to its path.
fetch_verified() {
  fetch "$release_url/SHA256SUMS" "$scratch/SHA256SUMS"
  entry=$(grep -Ex "[0-9a-f]{64}  $1" "$scratch/SHA256SUMS") ||
    fail "$release_url/SHA256SUMS lists no package for $arch, so nothing was installed; check that the release has one"
  [ "$(echo "$entry" | grep -c .)" = 1 ] || fail "$release_url/SHA256SUMS lists several versions, so nothing was installed; use the directory of one release"
  name=${entry##* } package=$scratch/${entry##* }
  echo "Getting $release_url/$name"
  fetch "$release_url/$name" "$package"
  if command -v sha256sum >/dev/null; then checksum=$(sha256sum <"$package"); else checksum=$(shasum -a 256 <"$package"); fi
  [ "${checksum%% *}" = "${entry%% *}" ] ||
    fail "$name is incomplete or was altered, so nothing was installed: its SHA-256 checksum is ${checksum%% *}, but SHA256SUMS lists ${entry%% *}; try again"
  echo "Verified its SHA-256 checksum"
}

# A host keeps its kind of installation, because "wherry upgrade" cannot upgrade a host that has the package.
should_use_deb() {
  [ -z "$no_deb$root" ] && command -v apt-get >/dev/null && command -v dpkg >/dev/null &&
    { [ ! -f "$bin" ] || [ -L "$bin" ]; }
}

describe_swap() {
  [ -z "$swap" ] || echo "A swap file is added, unless this host has enough swap. Secrets in the apps' memory can then reach the disk."
}

# Has the executable $1 add a swap file with --swap, and otherwise offer one. --yes does not answer that question.
offer_swap() {
  if [ -n "$swap" ]; then "$1" doctor --swap || swap_failed=1
  elif [ -n "$yes" ]; then "$1" doctor --offer-swap </dev/null || true
  else "$1" doctor --offer-swap || true; fi
}

finish() {
  [ -z "$swap_failed" ] || fail "Wherry was installed, but without the swap file, for the reason above"
  # Standard input may now be the terminal, from which the shell would read more commands.
  exit 0
}

install_deb() {
  echo
  echo "$name will be installed with apt-get, with the packages that it needs and recommends, such as Docker and restic."
  [ -z "$tune" ] || echo "The recommended kernel, Docker and clock settings are applied."
  describe_swap
  echo "No package is removed, and Wherry is not started."
  [ -z "$dry" ] || return 0
  confirm
  [ -z "$yes" ] || export DEBIAN_FRONTEND=noninteractive
  # apt reads the file as the user _apt.
  chmod a+rX "$scratch" "$package"
  apt-get update || echo "warning: cannot update all package lists; continuing with the lists that this host has" >&2
  apt-get install --yes --install-recommends --no-remove -o DPkg::Lock::Timeout=300 "$package" || fail "apt-get cannot install $name; fix the problem above, and try again"
  [ -z "$tune" ] || wherry doctor --before-install --fix --yes || true
  offer_swap wherry
}

install_client() {
  [ -z "$root$force$tune$swap$no_deb" ] || fail "--root, --force, --tune-host, --swap and --no-deb apply only to a server, but this installs the client" 2
  if [ -n "$bin_dir" ]; then :
  elif [ -w /usr/local/bin ] || [ "$(id -u)" = 0 ]; then bin_dir=/usr/local/bin
  else bin_dir=$HOME/.local/bin; fi
  bin=$bin_dir/wherry
  [ ! -L "$bin" ] || fail "$bin is a link, so nothing was installed; if Homebrew made it, run \"brew upgrade wherry\""
  # A client in place of a node's executable would keep the node from starting, and one before it would hide it.
  for other in "$bin" "$(command -v wherry || true)"; do
    if [ "$system" = linux ] && [ -f "$other" ] && ! "$other" version --client -o json 2>/dev/null | grep -q clientOnly; then
      fail "$other is not the client, so nothing was installed; if it is the server's executable, it has every command of the client"
    fi
  done
  if [ -z "$archive" ]; then
    [ -n "$release_url" ] || fail "pass the path of wherry-client_VERSION_${system}_$arch.tar.gz, or the release's URL or directory with --from" 2
    fetch_verified "wherry-client_[0-9A-Za-z.-]+_${system}_$arch\\.tar\\.gz"
    archive=$package
  fi
  tar -C "$scratch" -xzf "$archive" wherry || fail "cannot unpack $archive; it must be the path of wherry-client_VERSION_${system}_$arch.tar.gz"
  version=$("$scratch/wherry" version --client) || fail "the client does not run on this host, so nothing was installed; it needs macOS 13 or later, or Linux with glibc"
  echo "The client ${version#Client Version: } will be installed as $bin. No other file is changed."
  [ -z "$dry" ] || return 0
  confirm
  # Rename a new file, because macOS kills a program whose file was overwritten after it had run.
  { mkdir -p "$bin_dir" && cp "$scratch/wherry" "$bin.new" && chmod 755 "$bin.new" && mv -f "$bin.new" "$bin"; } ||
    fail "cannot write $bin; run this script with sudo, or choose another directory with --bin-dir"
  case ":$PATH:" in
    *":$bin_dir:"*) ;;
    *) printf 'Add this line to the profile of your shell, and run it:\n  export PATH="%s:%s"\n' "$bin_dir" "\$PATH" ;;
  esac
  printf 'Installed. Log in with the link of your invitation:\n  wherry login LINK\nOr set up a server of your own:\n  wherry setup USER@HOST\n'
}

bin=/usr/local/bin/wherry
client='' bin_dir='' root='' yes='' force='' dry='' tune='' swap='' swap_failed='' no_deb='' has_from='' archive=''
while [ $# -gt 0 ]; do
  case $1 in
    --yes | -y) yes=1 ;;
    --force) force=1 ;;
    --dry-run) dry=1 ;;
    --tune-host) tune=1 ;;
    --swap) swap=1 ;;
    --no-deb) no_deb=1 ;;
    --client) client=1 ;;
    --bin-dir) [ -n "${2:-}" ] || fail "--bin-dir requires a directory" 2; bin_dir=$2; shift ;;
    --from) [ -n "${2:-}" ] || fail "--from requires a URL or a directory" 2; release_url=${2%/} has_from=1; shift ;;
    --root) [ -n "${2:-}" ] || fail "--root requires a directory" 2; root=${2%/}; shift ;;
    --from=* | --root=* | --bin-dir=*) flag=$1; shift; set -- "${flag%%=*}" "${flag#*=}" "$@"; continue ;;
    --help | -h) usage; exit 0 ;;
    -*) usage >&2; fail "unknown flag $1" 2 ;;
    *) [ -z "$archive" ] || fail "expected one archive, but got both $archive and $1" 2; archive=$1 ;;
  esac
  shift
done
[ -z "$has_from" ] || [ -z "$archive" ] || fail "expected --from or an archive, but got both" 2

case "$(uname -s) $(uname -m)" in
  'Linux x86_64') system=linux arch=amd64 ;;
  'Linux aarch64') system=linux arch=arm64 ;;
  'Darwin arm64') system=darwin arch=arm64 client=1 ;;
  'Darwin x86_64')
    system=darwin arch=amd64 client=1
    # Under Rosetta, uname reports the emulated CPU.
    [ "$(sysctl -n hw.optional.arm64 2>/dev/null)" != 1 ] || arch=arm64 ;;
  MINGW* | MSYS* | CYGWIN*) fail "on Windows, unpack the release's wherry-client_VERSION_windows_amd64.zip into a directory of your PATH" ;;
  *) fail "Wherry requires Linux on amd64 (x86_64) or arm64 (aarch64), but this host is $(uname -s) on $(uname -m); its client also runs on macOS and Windows" ;;
esac
# Some boards run a 32-bit system on a 64-bit kernel.
[ "$(getconf LONG_BIT 2>/dev/null)" != 32 ] || fail "Wherry requires a 64-bit operating system, but this one is 32-bit; install its $arch edition"

scratch=$(mktemp -d)
trap 'rm -rf "$scratch"' EXIT
trap 'exit 1' HUP INT TERM

if [ -n "$client" ]; then
  install_client
  exit 0
fi
[ -z "$bin_dir" ] || fail "--bin-dir requires --client" 2
[ -n "$root" ] || [ -n "$dry" ] || [ "$(id -u)" = 0 ] || fail "installation requires root; run this script with sudo, or add --client to install only the client"
[ -z "$root" ] || [ -z "$tune" ] || fail "--tune-host changes the running host, so it cannot be used with --root" 2
[ -z "$root" ] || [ -z "$swap" ] || fail "--swap changes the running host, so it cannot be used with --root" 2

if [ -z "$archive" ] && [ -n "$release_url" ] && should_use_deb; then
  fetch_verified "wherry_[0-9A-Za-z.-]+_$arch\\.deb"
  install_deb
  finish
fi
if [ -f "$root/var/lib/dpkg/info/wherry.list" ] && [ -f "$root/usr/bin/wherry" ]; then
  fail "Wherry is installed from the Debian package, which these files would override; install the new package instead, or run \"apt remove wherry\" first, which keeps the node's data"
fi

case $archive in
  '')
    if [ -z "$release_url" ]; then source=$(cd "$(dirname "$0")" && pwd)
    else
      fetch_verified "wherry-[0-9A-Za-z.-]+-linux-$arch\\.tar\\.xz"
      archive=$package
    fi ;;
  https://*)
    echo "Downloading $archive"
    fetch "$archive" "$scratch/archive"
    archive=$scratch/archive ;;
  *) [ -f "$archive" ] || fail "file not found: $archive" ;;
esac
if [ -n "$archive" ]; then
  mkdir "$scratch/unpacked"
  tar -C "$scratch/unpacked" --strip-components=1 -xf "$archive" || fail "cannot unpack $archive; check that it is complete and that xz is installed"
  source=$scratch/unpacked
fi
for file in wherry wherry.service wherry-witness.service first-start wherry.1 completion/bash completion/zsh completion/fish; do
  [ -f "$source/$file" ] || fail "$file is missing from $source; pass the path of wherry-VERSION-linux-$arch.tar.xz, or the release's URL or directory with --from"
done
# Read e_machine from the ELF header instead of running the file, because the host may emulate other architectures.
case $(od -An -tx1 -j18 -N2 "$source/wherry" 2>/dev/null) in
  ' 3e 00') built_for=amd64 ;;
  ' b7 00') built_for=arm64 ;;
  *) built_for=$arch ;;
esac
[ "$built_for" = "$arch" ] || fail "this executable is for $built_for, but this host is $arch, so nothing was installed; use wherry-VERSION-linux-$arch.tar.xz"
version=$("$source/wherry" version --client) || fail "the executable does not run on this host; it needs glibc, and on amd64 a CPU with SSE4.2"

echo "Running preflight checks"
if ! "$source/wherry" doctor --before-install; then
  [ -n "$force" ] || [ -n "$dry" ] || fail "preflight checks failed, so nothing was installed; fix the problems above, or use --force"
fi

units=/etc/systemd/system
share=/usr/local/share
record=$share/wherry/installed
# The source and destination of each file. Each unit also has a pristine copy, which a later run uses to detect edits.
files="wherry $bin"
for unit in wherry.service wherry-witness.service wherry-relay.service; do
  # The archive of an earlier version has no unit for a relay.
  [ ! -f "$source/$unit" ] || files="$files
$unit $units/$unit
$unit $share/wherry/$unit"
done
files="$files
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
describe_swap
[ -z "$dry" ] || exit 0
confirm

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
if [ -n "$root" ]; then :
elif [ -n "$tune" ]; then
  "$bin" doctor --before-install --fix --yes || true
  offer_swap "$bin"
elif [ -z "$yes" ]; then
  # Without --swap, the next command asks about swap too.
  [ -z "$swap" ] || offer_swap "$bin"
  "$bin" doctor --before-install --fix || true
else
  printf '\nTo apply the recommended kernel and Docker settings, run:\n  wherry doctor --before-install --fix\n'
  offer_swap "$bin"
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
        *)
          printf 'Restart Wherry to use the new version (pods keep running):\n  systemctl restart %s\n' "$unit"
          echo "That needs Wherry 0.6.0 or later on every other node. If a node is older, take a backup, install this version"
          echo "on every server, witness and agent, and restart them together (wherry manual upgrade)." ;;
      esac
    elif [ -f "$pointer" ]; then
      has_node=1
      printf 'Start the node in %s:\n  systemctl enable --now %s\n' "$(cat "$pointer")" "$unit"
    fi
  done
  if systemctl is-active --quiet wherry-relay; then
    has_node=1
    printf 'Restart the relay to use a new version (that drops its connections):\n  systemctl restart wherry-relay\n'
  fi
  [ -n "$has_node" ] || cat "$source/first-start"
fi
if [ -z "$root" ] && ! command -v restic >/dev/null; then
  printf 'Backups include the data in volumes only if restic 0.14 or later is installed:\n  apt install restic\n'
fi
finish
}
