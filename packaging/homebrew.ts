/** The Homebrew formula, which installs the client from a release's archives. */
import type { ClientPlatform } from "./platforms.ts";

export function homebrewFormula(
  version: string,
  homepage: string,
  downloadOf: (platform: ClientPlatform) => { readonly url: string; readonly sha256: string },
): string {
  const cpuBlock = (cpu: string, platform: ClientPlatform) => {
    const { url, sha256 } = downloadOf(platform);
    return `    on_${cpu} do\n      url "${url}"\n      sha256 "${sha256}"\n    end`;
  };
  return `class Wherry < Formula
  desc "Deploy sites with HTTPS, databases and backups to your own servers"
  homepage "${homepage}"
  version "${version}"
  license "Apache-2.0"

  on_macos do
${cpuBlock("arm", "darwin-arm64")}
${cpuBlock("intel", "darwin-amd64")}
  end

  on_linux do
${cpuBlock("arm", "linux-arm64")}
${cpuBlock("intel", "linux-amd64")}
  end

  def install
    bin.install "wherry"
    prefix.install "NOTICES"
    generate_completions_from_executable(bin/"wherry", "completion")
  end

  test do
    assert_match version.to_s, shell_output("#{bin}/wherry version --client")
  end
end
`;
}
