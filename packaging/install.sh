#!/bin/sh
# Installs Wherry on a server with Docker: executable, manual page, completion and systemd unit. Says what it will change, and asks.
# Run it from an unpacked archive, or name one: install.sh wherry-VERSION-linux-amd64.tar.xz. It needs no internet.
# All that it puts on the machine `wherry uninstall` takes away again.
set -eu

usage() {
  cat <<'END'
Usage: install.sh [FLAGS] [ARCHIVE]

ARCHIVE is a file or an https URL, wherry-VERSION-linux-amd64.tar.xz; without one Wherry is taken from the folder of this script.

  --yes          do not ask
  --force        install also where the check of the machine finds what would keep Wherry from running
  --dry-run      only check, and say what would be changed
  --root DIR     put the files below DIR, as for an image of a disk
  --help

Example:
  sudo ./install.sh --dry-run
END
}

fail() { echo "error: $1" >&2; exit "${2:-1}"; }

root='' yes='' force='' dry='' archive=''
while [ $# -gt 0 ]; do
  case $1 in
    --yes | -y) yes=1 ;;
    --force) force=1 ;;
    --dry-run) dry=1 ;;
    --root) [ $# -gt 1 ] || fail "--root wants a folder" 2; root=${2%/}; shift ;;
    --root=*) root=${1#--root=}; root=${root%/} ;;
    --help | -h) usage; exit 0 ;;
    -*) usage >&2; fail "unknown flag $1" 2 ;;
    *) [ -z "$archive" ] || fail "one archive at most: $archive, $1" 2; archive=$1 ;;
  esac
  shift
done

[ "$(uname -s) $(uname -m)" = "Linux x86_64" ] || fail "Wherry runs on Linux on x86-64; this is $(uname -s) on $(uname -m)"
[ -n "$root" ] || [ -n "$dry" ] || [ "$(id -u)" = 0 ] || fail "only root may install for all users: run it by sudo"

scratch=$(mktemp -d)
trap 'rm -rf "$scratch"' EXIT
trap 'exit 1' HUP INT TERM

case $archive in
  '') source=$(cd "$(dirname "$0")" && pwd) ;;
  https://*)
    echo "Fetching $archive"
    curl --fail --location --progress-bar --output "$scratch/archive" "$archive" || fail "$archive cannot be fetched"
    archive=$scratch/archive ;;
  *) [ -f "$archive" ] || fail "there is no file $archive" ;;
esac
if [ -n "$archive" ]; then
  mkdir "$scratch/unpacked"
  tar -C "$scratch/unpacked" --strip-components=1 -xJf "$archive" || fail "$archive cannot be unpacked (is xz installed?)"
  source=$scratch/unpacked
fi
for file in wherry wherry.service wherry.1 completion/bash completion/zsh completion/fish; do
  [ -f "$source/$file" ] || fail "$source has no $file: name an archive, wherry-VERSION-linux-amd64.tar.xz"
done
version=$("$source/wherry" version --client) || fail "the executable does not run here; older processors want one of ./scripts/build.sh --baseline"

echo "Checking this machine"
if ! "$source/wherry" doctor --before-install; then
  [ -n "$force" ] || [ -n "$dry" ] || fail "nothing was installed: mend what is found above, or say --force"
fi

bin=/usr/local/bin/wherry
unit=/etc/systemd/system/wherry.service
share=/usr/local/share
record=$share/wherry/installed
# Where each comes from, and where it goes.
files="wherry $bin
wherry.service $unit
wherry.1 $share/man/man1/wherry.1
completion/bash $share/bash-completion/completions/wherry
completion/zsh $share/zsh/site-functions/_wherry
completion/fish $share/fish/vendor_completions.d/wherry.fish"

echo
echo "${version#Client Version: } goes here:"
echo "$files" | while read -r from to; do
  if [ ! -e "$root$to" ]; then echo "  new       $root$to"
  elif cmp -s "$source/$from" "$root$to"; then echo "  the same  $root$to"
  else echo "  replaced  $root$to"; fi
done
echo "Nothing else is changed, and nothing is started."
[ -z "$dry" ] || exit 0

if [ -z "$yes" ]; then
  [ -t 0 ] || fail "this asks before it changes anything, and input is no terminal: say --yes" 2
  printf 'Go on? (yes/no) '
  read -r answer
  case $answer in y | yes) ;; *) echo "Nothing was installed."; exit 0 ;; esac
fi

# First of all, so that what an interrupted installation left can be taken away too.
mkdir -p "$root$share/wherry"
echo "$files" | sed 's/.* //' >"$root$record"
echo "$files" | while read -r from to; do
  mkdir -p "$root$(dirname "$to")"
  # Beside it, and then in its place in one step: the one that is there may be running.
  cp "$source/$from" "$root$to.new"
  if [ "$to" = "$bin" ]; then chmod 755 "$root$to.new"; else chmod 644 "$root$to.new"; fi
  mv -f "$root$to.new" "$root$to"
done

echo
if [ -n "$root" ]; then
  echo "Installed below $root."
elif [ ! -d /run/systemd/system ]; then
  printf 'Installed. Start the first server:\n  wherry up\n'
else
  systemctl daemon-reload
  if systemctl is-active --quiet wherry; then
    printf 'Installed. Let the new version run; pods go on meanwhile:\n  systemctl restart wherry\n'
  else
    printf 'Installed. Start the first server, now and whenever the machine starts:\n  systemctl enable --now wherry\n'
    printf 'Or let it join another one, which prints a TOKEN by "wherry token create"; before that, once:\n'
    printf '  wherry up --server https://ADDRESS:6443 --token TOKEN\n'
  fi
fi
