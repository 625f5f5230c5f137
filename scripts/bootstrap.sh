# Installs the npm packages and puts Bun on the PATH. test.sh, build.sh and demo.sh source it from the repository root.
node_hint='get both from https://nodejs.org'
for program in node npm; do
  command -v "$program" >/dev/null 2>&1 || {
    echo "error: Node 26 or later and npm are required, but $program is not installed: $node_hint" >&2
    exit 1
  }
done
node -e 'process.exit(Number(process.versions.node.split(".")[0]) >= 26 ? 0 : 1)' || {
  echo "error: Node 26 or later is required, but found $(node --version): $node_hint" >&2
  exit 1
}
# Skip npm ci if every package that this platform needs is already installed at its locked version.
node -e '
  const packages = (file) => Object.entries(JSON.parse(require("fs").readFileSync(file)).packages).filter(([path]) => path !== "");
  const installed = new Map(packages("node_modules/.package-lock.json"));
  const same = ([path, { version, optional }]) => (installed.has(path) ? installed.get(path).version === version : optional === true);
  process.exit(packages("package-lock.json").every(same) ? 0 : 1);
' 2>/dev/null || {
  echo "installing npm packages (npm ci)" >&2
  # The only native addons are the optional ones of ssh2, which Wherry does not use. Without a compiler, npm skips them.
  CC=false CXX=false npm ci --no-audit --no-fund --loglevel=error >&2
}
PATH="$PWD/node_modules/.bin:$PATH"
export PATH
