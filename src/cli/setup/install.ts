/** The steps that change a host. Each can be repeated, also after it was interrupted. */
import { nodeService } from "../../cluster/installation/service.ts";
import { lockFile, stepTimeoutMs } from "./host_facts.ts";
import type { Package } from "./packages.ts";
import type { RootShell } from "./root_shell.ts";

/** Runs a script that stops at its first failure. The programs that it starts do not inherit the lock. */
export function change(shell: RootShell, script: string, action: string): Promise<string> {
  return shell.run(`exec 9>${lockFile}; flock 9\n(\nset -e\n${script}\n) 9>&- 2>&1\nexit $?`, action, stepTimeoutMs);
}

/** Defines `apt_get`, which removes no package, keeps edited settings, and waits for unattended upgrades. */
const aptFunction = `
export DEBIAN_FRONTEND=noninteractive NEEDRESTART_SUSPEND=1
apt_get() { apt-get --yes --quiet --no-remove -o DPkg::Lock::Timeout=600 -o DPkg::Options::=--force-confold "$@"; }`;

/** A power cut or a killed apt leaves packages unpacked or half configured, and apt then installs nothing. */
const aptPreparation = `${aptFunction}
dpkg --force-confold --configure --pending || true
apt_get update || true
# Only the package's own file can repair an interrupted unpacking of it.
if dpkg -s wherry 2>/dev/null | grep -q '^Status: .* reinstreq'; then dpkg --unpack "$package"; fi
apt-get check >/dev/null 2>&1 || apt_get install --fix-broken`;

/** A power cut leaves a run's directory behind. */
const removeOldUploads =
  "find /var/tmp -maxdepth 1 -name 'wherry-setup.??????' -user root -mmin +120 -exec rm -rf {} +";

export async function uploadPackage(shell: RootShell, { name, sha256 }: Package, bytes: Uint8Array): Promise<void> {
  await shell.run(removeOldUploads, "remove the files of an interrupted run");
  await shell.upload(name, bytes);
  await shell.run(`cd "$scratch" && echo "${sha256}  ${name}" | sha256sum --check`, `verify ${name} on the host`);
}

/** Unpacks the uploaded package without installing it. Returns the path of its executable, for a script. */
export async function unpackPackage(shell: RootShell, { name, kind }: Package): Promise<string> {
  const unpack =
    kind === "deb" ? `dpkg-deb --extract ${name} unpacked` : `tar -C unpacked --strip-components=1 -xf ${name}`;
  await shell.run(`cd "$scratch" && mkdir -p unpacked && ${unpack}`, `unpack ${name}`, stepTimeoutMs);
  return `"$scratch/unpacked/${kind === "deb" ? "usr/bin/" : ""}wherry"`;
}

/** Installs the uploaded package, without Docker. */
export async function installPackage(shell: RootShell, pkg: Package): Promise<void> {
  const action = `install ${pkg.name}`;
  if (pkg.kind === "deb") {
    // apt reads the file as the user _apt.
    const script = `package=$scratch/${pkg.name}\nchmod a+x "$scratch"${aptPreparation}
apt_get install --reinstall --allow-downgrades --no-install-recommends "$package"`;
    await change(shell, script, action);
    return;
  }
  await unpackPackage(shell, pkg);
  // The installer's checks require Docker, which a witness and a relay do not need. `checkHost` runs them for a node.
  await change(shell, 'sh "$scratch/unpacked/install.sh" --yes --force', action);
}

/**
 * apt installs a package's recommendations only together with the package, so an interrupted run would lose them. A
 * distribution may lack some, such as buildx, so only Docker and restic are required.
 */
export async function addPrograms(shell: RootShell): Promise<void> {
  const script = `${aptFunction}
has() { command -v "$1" >/dev/null; }
has dockerd && has restic || apt_get update || true
dpkg -s wherry | sed -n 's/^Recommends: //p' | tr , '\\n' | while read -r program; do
  case $program in
    docker-ce*) has dockerd || has /snap/bin/docker || apt_get satisfy --install-recommends "$program" </dev/null ;;
    *) apt_get satisfy --no-install-recommends "$program" </dev/null || true ;;
  esac
done
# Since Debian 13, docker.io only recommends its command.
has docker || has /snap/bin/docker || apt_get install docker-cli
has restic || apt_get install restic`;
  await change(shell, script, "install Docker and restic");
}

/** Returns the command's report. Throws with the reason if the host cannot have a swap file. */
export function addSwap(shell: RootShell): Promise<string> {
  return change(shell, "wherry doctor --swap", "add swap");
}

/** A setting that cannot be applied does not matter here, because `checkHost` follows. */
export async function tuneHost(shell: RootShell): Promise<void> {
  await change(shell, "wherry doctor --before-install --fix --yes || true", "apply the recommended settings");
}

/** Returns the report. Throws with it if a node cannot run on the host. */
export async function checkHost(shell: RootShell): Promise<string> {
  return shell.run("wherry doctor --before-install 2>&1", "run a node on this host");
}

export async function startServer(shell: RootShell): Promise<void> {
  await change(shell, `systemctl enable --now ${nodeService.unit}`, `start ${nodeService.unit}`);
}

const serverWaitSeconds = 180;

/** Waits until the API answers, and for a new cluster also until its node is ready. */
export async function waitForServer(shell: RootShell, isNew: boolean): Promise<void> {
  const check = isNew ? "wait --for=condition=Ready node --all --timeout=5s" : "get --raw /readyz";
  const script = `
end=$(($(date +%s) + ${serverWaitSeconds}))
until timeout 20 wherry ${check} >/dev/null 2>&1; do
  if [ "$(date +%s)" -gt "$end" ] || systemctl is-failed --quiet ${nodeService.unit}; then
    journalctl --unit ${nodeService.unit} --lines 15 --output cat --no-pager
    exit 1
  fi
  sleep 1
done`;
  await shell.run(script, `start the server, whose log ends with`, (serverWaitSeconds + 60) * 1000);
}
